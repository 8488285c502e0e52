"""How long a command asks a node to wait."""

from __future__ import annotations

import math
from collections.abc import Sequence

from kvcluster.replies import text

# A socket takes no timeout above 24 days.
LONGEST_WAIT_SECONDS = 21 * 86400.0

_TIMEOUT_POSITIONS = {
    **dict.fromkeys(("BLPOP", "BRPOP", "BLMOVE", "BRPOPLPUSH", "BZPOPMIN", "BZPOPMAX"), -1),
    **dict.fromkeys(("BLMPOP", "BZMPOP"), 1),
}
_STREAM_OPTION_WORDS = {"GROUP": 3, "COUNT": 2, "NOACK": 1}


def timeout_word(timeout: float) -> str:
    """The timeout of a blocking pop, in seconds, as the command takes it."""
    if not timeout > 0:
        raise ValueError(f"a timeout is above 0 seconds, or math.inf, not {timeout}")
    return "0" if math.isinf(timeout) else f"{max(timeout, 0.001):.3f}"


def wait_seconds(words: Sequence[str | bytes]) -> float:
    """`math.inf` for no limit; 0 if the command does not block, or is malformed."""
    name = text(words[0]).upper()
    try:
        if name in ("XREAD", "XREADGROUP"):
            seconds = _block_option_ms(words) / 1000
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
