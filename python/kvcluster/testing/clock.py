"""The clock of the harness, which keeps running while a test freezes Python's clock.

freezegun and `mock.patch` replace `time.time` and `time.monotonic`, but not `time.clock_gettime`.
A simulated cluster makes that function and `time.sleep` virtual.
"""

import sys
import time


def is_virtual() -> bool:
    """Whether the calling thread is simulated. A simulated cluster replaces this function."""
    return False


def monotonic() -> float:
    """Like `time.monotonic`."""
    return time.clock_gettime(time.CLOCK_MONOTONIC)


def wall() -> float:
    """Like `time.time`."""
    # time-machine also replaces this clock, and offers the original.
    escape_hatch = getattr(sys.modules.get("time_machine"), "escape_hatch", None)
    source = escape_hatch.time if escape_hatch and escape_hatch.is_travelling() else time
    return float(source.clock_gettime(time.CLOCK_REALTIME))
