"""`python -m tests.compatibility`, as `./dev compat` calls it."""

from __future__ import annotations

import argparse
import re
import subprocess
import sys
from pathlib import Path

from kvcluster.wording import table
from tests.compatibility.page import SUMMARY_HEADINGS, Section, page, summary
from tests.compatibility.running import run_suite
from tests.compatibility.servers import redis_program
from tests.compatibility.sources import RESP_REPOSITORY, FetchError
from tests.compatibility.suites import suites

_ROOT = Path(__file__).resolve().parents[2]
_PAGE = _ROOT / "docs" / "compatibility.md"


def _say(line: str) -> None:
    print(line, flush=True)


def _redis_version() -> str:
    words = ["redis-server", "--version"]
    done = subprocess.run(words, executable=redis_program(), capture_output=True, text=True)
    found = re.search(r"v=(\S+)", done.stdout)
    return found[1] if found else "of an unknown version"


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="./dev compat",
        description="Runs other people's tests of Redis against three nodes; writes a page.",
    )
    parser.add_argument(
        "--only", choices=suites(), help="one suite; the rest of the page stays as it is"
    )
    parser.add_argument(
        "--resp-repository",
        metavar="FOLDER",
        default=RESP_REPOSITORY,
        help="a local clone of resp-compatibility [%(default)s]",
    )
    arguments = parser.parse_args()
    place = _ROOT / "build" / "compatibility"
    place.mkdir(parents=True, exist_ok=True)
    sections, troubles = [], []
    fetchers = suites(arguments.resp_repository)
    for name in [arguments.only] if arguments.only else fetchers:
        _say(f"fetching {name}")
        try:
            suite = fetchers[name](place)
        except FetchError as error:
            troubles.append(f"{name} was not run, because it could not be fetched: {error}")
            continue
        sections.append(Section(suite.title, suite.version, run_suite(suite, place, _say)))
        _PAGE.write_text(page(_redis_version(), sections[-1], _PAGE.read_text()))
    _say("\n".join(table(SUMMARY_HEADINGS, summary(sections))))
    for trouble in troubles:
        print(trouble, file=sys.stderr)
    return 1 if troubles else 0


if __name__ == "__main__":
    sys.exit(main())
