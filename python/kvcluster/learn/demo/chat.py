"""`kvcluster demo chat`: total message order under failures."""

import asyncio
import itertools
import statistics
import time
from collections.abc import Callable
from pathlib import Path
from typing import ClassVar

from redis import RedisError, ResponseError

from kvcluster.learn.chat.load import Load, run_load
from kvcluster.learn.chat.message import room_key
from kvcluster.learn.demo.chat_process import ChatProcess
from kvcluster.learn.demo.script import TIMEOUT_SECONDS, Demo, compare_state_hashes, require, step
from kvcluster.process.timeline import Event
from kvcluster.testing.link_faults import LinkQuality
from kvcluster.text.wording import format_count, format_list

ROOM = "demo"
HEARTBEAT_MS = 800
MIN_TIMEOUT_MS, MAX_TIMEOUT_MS = 2400, 3600


def intervals_ms(arrivals: list[float]) -> list[float]:
    """Returns the intervals between bursts. Arrivals (seconds) within 100 ms form one burst."""
    starts = arrivals[:1] + [b for a, b in itertools.pairwise(arrivals) if b - a > 0.1]
    return [(b - a) * 1000 for a, b in itertools.pairwise(starts)]


class ChatDemo(Demo):
    """Keep a chat totally ordered while nodes are killed, slowed down and restarted."""

    name = "chat"
    proves = "all nodes deliver the same messages in the same order, despite failures"
    cluster_options: ClassVar = {
        "faults": True,
        "heartbeat_ms": HEARTBEAT_MS,
        "election_timeout_ms": (MIN_TIMEOUT_MS, MAX_TIMEOUT_MS),
        "node_options": {node: {"priority": node} for node in (1, 2, 3)},
    }

    def __init__(self, evidence: Path) -> None:
        super().__init__(evidence)
        self._users: list[ChatProcess] = []
        self._seq = 0  # The last message that all users have received.

    @step(
        "Basic messaging (one client per node, three messages sent to node 1)",
        "node 3 has the highest priority and leads; all clients receive seq 1 to 3",
    )
    def basic_messaging(self) -> str:
        self.cleanup.callback(self._disconnect_all)
        roles = self.check_roles(preferred_leader=3)
        for node, sender in ((1, "9999"), (2, "102"), (3, "103")):
            self._connect(node, sender)
        messages = ("Hello from node 1!", "This is message 2", "And message 3")
        return f"{roles}; {self._send(self._users[:1], *messages)}"

    @step(
        "Leader failure (one message, kill node 3, two more messages)",
        "node 2 wins a higher term; node 3's client reconnects; all clients receive seq 4 to 6",
    )
    def leader_failure(self) -> str:
        self._send(self._users[:1], "Message before failure")
        old_term, start = self.cluster.status(3).term, time.time()
        self.cluster.kill(3)
        self.cluster.wait_for_leader(among=[2], timeout=TIMEOUT_SECONDS)
        self._note_events(start, [2], "leader_lost", "candidate", "became_leader")
        messages = ("Message after leader change", "Ordering should continue!")
        delivered = self._send(self._users[:1], *messages)
        notices = self._users[2].notices
        self._wait("a reconnection", lambda: any("reconnected" in notice for notice in notices))
        self.notes += [f"client 103: {notice}" for notice in notices if "reconnected" in notice]
        term = self.cluster.status(2).term
        return require(term > old_term, f"node 2 leads term {term} (was {old_term}); {delivered}")

    @step(
        "Leader rejoining (restart node 3 and send a message to it)",
        "node 3 rejoins as a follower, catches up, delivers seq 7 and regains the leadership",
    )
    def rejoining(self) -> str:
        start = time.time()
        self.cluster.restart(3)
        self._wait_for_replica(3)
        delivered = self._send([self._connect(3, "104")], "Testing after node 3 rejoined")
        self.cluster.wait_for_leader(among=[3], timeout=TIMEOUT_SECONDS)
        roles = self._note_events(start, [3], "became_follower", "became_leader")
        require(roles[0].name == "became_follower", "node 3 did not rejoin as a follower")
        return f"node 3 caught up as a follower and is the leader again; {delivered}"

    @step(
        "Concurrent clients (three clients send 10 messages each)",
        "all clients receive the same gapless sequence, which preserves each sender's order",
    )
    def concurrent_clients(self) -> str:
        delivered = self._send(self._users[:3], *(f"message {n}" for n in range(1, 11)))
        senders = [line.split()[1] for line in self._users[0].lines[-30:]]
        changes = sum(a != b for a, b in itertools.pairwise(senders))
        return f"{delivered}; the sender changes {format_count(changes, 'time')}"

    @step(
        "Out-of-order messages (two clients send while node 1's links are slow and lossy)",
        "node 1 delivers the same sequence; a message with an earlier number is rejected",
    )
    def unreliable_links(self) -> str:
        lossy = LinkQuality(delay_ms=20, jitter_ms=60, drop_ratio=0.02)
        self.cluster.degrade(lossy, links=[(1, 2), (1, 3), (2, 1), (3, 1)])
        delivered = self._send(self._users[:2], *(f"late {n}" for n in range(1, 16)))
        self.cluster.heal_links()
        self._wait_for_replica(1)
        try:
            self.client.xadd(room_key(ROOM), {"text": "out of order"}, id="0-1")
        except ResponseError as error:
            self.notes.append(require("equal or smaller" in str(error), str(error)))
            return f"{delivered}; a second seq 1 was rejected"
        raise AssertionError("a second seq 1 was accepted")

    @step(
        "Persistence (10 messages, then stop and restart all nodes)",
        "every node recovers all messages from disk, and the numbering continues",
    )
    def persistence(self) -> str:
        self._send(self._users[:1], *(f"durable {n}" for n in range(1, 11)))
        for node in self.cluster.ids:
            self.cluster.stop(node)
            files = sorted(f.name for f in self.cluster.data_dir(node).rglob("*") if f.is_file())
            self.notes.append(f"node {node} stopped; its files include {format_list(files[:4])}")
        for node in self.cluster.ids:
            self.cluster.restart(node)
        self.cluster.wait_for_leader(timeout=TIMEOUT_SECONDS)
        for node in self.cluster.ids:
            self._wait_for_replica(node)
        recovered = f"{self._seq} messages recovered on each node"
        return f"{recovered}; {self._send(self._users[:1], 'after the restart')}"

    @step(
        "Heartbeats (read the debug logs, then pause the leader)",
        f"one about every {HEARTBEAT_MS} ms; without them, a follower starts an election after "
        f"{MIN_TIMEOUT_MS} to {MAX_TIMEOUT_MS} ms",
    )
    def heartbeats(self) -> str:
        self._disconnect_all()  # Linearizable reads cause extra heartbeats.
        self.cluster.wait_for_leader(among=[3], timeout=TIMEOUT_SECONDS)
        interval_ms = max(self._heartbeat_interval_ms(3, follower) for follower in (1, 2))
        start = time.time()
        self.cluster.pause(3)
        leader = self.cluster.wait_for_leader(among=[1, 2], timeout=TIMEOUT_SECONDS)
        self.cluster.resume(3)
        timeout_ms = int(self._note_events(start, [1, 2], "election_timeout")[0].fields["value"])
        return require(
            0.95 * HEARTBEAT_MS <= interval_ms <= 1.5 * HEARTBEAT_MS
            and MIN_TIMEOUT_MS <= timeout_ms <= 1.5 * MAX_TIMEOUT_MS,
            f"a heartbeat every {interval_ms:.0f} ms; with node 3 paused, a follower timed out "
            f"after {timeout_ms} ms and node {leader} was elected",
        )

    @step(
        "Client reconnection (send to node 1, disconnect, send to node 2)",
        "the client receives the history again, and the numbering continues",
    )
    def reconnection(self) -> str:
        self._send([self._connect(1, "9999")], "Test message 1")
        self._disconnect_all()
        self._send([self._connect(2, "9999")], "Test message 2")
        return f"node 2 delivered {self._seq - 1} earlier messages, then seq {self._seq}"

    @step(
        "Load (100 messages at 100 per second, then 500 unthrottled)",
        "every node delivers every message exactly once and in the same order",
    )
    def load(self) -> str:
        self._disconnect_all()
        loads = (Load(100, per_second=100), Load(500))
        results = [asyncio.run(run_load(self.cluster.nodes, load)) for load in loads]
        violations = [violation for result in results for violation in result.violations]
        return require(not violations, "; ".join([*map(str, results), *violations]))

    compare = compare_state_hashes

    def _connect(self, node: int, sender: str) -> ChatProcess:
        self._users.append(ChatProcess(self.cluster.address(node), sender, ROOM))
        return self._users[-1]

    def _disconnect_all(self) -> None:
        while self._users:
            self._users.pop().close()

    def _send(self, senders: list[ChatProcess], *messages: str) -> str:
        """Sends the messages from each sender, and verifies what every user receives."""
        for user in senders:
            user.send(*messages)
        before = self._seq
        self._seq += len(senders) * len(messages)
        self._wait(f"seq {self._seq}", lambda: all(u.has_received(self._seq) for u in self._users))
        lines = self._users[0].lines
        self.notes += lines[before:][:4]
        for user in self._users:
            require(user.lines == lines, f"client {user.sender} received a different sequence")
        for seq, line in enumerate(lines, start=1):
            require(line.startswith(f"[seq={seq}] "), f"expected seq {seq}, received {line}")
        for user in senders:
            prefix = f"] node_{user.sender}: "
            own = tuple(line.partition(prefix)[2] for line in lines[before:] if prefix in line)
            require(
                own == messages, f"client {user.sender}'s messages arrived as {format_list(own)}"
            )
        return f"seq 1 to {self._seq} identical on {format_count(len(self._users), 'client')}"

    def _wait(self, what: str, condition: Callable[[], bool]) -> None:
        self.cluster.wait_for(condition, what=f"waiting for {what}", timeout=TIMEOUT_SECONDS)

    def _wait_for_replica(self, node: int) -> None:
        """Waits until the node's local state has all messages."""

        def is_complete() -> bool:
            try:
                with self.cluster.node_client(node) as client:
                    client.readonly()
                    return int(client.xlen(room_key(ROOM))) == self._seq
            except RedisError:  # The node is still starting.
                return False

        self._wait(f"{self._seq} messages on node {node}", is_complete)

    def _note_events(self, since: float, nodes: list[int], *names: str) -> list[Event]:
        """Adds the matching log events to the notes and returns them. Requires at least one."""
        timeline = self.cluster.timeline()
        events = [e for e in timeline if e.time >= since and e.node in nodes and e.name in names]
        require(bool(events), f"missing log events: {format_list(names)}")
        self.notes += [f"node {event.node}: {event.message}" for event in events]
        return events

    def _heartbeat_interval_ms(self, leader: int, follower: int) -> float:
        """Returns the median of the next six intervals in the follower's debug log."""
        with self.cluster.node_client(follower) as client:
            client.config_set("log-level", "debug")

        def intervals() -> list[float]:
            events = self.cluster.timeline()
            return intervals_ms(
                [e.time for e in events if (e.node, e.name) == (follower, "heartbeat")]
            )

        self._wait(f"heartbeats to node {follower}", lambda: len(intervals()) >= 6)
        with self.cluster.node_client(follower) as client:
            client.config_set("log-level", "info")
        self.notes.append(
            f"node {leader} to node {follower}: {format_list(map(round, intervals()))} ms"
        )
        return statistics.median(intervals())
