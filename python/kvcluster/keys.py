"""Commands on keys of any type."""

from __future__ import annotations

from kvcluster.commands import Command, done, is_one, writing
from kvcluster.replies import Key, Value
from kvcluster.shared_method import shared_method


class Keys:
    """Renames and copies keys of any type, with their expiry."""

    @shared_method
    def rename(self, key: Key, target: Key) -> Command[None]:
        """Gives a key another name, in place of what that held.

        Raises:
            CommandError: the key is missing.
        """
        return writing(done, "RENAME", key, target)

    @shared_method
    def renamenx(self, key: Key, target: Key) -> Command[bool]:
        """As `rename`. False: the target exists, and nothing has changed."""
        return writing(is_one, "RENAMENX", key, target)

    @shared_method
    def copy(
        self, key: Key, target: Key, *, db: int | None = None, replace: bool = False
    ) -> Command[bool]:
        """Copies a key, also into another database. False: it is missing, or the target exists and
        is not to be replaced."""
        words: list[Value] = [] if db is None else ["DB", db]
        if replace:
            words.append("REPLACE")
        return writing(is_one, "COPY", key, target, *words)
