"""Follows the README on other systems, as another user and with the oldest dependencies."""

import argparse
import subprocess
import sys
from pathlib import Path

from tests.campaigns.portability.debian_root import with_conda_python, with_debian_python
from tests.campaigns.portability.oldest import with_oldest_dependencies
from tests.campaigns.portability.ordinary_user import as_ordinary_user
from tests.harness import BUILD, HarnessError


def main() -> int:
    steps = {
        "debian-13": lambda: with_debian_python(directory),
        "conda": lambda: with_conda_python(directory),
        "oldest": lambda: with_oldest_dependencies(directory),
        "user": lambda: as_ordinary_user(arguments.pattern),
    }
    # tools/dev/commands/portability.sh describes the options.
    parser = argparse.ArgumentParser(prog="./dev portability", add_help=False)
    parser.add_argument("--only", choices=steps)
    parser.add_argument("--pattern")
    parser.add_argument("--directory", type=Path, default=BUILD / "portability")
    arguments = parser.parse_args()
    directory = arguments.directory.resolve()
    directory.mkdir(parents=True, exist_ok=True)
    failed = False
    for name in [arguments.only] if arguments.only else steps:
        print(f"==> {name}", flush=True)
        try:
            steps[name]()
            print(f"PASS: {name}", flush=True)
        except (HarnessError, subprocess.CalledProcessError) as error:
            print(f"FAIL: {name}: {error}", flush=True)
            failed = True
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
