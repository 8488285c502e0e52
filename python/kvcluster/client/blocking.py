"""Parses the arguments of blocking commands."""

from __future__ import annotations

import math
from collections.abc import Sequence

from kvcluster.client.replies import text

# Sockets do not support timeouts above 24 days.
MAX_WAIT_SECONDS = 21 * 86400.0

_TIMEOUT_POSITIONS = {
    **dict.fromkeys(("BLPOP", "BRPOP", "BLMOVE", "BRPOPLPUSH", "BZPOPMIN", "BZPOPMAX"), -1),
    **dict.fromkeys(("BLMPOP", "BZMPOP"), 1),
}
_STREAM_OPTION_WORDS = {"GROUP": 3, "COUNT": 2, "CLAIM": 2, "NOACK": 1}
BLOCKING_COMMANDS = frozenset({*_TIMEOUT_POSITIONS, "WAIT", "WAITAOF", "XREAD", "XREADGROUP"})


def wait_seconds(words: Sequence[str | bytes]) -> float:
    """Returns how long a command may block: `math.inf` for no limit, and 0 if it is malformed."""
    name = text(words[0]).upper()
    try:
        if name in ("XREAD", "XREADGROUP"):
            seconds = _block_option_ms(words) / 1000
        elif name in ("WAIT", "WAITAOF"):
            seconds = float(words[-1]) / 1000
        else:
            seconds = float(words[_TIMEOUT_POSITIONS[name]])
    except (LookupError, ValueError):
        return 0.0
    return math.inf if seconds == 0 else max(0.0, seconds)


def _block_option_ms(words: Sequence[str | bytes]) -> float:
    """Raises LookupError if the options end without BLOCK."""
    at = 1
    while (option := text(words[at]).upper()) != "BLOCK":
        at += _STREAM_OPTION_WORDS[option]
    return float(words[at + 1])


def streams_read_from_end(words: Sequence[bytes]) -> dict[int, bytes]:
    """For `XREAD`, maps the index of each id `$` to the key of its stream."""
    upper = [word.upper() for word in words]
    if upper[0] != b"XREAD" or b"STREAMS" not in upper:
        return {}
    count = (len(words) - upper.index(b"STREAMS") - 1) // 2
    ids = range(len(words) - count, len(words))
    return {index: words[index - count] for index in ids if words[index] == b"$"}
