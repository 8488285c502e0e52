"""The syntax of redis-server's arguments and of redis.conf.

An error names its place but never quotes the text, which may contain a password.
"""

import os
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from kvcluster.text.files import without_byte_order_mark

# A quote may open in the middle of a word, but it must close at the end of the word.
_WORD = re.compile(
    rb"""\s*+ ([^ \t\r\n"']*+) (?: "((?:\\.|[^"\\])*+)" | '((?:\\'|[^'])*+)' )? (?=\s|\Z)""",
    re.VERBOSE | re.DOTALL,
)
_ESCAPE = re.compile(rb"\\(?:x([0-9a-fA-F]{2})|(.))", re.DOTALL)
_CONTROL_CHARACTERS = {b"n": b"\n", b"r": b"\r", b"t": b"\t", b"b": b"\b", b"a": b"\a"}
_NAME = re.compile(r"[a-z][a-z0-9_.-]*")


class Directive(NamedTuple):
    name: str  # In lower case.
    values: list[str]
    place: str  # Such as "redis.conf, line 3".


def split_words(line: bytes, place: str) -> list[str]:
    """Splits a line at white space, and resolves quotes and escapes."""
    words = []
    position, end = 0, len(line.rstrip())
    while position < end:
        if (match := _WORD.match(line, position)) is None:
            raise ValueError(f"{place}: a quote is not closed, or text follows a closing quote")
        bare, double, single = match.groups(b"")
        words.append(bare + _ESCAPE.sub(_unescape, double) + single.replace(b"\\'", b"'"))
        position = match.end()
    return [os.fsdecode(word) for word in words]


def parse_file(text: bytes, name: str) -> Iterator[Directive]:
    # Unlike in Redis, a lone CR ends a line. A comment would otherwise hide the password after it.
    for number, line in enumerate(without_byte_order_mark(text, name).splitlines(), 1):
        yield from _parse_line(line, f"{name}, line {number}")


def parse_options(arguments: Sequence[str]) -> Iterator[Directive]:
    """Parses `--name value ...`. An option is a line of a file, and its values are quoted words."""
    options: list[bytes] = []
    needs_value = False
    for argument in map(os.fsencode, arguments):
        if argument.startswith(b"--") and not needs_value:
            options.append(argument[2:])
            # The first value may start with two dashes, except after these options.
            is_alone = len(argument.split()) == 1
            needs_value = is_alone and argument.lower() not in (b"--save", b"--sentinel")
        else:
            options = options or [b""]
            options[-1] += b' "%s"' % b"".join(b"\\x%02x" % byte for byte in argument)
            needs_value = False
    for number, option in enumerate(options, 1):
        for line in (b'save ""' if option.lower() == b"save" else option).split(b"\n"):
            yield from _parse_line(line, f"option {number} of the command line")


def _parse_line(line: bytes, place: str) -> Iterator[Directive]:
    if line.lstrip().startswith(b"#") or not (words := split_words(line, place)):
        return
    name = words[0].lower()
    if not _NAME.fullmatch(name):
        raise ValueError(f"{place}: expected the name of a setting, a space, and its value")
    yield Directive(name, words[1:], place)


def _unescape(match: re.Match[bytes]) -> bytes:
    digits, character = match.groups()
    return bytes([int(digits, 16)]) if digits else _CONTROL_CHARACTERS.get(character, character)
