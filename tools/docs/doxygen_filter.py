"""Converts the plain comments of a header to Doxygen comments on standard output.

A comment documents the declaration below it or to its left. The comment on the first line
documents the file. Doxygen markup is escaped.
"""

import re
import sys
from pathlib import Path

COMMENT = re.compile(r"^(?P<code>(?:[^\"/]|\"(?:\\.|[^\"\\])*\"|/(?!/))*)//(?P<text>.*)$")
MARKUP = {"\\": "\\\\", "@": "\\@", "<": "\\<", ">": "\\>", "#": "\\#", "%": "\\%", "&": "\\&"}


def escape(text: str) -> str:
    return "".join(MARKUP.get(character, character) for character in text)


def convert(lines: list[str]) -> list[str]:
    out = []
    has_file_comment = bool(lines) and lines[0].startswith("//")
    if has_file_comment:
        out.append("/// @file")
    for line in lines:
        match = COMMENT.match(line)
        if match is None:
            out.append(line)
            continue
        code, text = match["code"], escape(match["text"])
        prefix = "///<" if code.strip() else "///"
        out.append(f"{code}{prefix}{text}")
    return out


if __name__ == "__main__":
    source = Path(sys.argv[1]).read_text().splitlines()
    print("\n".join(convert(source)))
