"""Griffe extension that renders doctests as code blocks in the Python reference."""

import re
from typing import Any

import griffe

DOCTEST = re.compile(r"^( *)>>> .*(?:\n *\S.*)*", re.MULTILINE)
DIRECTIVE = re.compile(r" *# doctest: .*$", re.MULTILINE)


def add_fences(docstring: str) -> str:
    def fence(match: re.Match[str]) -> str:
        indent = match[1]
        return f"{indent}```pycon\n{DIRECTIVE.sub('', match[0])}\n{indent}```"

    return DOCTEST.sub(fence, docstring)


class DoctestFences(griffe.Extension):
    def on_object(self, *, obj: griffe.Object, **_: Any) -> None:
        if obj.docstring is not None:
            obj.docstring.value = add_fences(obj.docstring.value)
