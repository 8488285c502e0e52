"""`python -m tests.compatibility`, as `./dev compat` calls it."""

from __future__ import annotations

import argparse
import pickle
import re
import subprocess
import sys
from pathlib import Path

from kvcluster.wording import table
from tests.compatibility.page import SUMMARY_HEADINGS, Section, page, summary
from tests.compatibility.running import run_suite
from tests.compatibility.servers import redis_program
from tests.compatibility.sources import RESP_REPOSITORY, FetchError
from tests.compatibility.suites import SUITES, fetch_suite

_ROOT = Path(__file__).resolve().parents[2]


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
        "--only", choices=SUITES, help="one suite; of the others, what their last run here showed"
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
    troubles = []
    for name in [arguments.only] if arguments.only else SUITES:
        _say(f"fetching {name}")
        try:
            suite = fetch_suite(name, place, arguments.resp_repository)
        except FetchError as error:
            troubles.append(f"{name} was not run, because it could not be fetched: {error}")
            continue
        section = Section(suite.title, suite.version, run_suite(suite, place, _say))
        (place / f"{name}.pickle").write_bytes(pickle.dumps(section))
    kept = [file for name in SUITES if (file := place / f"{name}.pickle").exists()]
    sections = [pickle.loads(file.read_bytes()) for file in kept]
    if len(sections) == len(SUITES) and not troubles:
        (_ROOT / "docs" / "compatibility.md").write_text(page(_redis_version(), sections))
    else:
        _say("docs/compatibility.md stays as it is: it needs a run of every suite")
    _say("\n".join(table(SUMMARY_HEADINGS, summary(sections))))
    for trouble in troubles:
        print(trouble, file=sys.stderr)
    return 1 if troubles else 0


if __name__ == "__main__":
    sys.exit(main())
