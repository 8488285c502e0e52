"""The chat on real nodes: total order and exactly-once delivery across failures."""

import asyncio
import contextlib
import secrets
from pathlib import Path
from typing import Any

import pytest

from kvcluster import LocalCluster
from kvcluster.learn.chat.message import Gap, Message
from kvcluster.learn.chat.session import Session
from tests.harness.commands import KVCLUSTER, capture
from tests.py.support.clusters import StartCluster

TIMEOUT_SECONDS = 60


@pytest.fixture
def room() -> str:
    """An unused room name."""
    return f"room {secrets.token_hex(4)}"


class User:
    """A session that records its deliveries and notices."""

    def __init__(self, nodes: list[str], sender: str, **options: Any) -> None:
        self.deliveries: list[Message | Gap] = []
        self.notices: list[str] = []
        self.notified = asyncio.Event()
        self.session = Session(
            nodes,
            sender,
            deliver=self.deliveries.append,
            notify=self.on_notice,
            history=100,
            **options,
        )

    def on_notice(self, notice: str) -> None:
        self.notices.append(notice)
        self.notified.set()

    @property
    def lines(self) -> list[str]:
        return [str(delivery) for delivery in self.deliveries]

    async def wait_for_notice(self, prefix: str) -> None:
        """Waits for a notice with this prefix."""
        while not any(notice.startswith(prefix) for notice in self.notices):
            self.notified.clear()
            await asyncio.wait_for(self.notified.wait(), TIMEOUT_SECONDS)

    async def wait_for_messages(self, count: int) -> None:
        await asyncio.wait_for(self.session.room.wait_for(count), TIMEOUT_SECONDS)


def chat(cluster: LocalCluster, node: int, *arguments: str, messages: str) -> tuple[list[str], str]:
    """Runs the chat with piped input and returns its messages and notices."""
    result = capture(*KVCLUSTER, "chat", "--port", cluster.port(node), *arguments, stdin=messages)
    assert result.returncode == 0, result.stderr
    return result.stdout.splitlines(), result.stderr


def test_piped_lines_are_delivered_identically_on_every_node(
    shared_cluster: LocalCluster, room: str
) -> None:
    first, notices = chat(shared_cluster, 1, "--room", room, messages="Hello\nsecond")
    assert first == ["[seq=1] node_9999: Hello", "[seq=2] node_9999: second"]
    assert "leader node " in notices
    assert f" | room {room} | seq 0 | node 1 at {shared_cluster.address(1)}\n" in notices
    second, _ = chat(shared_cluster, 2, "--room", room, "--client-id", "102", messages="third\n")
    assert second == [*first, "[seq=3] node_102: third"], "the history comes first"
    third, _ = chat(shared_cluster, 3, "--room", room, "--history", "1", messages="")
    assert third == second[-1:]


def test_commands_are_not_sent_as_messages(shared_cluster: LocalCluster, room: str) -> None:
    messages = (
        f"/help\n/nothing\n/room\n//slash\n{'x' * 4001}\n/status\n/room {room} 2\nhi\n/quit\nno"
    )
    lines, notices = chat(shared_cluster, 1, "--room", room, messages=messages)
    assert lines == ["[seq=1] node_9999: /slash", "[seq=1] node_9999: hi"]
    assert "/quit       exit" in notices
    assert "/nothing: unknown command" in notices
    assert "not sent: message too long: 4001 characters (limit 4000)" in notices
    assert f"joined room {room} 2" in notices


def test_invalid_client_id_is_a_usage_error(shared_cluster: LocalCluster) -> None:
    port = str(shared_cluster.port(1))
    result = capture(*KVCLUSTER, "chat", "--port", port, "--client-id", "a b")
    assert result.returncode == 2
    assert result.stderr.startswith("kvcluster: a client id must have 1 to 32 letters")


def test_piped_chat_fails_fast_if_the_node_is_unreachable(reserved_port: int) -> None:
    result = capture(
        *KVCLUSTER, "chat", "--port", reserved_port, stdin="Hello\n", timeout=TIMEOUT_SECONDS
    )
    assert result.returncode == 3
    assert f"127.0.0.1:{reserved_port} does not respond; nothing was sent" in result.stderr


def test_password_file_authentication(
    start_cluster: StartCluster, room: str, tmp_path: Path
) -> None:
    correct, wrong = tmp_path / "right", tmp_path / "wrong"
    for file in (correct, wrong):
        file.touch(mode=0o600)
        file.write_text(f"{file.name}\n")
    cluster = start_cluster(nodes=1, faults=False, options={"requirepass-file": str(correct)})
    lines, _ = chat(cluster, 1, "--room", room, "--password-file", str(correct), messages="Hello")
    assert lines == ["[seq=1] node_9999: Hello"]
    port = str(cluster.port(1))
    result = capture(*KVCLUSTER, "chat", "--port", port, "--password-file", wrong, stdin="no\n")
    assert (result.returncode, result.stdout) == (2, "")
    assert "wrong user or password" in result.stderr


async def test_concurrent_users_see_the_same_gapless_order(
    shared_cluster: LocalCluster, room: str
) -> None:
    count = 20
    async with contextlib.AsyncExitStack() as stack:
        users = [User([shared_cluster.address(node)], f"10{node}") for node in shared_cluster.ids]
        for user in users:
            await stack.enter_async_context(user.session)
            await user.session.join(room)
        numbers = await asyncio.gather(
            *(user.session.room.send(f"message {i}") for i in range(count) for user in users)
        )
        for user in users:
            await user.wait_for_messages(3 * count)
    assert sorted(numbers) == list(range(1, 3 * count + 1))
    assert users[0].lines == users[1].lines == users[2].lines
    for sender in ("101", "102", "103"):
        own = [line for line in users[0].lines if f"node_{sender}:" in line]
        assert [line.split(": ")[1] for line in own] == [f"message {i}" for i in range(count)]


async def test_trimmed_messages_are_reported_as_a_gap(
    shared_cluster: LocalCluster, room: str
) -> None:
    first, late = User(shared_cluster.nodes, "101"), User(shared_cluster.nodes, "102")
    async with first.session as session, late.session as other:
        await session.join(room)
        for i in range(5):
            await session.room.send(f"message {i}")
        async with shared_cluster.async_client() as client:
            await client.xtrim(f"chat:{room}", maxlen=2, approximate=False)
        await other.join(room)
    assert late.lines == [
        "[seq=1..3] were trimmed",
        "[seq=4] node_101: message 3",
        "[seq=5] node_101: message 4",
    ]


@pytest.mark.parametrize("killed", ["leader", "follower"])
async def test_the_chat_fails_over_when_its_node_dies(
    cluster: LocalCluster, room: str, killed: str
) -> None:
    # A client also leaves a node that is merely slow.
    patient = {"timeout": TIMEOUT_SECONDS, "attempt_timeout": TIMEOUT_SECONDS / 2}
    leader = cluster.wait_for_leader()
    followers = [node for node in cluster.ids if node != leader]
    victim = leader if killed == "leader" else followers[0]
    survivor = followers[-1]
    affected = User([cluster.address(victim)], "101", **patient)
    unaffected = User([cluster.address(survivor)], "102", **patient)
    count = 30
    async with affected.session as session, unaffected.session as other:
        await session.join(room)
        await other.join(room)

        async def send(user: User) -> None:
            for i in range(count):
                await user.session.room.send(f"message {i}")

        sending = asyncio.gather(send(affected), send(unaffected))
        await unaffected.wait_for_messages(count // 2)
        await asyncio.to_thread(cluster.kill, victim)
        await asyncio.wait_for(sending, TIMEOUT_SECONDS)
        for user in (affected, unaffected):
            await user.wait_for_messages(2 * count)
        await session.refresh()
        assert session.address != cluster.address(victim)
        assert other.address == cluster.address(survivor), "only the affected client fails over"
    assert affected.lines == unaffected.lines
    assert [line.split("]")[0] for line in affected.lines] == [
        f"[seq={n}" for n in range(1, 2 * count + 1)
    ]
    for sender in ("101", "102"):
        own = [line for line in affected.lines if f"node_{sender}:" in line]
        assert [line.split(": ")[1] for line in own] == [f"message {i}" for i in range(count)]
    assert any(notice.startswith("reconnected to ") for notice in affected.notices)


async def test_a_message_waits_for_a_majority_and_is_then_stored_once(
    cluster: LocalCluster, room: str
) -> None:
    leader = cluster.wait_for_leader()
    others = [node for node in cluster.ids if node != leader]
    user = User([cluster.address(leader)], "101")
    async with user.session as session:
        await session.join(room)
        assert await session.room.send("with a majority") == 1
        for node in others:
            await asyncio.to_thread(cluster.kill, node)
        waiting = asyncio.create_task(session.room.send("without one"))
        await user.wait_for_notice("waiting for the cluster")
        assert session.room.pending == 1
        assert "1 pending" in session.status_line
        for node in others:
            await asyncio.to_thread(cluster.restart, node)
        assert await asyncio.wait_for(waiting, TIMEOUT_SECONDS) == 2
        await user.wait_for_messages(2)
    assert user.lines == ["[seq=1] node_101: with a majority", "[seq=2] node_101: without one"]
    assert "the cluster is available again" in user.notices
