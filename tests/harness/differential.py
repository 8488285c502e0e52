"""Compares replies with those of a real Redis."""

import re
from typing import Any

import hiredis


def with_error_texts(reply: Any) -> Any:
    """Replaces each error with a string, so that replies can be compared."""
    if isinstance(reply, hiredis.ReplyError):
        return f"error: {reply}"
    return [with_error_texts(item) for item in reply] if isinstance(reply, list) else reply


def replies_match(actual: Any, expected: Any) -> bool:
    """Compares replies. Invalid arguments for a key of the wrong type may give either error."""
    if isinstance(actual, list) and isinstance(expected, list) and len(actual) == len(expected):
        return all(map(replies_match, actual, expected))
    if actual == expected:
        return True
    errors = [
        str(reply) for reply in (actual, expected) if re.match(r"(b.|error: )?[A-Z]+ ", str(reply))
    ]
    return len(errors) == 2 and sum("WRONGTYPE" in error for error in errors) == 1
