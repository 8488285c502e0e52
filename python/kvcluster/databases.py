"""Commands that reach beyond the client's database."""

from __future__ import annotations

from kvcluster.commands import Command, done, is_one, writing
from kvcluster.replies import Key
from kvcluster.shared_method import shared_method


class Databases:
    """There are 16 databases; a client's `db` says which one it uses. Needs feature level 4."""

    @shared_method
    def move(self, key: Key, db: int) -> Command[bool]:
        """Moves a key to another database. False: it is missing here, or exists there."""
        return writing(is_one, "MOVE", key, db)

    @shared_method
    def swapdb(self, first: int, second: int) -> Command[None]:
        """Swaps the contents of two databases, for all clients at once."""
        return writing(done, "SWAPDB", first, second)
