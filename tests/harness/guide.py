"""Reads the commands of a guide, and records which of them have been used."""

import re
import textwrap
from collections import defaultdict

from tests.harness import ROOT

_PARTS = re.compile(r"^#+ ([^\n]+)|^(\d+)\. |^ *```\w*\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)


class Guide:
    def __init__(self, page: str) -> None:
        self._blocks: dict[tuple[str, int], list[str]] = defaultdict(list)
        self.unused: set[tuple[str, int, int]] = set()
        section, step = "", 0
        for heading, number, code in _PARTS.findall((ROOT / page).read_text()):
            if heading:
                section, step = heading, 0
            elif number:
                step = int(number)
            else:
                self.unused.add((section, step, len(self._blocks[section, step])))
                self._blocks[section, step].append(textwrap.dedent(code).strip())

    def block(self, section: str, step: int, variant: int = 0) -> str:
        """Returns a code block of a numbered step. Step 0 is the text before the first step."""
        self.unused.discard((section, step, variant))
        return self._blocks[section, step][variant]
