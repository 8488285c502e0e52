"""Commands on whole databases."""

from __future__ import annotations

from kvcluster.commands import Command, done, is_one, reading, writing
from kvcluster.replies import Key
from kvcluster.shared_method import shared_method


class Databases:
    """There are 16 databases; a client's `db` says which one it uses."""

    @shared_method
    def dbsize(self) -> Command[int]:
        """How many keys the client's database has."""
        return reading(int, "DBSIZE")

    @shared_method
    def flushdb(self) -> Command[None]:
        """Deletes all keys of the client's database."""
        return writing(done, "FLUSHDB")

    @shared_method
    def flushall(self) -> Command[None]:
        """Deletes all keys of all databases."""
        return writing(done, "FLUSHALL")

    @shared_method
    def move(self, key: Key, db: int) -> Command[bool]:
        """Moves a key to another database. False: it is missing here, or exists there."""
        return writing(is_one, "MOVE", key, db)

    @shared_method
    def swapdb(self, first: int, second: int) -> Command[None]:
        """Swaps the contents of two databases, for all clients at once."""
        return writing(done, "SWAPDB", first, second)
