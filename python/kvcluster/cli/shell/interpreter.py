"""Runs the lines of the shell. Needs no terminal."""

import inspect
from collections import deque
from collections.abc import Sequence
from difflib import get_close_matches

from rich.console import Console

from kvcluster.cli.shell.catalog import canonical_name
from kvcluster.cli.shell.cluster_builtins import CLUSTER_BUILTINS
from kvcluster.cli.shell.context import Builtin, Context, ManagedCluster
from kvcluster.cli.shell.general_builtins import BUILTINS
from kvcluster.cli.shell.render import format_error, format_reply, format_transaction
from kvcluster.cli.shell.router import Router
from kvcluster.cli.shell.subscription import subscribe
from kvcluster.cli.shell.words import split
from kvcluster.client.directory import format_address
from kvcluster.client.error_reply import ErrorReply
from kvcluster.client.replies import NodeStatus, text
from kvcluster.errors import CommandError, KvError, StorageError

_ALL_BUILTINS = {builtin.name: builtin for builtin in (*BUILTINS, *CLUSTER_BUILTINS)}
_MAX_RECENT_KEYS = 1000


class Shell(Context):
    """Runs lines and prints their results."""

    def __init__(self, router: Router, console: Console, cluster: ManagedCluster | None) -> None:
        super().__init__(router, console, cluster)
        self.builtins = (
            _ALL_BUILTINS if cluster else {builtin.name: builtin for builtin in BUILTINS}
        )
        self.recent_keys: deque[str] = deque(maxlen=_MAX_RECENT_KEYS)  # Newest first.
        self._queued: list[list[str]] = []  # The commands since MULTI.

    @property
    def prompt(self) -> str:
        target = format_address(self.router.bound) if self.router.bound else "kvcluster"
        db = f"[{self.router.db}]" if self.router.db else ""
        state = "".join(f"({flag})" for flag in sorted(self.router.state))
        return f"{target}{db}{state}> "

    def greet(self) -> None:
        self.router.load_catalog()
        statuses = self.statuses()
        up = [status for status in statuses.values() if isinstance(status, NodeStatus)]
        leader = next(
            (f"node {status.id} is the leader" for status in up if status.is_leader), "no leader"
        )
        self.print(f"{len(up)} of {len(statuses)} nodes reachable; {leader}")
        self.print("type help for builtins and commands, Ctrl-D to exit")

    def run(self, line: str) -> bool:
        """Runs a line and returns whether it succeeded. Raises EOFError for `exit` and `quit`."""
        try:
            if words := split(line):
                self._dispatch(text(words[0]), words[1:])
        except (CommandError, StorageError) as error:
            self.show(format_error(error, self._explain(error, text(words[0]))))
        except (KvError, ValueError) as error:
            self.show(format_error(error, str(error)))
        else:
            return True
        return False

    def _dispatch(self, typed: str, arguments: Sequence[bytes]) -> None:
        name = canonical_name(typed)
        if builtin := _ALL_BUILTINS.get(typed):
            self._run_builtin(builtin, [text(argument) for argument in arguments])
        elif name in ("QUIT", "EXIT"):
            raise EOFError
        elif name == "AUTH":
            if len(arguments) not in (1, 2):
                raise ValueError("usage: AUTH [user] password")
            *user, password = (argument.decode() for argument in arguments)
            self.router.authenticate(password, *user)
            self.show(format_reply(b"OK", [name]))
        elif name in ("SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE"):
            if "tx" in self.router.state:
                raise ValueError(f"{name} is not allowed in a transaction")
            subscribe(self, name, arguments)
        elif name in ("UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE"):
            raise ValueError("the shell is not subscribed. Ctrl-C ends a subscription")
        elif name == "KV.WATCH":
            raise ValueError("use watch PREFIX instead of KV.WATCH")
        elif name.split() != [name]:  # redis-py would split it into several words.
            raise ValueError(f"unknown command {typed!r}")
        else:
            self._send(name, arguments)

    def _run_builtin(self, builtin: Builtin, arguments: Sequence[str]) -> None:
        try:
            inspect.signature(builtin.run).bind(self, *arguments)
        except TypeError:
            raise ValueError(f"usage: {builtin.name} {builtin.syntax}".rstrip()) from None
        builtin.run(self, *arguments)

    def _send(self, name: str, arguments: Sequence[bytes]) -> None:
        if "tx" not in self.router.state:
            self._queued.clear()
        reply = self.router.send(name, *arguments)
        words = [name, *map(text, arguments)]
        if command := self.router.catalog.get(name):
            self.recent_keys.extendleft(word for at, word in enumerate(words) if command.is_key(at))
        if reply == b"QUEUED" and "tx" in self.router.state:
            self._queued.append(words)
            self.show(format_reply(reply, ()))
        elif name == "EXEC" and reply and len(reply) == len(self._queued):
            self.show(format_transaction(reply, self._queued))
            for queued, result in zip(self._queued, reply, strict=True):
                self._follow_select(queued, result)
        else:
            self.show(format_reply(reply, words))
            self._follow_select(words, reply)

    def _follow_select(self, words: Sequence[str], reply: object) -> None:
        if words[0] == "SELECT" and reply == b"OK":
            self.router.configure(db=int(words[1]))

    def _explain(self, error: KvError, typed: str) -> str:
        """Adds advice to an error reply, and names the command as the user typed it."""
        message = ErrorReply.from_exception(error).message
        if error.status_code in ("NOAUTH", "WRONGPASS"):
            return f"{message} (type AUTH password)"
        sent = canonical_name(typed).lower()
        if sent == "failover" or ("." in sent and not sent.startswith("kv.")):
            return message  # The server names the alternative, or says that it has no modules.
        if message.startswith("ERR unknown command") and not self.router.catalog.find(typed):
            names = {name.lower(): name for name in (*self.router.catalog, *self.builtins)}
            similar = get_close_matches(typed.lower(), names, n=1)
            advice = f"did you mean {names[similar[0]]}?" if similar else "type help for a list"
            return f"ERR unknown command '{typed}'; {advice}"
        return message.replace(f"'{sent}' command", f"'{typed.lower()}' command")
