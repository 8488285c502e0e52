"""Reads a password file by the rules of the node (cpp/base/secret_text.hpp)."""

import re
from pathlib import Path

from kvcluster.cli.memory_file import is_memory_file

_SPACES = " \t\v\f\u00a0\u200b\u3000"


def read_password(path: Path) -> str:
    """Returns the first password. Raises OSError, or ValueError with the reason for a refusal."""
    with path.open("rb") as file:
        text = file.read().decode(errors="surrogateescape")
        if is_memory_file(file):  # It holds a value, not lines.
            return text
    lines = [line.removeprefix("\ufeff") for line in re.split("[\r\n]+", text.rstrip("\r\n"))]
    if "\0" in text or re.search("[\udc80-\udcff]", text):
        raise ValueError("the file has a NUL byte, or is not UTF-8 text. Save it as UTF-8")
    if not all(lines):
        raise ValueError("the first line is empty, but must contain the secret")
    if any(line != line.strip(_SPACES) for line in lines):
        raise ValueError("a line starts or ends with whitespace. Remove the whitespace")
    if len(lines) > 2:
        raise ValueError("the file has a third line. Keep only the password")
    if len(lines) == 2 and any(line.startswith("#") for line in lines):
        raise ValueError("a line starts with '#'. Remove the comment")
    if len(lines) == 2 and set(lines[1]) & set(_SPACES):
        raise ValueError("the second line has a space. Remove the note")
    return lines[0]
