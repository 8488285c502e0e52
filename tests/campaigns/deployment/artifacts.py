"""The command-line options that the campaigns share, and the release artifacts that they test."""

import argparse
import sys
from pathlib import Path

from tests.harness import BUILD, ROOT, VERSION

IMAGE = f"localhost/kvcluster:{VERSION}"


def argument_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument(
        "--artifacts",
        type=Path,
        default=ROOT / "dist",
        metavar="DIR",
        help="output of ./dev release [default: dist]",
    )
    parser.add_argument(
        "--directory",
        type=Path,
        default=BUILD / "deployment",
        metavar="DIR",
        help="cache for images and tools [default: build/deployment]",
    )
    return parser


def find_artifact(directory: Path, pattern: str) -> Path:
    """Returns the only file that matches `pattern`, or exits."""
    matches = list(directory.glob(pattern))
    if len(matches) != 1:
        sys.exit(f"Expected one {pattern} in {directory}, found {len(matches)}. Run ./dev release.")
    return matches[0].resolve()
