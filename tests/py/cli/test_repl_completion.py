"""Tests tab completion and argument hints in the shell."""

import asyncio

import pytest
from prompt_toolkit.buffer import Buffer
from prompt_toolkit.completion import CompleteEvent
from prompt_toolkit.document import Document
from prompt_toolkit.history import InMemoryHistory
from prompt_toolkit.input import create_pipe_input
from prompt_toolkit.output import DummyOutput

from kvcluster import LocalCluster
from kvcluster.cli.shell.completion import ShellCompleter, hint_of, summary_of
from kvcluster.cli.shell.interpreter import Shell
from kvcluster.cli.shell.prompt import (
    interact,
    new_session,
)
from tests.py.support.processes import HANG_SECONDS
from tests.py.support.shell_driver import ShellDriver


def complete(shell: Shell, line: str) -> list[str]:
    completions = ShellCompleter(shell).get_completions(Document(line), CompleteEvent())
    return [completion.text for completion in completions]


def test_completes_commands_options_and_recent_keys(repl: ShellDriver) -> None:
    repl.run("SET greeting hello")
    assert complete(repl.shell, "GETR") == ["GETRANGE"]
    assert complete(repl.shell, "getr") == ["getrange"]
    assert complete(repl.shell, "sta") == ["status"]
    assert complete(repl.shell, "pu") == ["publish", "pubsub", "punsubscribe", "put"]
    assert complete(repl.shell, "cluster sl") == ["SLOTS"]
    assert complete(repl.shell, "set k v n") == ["NX"]
    assert complete(repl.shell, "get gr") == ["greeting"]
    assert complete(repl.shell, "sort k store gr") == ["greeting"]
    assert complete(repl.shell, "kv.once me 1 hsetn") == ["hsetnx"]
    assert complete(repl.shell, "kv.once me 1 incr gr") == ["greeting"]
    assert complete(repl.shell, "script l") == ["LOAD"]
    assert complete(repl.shell, "eval 'return 1' 1 gr") == ["greeting"]
    assert complete(repl.shell, "eval 'return 1' 1 k gr") == []
    assert complete(repl.shell, "hgeta") == ["hgetall"]
    assert complete(repl.shell, "zrange k 0 -1 w") == ["WITHSCORES"]
    assert complete(repl.shell, "zunion 1 k aggregate ") == ["SUM", "MIN", "MAX"]
    assert complete(repl.shell, "geosearch k fromlonlat 1 2 by") == ["BYRADIUS", "BYBOX"]
    assert complete(repl.shell, "help stat") == ["status"]
    assert complete(repl.shell, "frob x") == []


def complete_from_cluster(shell: Shell, line: str) -> list[str]:
    """Like `complete`, but also fetches keys from the cluster."""

    async def collect() -> list[str]:
        completions = ShellCompleter(shell).get_completions_async(Document(line), CompleteEvent())
        return [completion.text async for completion in completions]

    return asyncio.run(collect())


@pytest.fixture
def patient_completion(monkeypatch: pytest.MonkeyPatch) -> None:
    """Completion normally leaves out the keys of a slow node."""
    monkeypatch.setattr("kvcluster.cli.shell.router._COMPLETION_TIMEOUT_SECONDS", HANG_SECONDS)


@pytest.mark.usefixtures("patient_completion")
def test_completes_keys_from_cluster(repl: ShellDriver, shared_cluster: LocalCluster) -> None:
    with shared_cluster.client() as other:
        for key in ("user:1", "user:2", "user:two words", "use", "a*b", "aab", "room"):
            other.put(key, "v")
        other.put(b"user:\xff", "v")
        other.xadd("user:stream", {"n": 1})
        other.mset({f"many:{number:02}": "v" for number in range(100)})
    shared_cluster.wait_for_convergence()
    repl.run("SET user:2 v")
    assert complete_from_cluster(repl.shell, "get user:") == ["user:2", "user:1", "user:stream"]
    assert complete_from_cluster(repl.shell, "del room user:1") == []
    assert complete_from_cluster(repl.shell, "get a*") == ["a*b"]
    assert complete_from_cluster(repl.shell, "get many:") == [f"many:{n:02}" for n in range(20)]
    assert complete_from_cluster(repl.shell, "set user:1 us") == []
    assert complete_from_cluster(repl.shell, "sta") == ["status"]


@pytest.mark.usefixtures("patient_completion")
def test_tab_completes_key_from_cluster(repl: ShellDriver, shared_cluster: LocalCluster) -> None:
    with shared_cluster.client() as other:
        other.put("greeting", "hello")
    shared_cluster.wait_for_convergence()
    with create_pipe_input() as pipe:
        session = new_session(
            repl.shell, InMemoryHistory(), terminal_input=pipe, terminal_output=DummyOutput()
        )

        def on_text_changed(buffer: Buffer) -> None:
            if buffer.text == "get greeting":
                pipe.send_text("\r\x04")

        session.default_buffer.on_text_changed += on_text_changed
        pipe.send_text("get gree\t")
        interact(repl.shell, session)
    assert repl.take_output().splitlines()[-1] == '"hello"'


def test_completion_tolerates_unreachable_nodes(managed: ShellDriver) -> None:
    managed.run("SET user:1 v")
    managed.cluster.wait_for_convergence()
    for node in (1, 2, 3):
        managed.run(f"pause {node}")
    assert complete_from_cluster(managed.shell, "get us") == ["user:1"], "recently used key"
    assert complete_from_cluster(managed.shell, "get ro") == []
    managed.run("resume 2")
    assert complete_from_cluster(managed.shell, "get user") == ["user:1"]
    for node in (1, 2, 3):
        managed.run(f"kill {node}")
    assert complete_from_cluster(managed.shell, "get ro") == []


def test_completes_node_ids(managed: ShellDriver) -> None:
    assert complete(managed.shell, "kill ") == ["leader", "1", "2", "3"]
    assert complete(managed.shell, "partition 1 ") == ["2", "3", "|"]
    assert complete(managed.shell, "use ") == ["any", "1", "2", "3"]


def test_hint_shows_remaining_arguments(repl: ShellDriver) -> None:
    repl.router.load_catalog()
    assert hint_of(repl.shell, "") == ""
    assert hint_of(repl.shell, "kv.cas") == " key revision value"
    assert hint_of(repl.shell, "kv.cas k ") == "revision value"
    assert hint_of(repl.shell, "kv.once me 1 kv.cas k") == " revision value"
    assert hint_of(repl.shell, "use ") == "node|host:port|any"
    assert hint_of(repl.shell, "eval") == " script numkeys [key ...] [arg ...]"
    assert hint_of(repl.shell, "eval 'return 1' 2 ") == "key key [arg ...]"
    assert hint_of(repl.shell, "evalsha_ro sha 1 k ") == "[arg ...]"
    assert hint_of(repl.shell, "eval 'return 1' 0 ") == "[arg ...]"
    assert hint_of(repl.shell, "eval 'return 1' 1000 ") == "[key ...] [arg ...]"
    assert summary_of(repl.shell, "get k") == "GET: Returns the value of a key."
