"""Functions: Lua code that is loaded once, in libraries, and then called by name."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Literal

from kvcluster import commands
from kvcluster.commands import Command, done, flags, reading, writing
from kvcluster.replies import Key, Value
from kvcluster.shared_method import shared_method


@dataclass(frozen=True)
class Function:
    """A function, as its library registered it.

    Attributes:
        name: what `fcall` takes.
        description: None when it has none.
        flags: such as "no-writes".
    """

    name: str
    description: str | None
    flags: frozenset[str]


@dataclass(frozen=True)
class Library:
    """A library that the cluster has loaded.

    Attributes:
        name: from the first line of its code.
        functions: in the order of their registration.
        code: None unless it was asked for.
    """

    name: str
    functions: tuple[Function, ...]
    code: bytes | None


def _fields(reply: Any) -> dict[bytes, Any]:
    return reply if isinstance(reply, dict) else dict(zip(reply[::2], reply[1::2], strict=True))


def _function(reply: Any) -> Function:
    fields = _fields(reply)
    description = fields[b"description"]
    return Function(
        name=fields[b"name"].decode(),
        description=None if description is None else description.decode(errors="replace"),
        flags=frozenset(flag.decode() for flag in fields[b"flags"]),
    )


def _libraries(reply: Any) -> list[Library]:
    return [
        Library(
            name=fields[b"library_name"].decode(),
            functions=tuple(map(_function, fields[b"functions"])),
            code=fields.get(b"library_code"),
        )
        for fields in map(_fields, reply)
    ]


class Functions:
    """Libraries of Lua functions. They are replicated like keys.

    The `script_` methods manage the scripts that the cluster remembers for `register_script`.
    """

    @shared_method
    def function_load(self, code: str | bytes, *, replace: bool = False) -> Command[str]:
        """Loads a library and returns its name. The code begins with `#!lua name=<name>`."""
        return writing(bytes.decode, "FUNCTION", "LOAD", *(["REPLACE"] if replace else []), code)

    @shared_method
    def fcall(
        self,
        function: str,
        keys: Sequence[Key] = (),
        args: Sequence[Value] = (),
        *,
        read_only: bool = False,
    ) -> Command[Any]:
        """Calls a function, as `Client.eval` runs a script. `read_only` needs a function with the
        flag `no-writes`."""
        return commands.fcall(function, keys, args, read_only=read_only)

    @shared_method
    def function_list(
        self, pattern: str = "*", *, with_code: bool = False
    ) -> Command[list[Library]]:
        """The libraries whose names match the pattern, sorted by name."""
        options = ["WITHCODE"] if with_code else []
        return reading(_libraries, "FUNCTION", "LIST", "LIBRARYNAME", pattern, *options)

    @shared_method
    def function_delete(self, library: str) -> Command[None]:
        """Deletes a library. Raises a `CommandError` when there is none of this name."""
        return writing(done, "FUNCTION", "DELETE", library)

    @shared_method
    def function_flush(self) -> Command[None]:
        """Deletes all libraries."""
        return writing(done, "FUNCTION", "FLUSH")

    @shared_method
    def function_dump(self) -> Command[bytes]:
        """All libraries, as a payload for `function_restore` or for Redis."""
        return reading(bytes, "FUNCTION", "DUMP")

    @shared_method
    def function_restore(
        self, payload: bytes, *, policy: Literal["append", "replace", "flush"] = "append"
    ) -> Command[None]:
        """Loads all libraries of a payload, or none. With "append" a library that exists is an
        error, "replace" overwrites it, and "flush" deletes all libraries first."""
        return writing(done, "FUNCTION", "RESTORE", payload, policy)

    @shared_method
    def script_load(self, script: str | bytes) -> Command[str]:
        """Makes the cluster remember a script without running it; its SHA-1."""
        return writing(bytes.decode, "SCRIPT", "LOAD", script)

    @shared_method
    def script_exists(self, *sha1s: str) -> Command[list[bool]]:
        """Whether the cluster remembers each of the scripts."""
        return reading(flags, "SCRIPT", "EXISTS", *sha1s)

    @shared_method
    def script_flush(self) -> Command[None]:
        """Forgets all scripts. A registered one sends its text again."""
        return writing(done, "SCRIPT", "FLUSH")
