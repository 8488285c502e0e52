"""The protocol between a program and rolling_kills.py."""

import sys
from collections.abc import Iterator

PORT = int(sys.argv[1])
URL = f"redis://127.0.0.1:{PORT}"
NODES = 3
TIMEOUT_SECONDS = 30


def rounds() -> Iterator[int]:
    """Yields the number of each round that the runner requests, and reports its completion."""
    for line in sys.stdin:
        yield int(line)
        print("ok", flush=True)
