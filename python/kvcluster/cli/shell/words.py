r"""Splits a line into words, with the quoting rules of redis-cli.

Double quotes support \n, \r, \t, \b, \a and \xHH. Single quotes support only \'. A JSON
object or array is one word without quotes: `SET person {"name": "Ada"}`.
"""

import json
import re
import string
from contextlib import suppress
from typing import NamedTuple

ESCAPES = {b"n": b"\n", b"r": b"\r", b"t": b"\t", b"b": b"\b", b"a": b"\a"}
_ESCAPE = re.compile(rb"\\(?:x([0-9a-fA-F]{2})|(.))", re.DOTALL)
_WORD = re.compile(
    r"""(?=\S) (?P<bare>[^\s"']*)
    (?: (?P<open>["']) (?P<quoted> (?<=")(?:\\.|[^"])* | (?:\\'|[^'])* ) (?P<close>["'])? )?""",
    re.ASCII | re.DOTALL | re.VERBOSE,  # A no-break space is part of a word.
)


class Word(NamedTuple):
    value: bytes
    error: str = ""


def parse(line: str) -> list[Word]:
    """Returns all words of a line that may still be incomplete."""
    words = []
    end = 0
    while match := _WORD.search(line, end):
        if end := _json_end(line, match.start()):
            words.append(Word(_encode(line[match.start() : end])))
        else:
            words.append(_unquote(match))
            end = match.end()
    return words


def split(line: str) -> list[bytes]:
    """Returns the words of a complete line. Raises ValueError if its quoting is invalid."""
    words = parse(line)
    for word in words:
        if word.error:
            raise ValueError(word.error)
    return [word.value for word in words]


def _json_end(line: str, start: int) -> int:
    """Returns the end of the JSON word at `start`, or 0 if there is none."""
    if line[start] in "{[":
        with suppress(ValueError, RecursionError):
            _, end = json.JSONDecoder().raw_decode(line, start)
            return end if _ends_word(line, end) else 0
    return 0


def _unquote(match: re.Match[str]) -> Word:
    value = _encode(match["bare"])
    if match["open"] == '"':
        value += _ESCAPE.sub(_unescape, _encode(match["quoted"]))
    elif match["open"]:
        value += _encode(match["quoted"].replace("\\'", "'"))
    if match["open"] and not match["close"]:
        return Word(value, f"the quote at column {match.end('open')} is not closed")
    if not _ends_word(match.string, match.end()):
        return Word(value, f"expected a space after the quote at column {match.end()}")
    return Word(value)


def _unescape(match: re.Match[bytes]) -> bytes:
    return bytes([int(match[1], 16)]) if match[1] else ESCAPES.get(match[2], match[2])


def _ends_word(line: str, position: int) -> bool:
    return position == len(line) or line[position] in string.whitespace


def _encode(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")  # Restores input that was not UTF-8.
