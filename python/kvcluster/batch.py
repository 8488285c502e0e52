"""Commands gathered first and sent together, as a pipeline or as a transaction."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from kvcluster import commands
from kvcluster.collections import Collections
from kvcluster.commands import Command
from kvcluster.databases import Databases
from kvcluster.dumps import Dumps
from kvcluster.functions import Functions
from kvcluster.keys import Keys
from kvcluster.queues import Queues
from kvcluster.replies import Key, Value


class Batch(Collections, Databases, Dumps, Functions, Keys, Queues):
    """A list of commands in the making. Each method appends one and returns the batch itself.

    As a **pipeline** it saves round trips and promises nothing else: each command stands for
    itself. As a **transaction** it is one entry of the log: nobody sees a half of it. A command
    that fails yields its `CommandError`, and the others stand, as in Redis.

    >>> batch = Batch().put("a", 1).incr("a", 41).get("a")
    >>> len(batch)
    3
    """

    def __init__(self) -> None:
        self.commands: list[Command[Any]] = []

    def __len__(self) -> int:
        return len(self.commands)

    def add(self, command: Command[Any]) -> Batch:
        """Any command of `kvcluster.commands`."""
        self.commands.append(command)
        return self

    _one = add  # what the methods of `Collections` call

    def get(self, key: Key) -> Batch:
        """Yields the value, or None."""
        return self.add(commands.get(key))

    def put(self, key: Key, value: Value, *, ttl: float | None = None) -> Batch:
        """Yields True. `ttl` in seconds."""
        return self.add(commands.put(key, value, ttl=ttl))

    def delete(self, *keys: Key) -> Batch:
        """Yields how many there were."""
        return self.add(commands.delete(*keys))

    def incr(self, key: Key, by: int = 1) -> Batch:
        """Yields the sum."""
        return self.add(commands.incr(key, by))

    def cas(self, key: Key, value: Value, *, revision: int) -> Batch:
        """Yields the new revision, or None when `key` is not at `revision`."""
        return self.add(commands.cas(key, value, revision=revision))

    def exists(self, *keys: Key) -> Batch:
        """Yields how many of the keys there are."""
        return self.add(commands.exists(*keys))

    def expire(self, key: Key, ttl: float) -> Batch:
        """Yields whether there is such a key. `ttl` in seconds."""
        return self.add(commands.expire(key, ttl))

    def ttl(self, key: Key) -> Batch:
        """Yields the seconds to live, or None."""
        return self.add(commands.ttl(key))

    def xadd(self, key: Key, fields: Mapping[Any, Value], **options: int) -> Batch:
        """Yields the message's number. `options` as those of `Client.xadd`."""
        return self.add(commands.xadd(key, fields, **options))

    def eval(
        self,
        script: str | bytes,
        keys: Sequence[Key] = (),
        args: Sequence[Value] = (),
        *,
        read_only: bool = False,
    ) -> Batch:
        """Yields what the script returns, see `Client.eval`.

        A batch sends the text of every script: were one unknown by its name, the commands behind it
        would be applied already.
        """
        return self.add(commands.eval(script, keys, args, read_only=read_only))
