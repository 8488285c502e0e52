"""Reads the procedures that several deployments share, with the commands of one deployment."""

import re
from dataclasses import dataclass

from tests.harness import ROOT
from tests.harness.guide import Guide

BACKUP, UPGRADES = "docs/runbooks/backup.md", "docs/runbooks/upgrades.md"
_TABLE = re.compile(r"^\| Deployment \|.*\n(?:\|.*\n)+", re.MULTILINE)
_PLACEHOLDER = re.compile(r"\b(EXEC|RESTART)\b")


@dataclass(frozen=True)
class Deployment:
    """A row of the tables of prefixes, and the section of the same name on restores.

    Each method returns the commands of one step.
    """

    name: str

    def back_up(self) -> str:
        return self._block(BACKUP, "In a container", 0)

    def stop(self) -> str:
        return self._block(BACKUP, self.name, 1)

    def restore(self) -> str:
        return self._block(BACKUP, self.name, 2)

    def install_recovered(self) -> str:
        return self._block(BACKUP, self.name, 2, variant=1)

    def remove_other_data(self) -> str:
        return self._block(BACKUP, self.name, 3)

    def start(self) -> str:
        return self._block(BACKUP, self.name, 4)

    def wait_for_copies(self) -> str:
        return self._block(BACKUP, self.name, 5)

    def restart(self, node: str) -> str:
        """Includes the next step, which waits for the node."""
        steps = (self._block(UPGRADES, "Rolling restarts", step) for step in (2, 3))
        return " && ".join(steps).replace("NODE", node)

    def finish_upgrade(self, node: str) -> str:
        return self._block(UPGRADES, "Upgrades", 4).replace("NODE", node)

    def _block(self, page: str, section: str, step: int, variant: int = 0) -> str:
        prefixes: dict[str, str] = {}
        for table in _TABLE.findall((ROOT / page).read_text()):
            header, _, *rows = (
                [cell.strip(" `") for cell in line.split("|")[1:-1]] for line in table.splitlines()
            )
            [row] = (row for row in rows if self.name in row[0])
            prefixes |= zip(header, row, strict=True)
        block = Guide(page).block(section, step, variant)
        return _PLACEHOLDER.sub(lambda word: prefixes[word[0]], block)


IN_PLACE_OF_REDIS = Deployment("In place of Redis")
THREE_HOSTS = Deployment("Three hosts")
COMPOSE_WITH_TLS = Deployment("Compose with TLS")
