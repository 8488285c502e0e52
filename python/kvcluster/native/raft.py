"""The Raft core as a deterministic state machine, for stepping through by hand.

A `Core` is one server without a clock, disk or network. `step(now_us, event)` returns the
`Effects` to persist, send and apply. IDs start at 1, and 0 means none. Times are microseconds
from an arbitrary origin. `Bench` connects several cores.

>>> core = new_core(1, members=[1, 2, 3], seed=7)
>>> effects = core.step(core.next_deadline_us, Tick())
>>> [type(message.body).__name__ for message in effects.messages_now]
['RequestVote', 'RequestVote']

Section numbers refer to D. Ongaro, "Consensus: Bridging Theory and Practice", 2014.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType

from kvcluster._core.raft import (
    AnnounceCommit,
    AppendEntries,
    AppendReply,
    Applied,
    Compact,
    Config,
    Configuration,
    ConfigurationMember,
    Core,
    CoreStatus,
    Effects,
    Entry,
    EntryId,
    EntryKind,
    HardState,
    InstallSnapshot,
    MemberRole,
    Message,
    PeerAlive,
    PeerBusy,
    PeerConnected,
    PeerLost,
    PeerStatus,
    PersistBatch,
    Persisted,
    Propose,
    Proposed,
    ProposeItem,
    ReadOutcome,
    ReadRequest,
    Receive,
    RequestVote,
    Restored,
    Resumed,
    Role,
    SnapshotChunk,
    SnapshotRead,
    SnapshotReply,
    SnapshotStore,
    SnapshotStored,
    SnapshotUnavailable,
    Tick,
    TimeoutNow,
    Trace,
    TraceKind,
    TransferLeadership,
    VoteReply,
)

CoreEvent = (
    Tick
    | Receive
    | Propose
    | Persisted
    | ReadRequest
    | AnnounceCommit
    | PeerConnected
    | PeerAlive
    | PeerBusy
    | Resumed
    | PeerLost
    | Applied
    | Compact
    | SnapshotChunk
    | SnapshotUnavailable
    | SnapshotStored
    | TransferLeadership
)
"""The input of `Core.step`."""

Body = (
    RequestVote
    | VoteReply
    | AppendEntries
    | AppendReply
    | InstallSnapshot
    | SnapshotReply
    | TimeoutNow
)
"""The body of a `Message`."""


def voters(ids: Iterable[int]) -> Configuration:
    """Returns the configuration in which all of `ids` vote."""
    return Configuration(tuple(ConfigurationMember(id) for id in sorted(ids)))


def new_core(
    id: int,
    *,
    members: Iterable[int],
    seed: int = 0,
    now_us: int = 0,
    config: Config | None = None,
    hard_state: HardState | None = None,
    entries: Sequence[Entry] = (),
) -> Core:
    """Creates server `id` of a cluster whose voters are `members`.

    Args:
        seed: Seed for election timeouts.
        now_us: Start time.
        config: Settings. Defaults to `Config(id)`.
        hard_state: The recovered term, vote and commit index.
        entries: The recovered log, starting at index 1 and not yet applied.

    Raises:
        ValueError: The arguments are inconsistent.
    """
    restored = Restored(voters(members), hard_state or HardState(), entries=tuple(entries))
    return Core(config or Config(id), restored, seed, now_us)


@dataclass(frozen=True, slots=True)
class Step:
    """A trace event in `Bench.trace_log`, with its time and server."""

    now_us: int
    server: int
    trace: Trace

    def __str__(self) -> str:
        line = f"{self.now_us / 1000:9.3f} ms  server {self.server}  term {self.trace.term}  "
        line += self.trace.kind.name.lower().replace("_", " ")
        if self.trace.peer:
            line += f" {self.trace.peer}"
        return line + (f" ({self.trace.detail})" if self.trace.detail else "")


class Bench:
    """A test bench on which the caller controls time, message delivery and disk syncs.

    Committed entries are applied immediately. By default, leaders announce commits without delay.

    >>> bench = Bench()
    >>> bench.elect(2)
    >>> bench.leader()
    2

    Args:
        members: IDs of the voters.
        seed: Seed for election timeouts.
        configs: Settings by server ID.

    Attributes:
        now_us: The current time on all servers.
        cores: The servers by ID.
        network: Messages in flight, oldest first.
        disks: Each server's unsynced batches, oldest first.
        applied: Each server's applied entries.
        trace_log: The trace of all servers.
    """

    def __init__(
        self,
        members: Iterable[int] = (1, 2, 3),
        *,
        seed: int = 0,
        configs: Mapping[int, Config] = MappingProxyType({}),
    ) -> None:
        ids = sorted(members)
        self.now_us = 0
        self.cores = {
            id: new_core(
                id,
                members=ids,
                seed=seed + id,
                config=configs.get(id, Config(id, commit_notice_delay_us=0)),
            )
            for id in ids
        }
        self.network: list[Message] = []
        self.disks: dict[int, list[PersistBatch]] = {id: [] for id in ids}
        self.applied: dict[int, list[Entry]] = {id: [] for id in ids}
        self.trace_log: list[Step] = []

    def step(self, server: int, event: CoreEvent) -> Effects:
        """Passes an event to a server and queues the resulting messages and writes."""
        effects = self.cores[server].step(self.now_us, event)
        self.trace_log += [Step(self.now_us, server, trace) for trace in effects.trace]
        self.network += effects.messages_now
        if effects.persist is not None:
            self.disks[server].append(effects.persist)
        if effects.committed:
            self.applied[server] += effects.committed
            self.step(server, Applied(effects.committed[-1].index))
        return effects

    def tick(self, server: int) -> Effects:
        """Advances time to the server's next deadline and ticks only that server."""
        self.now_us = max(self.now_us, self.cores[server].next_deadline_us)
        return self.step(server, Tick())

    def sync(self, server: int) -> None:
        """Completes the server's pending writes and sends the messages that depend on them."""
        while self.disks[server]:
            batch = self.disks[server].pop(0)
            self.network += batch.messages
            self.step(server, Persisted(batch.sequence))

    def deliver(self, message: Message) -> Effects:
        """Delivers a message. Raises `ValueError` if it is not in `network`."""
        self.network.remove(message)
        return self.step(message.to, Receive(message))

    def drop(self, predicate: Callable[[Message], bool]) -> int:
        """Drops the messages for which `predicate` is true and returns their number."""
        kept = [message for message in self.network if not predicate(message)]
        dropped = len(self.network) - len(kept)
        self.network = kept
        return dropped

    def run_until_idle(self, *, steps: int = 10_000) -> None:
        """Syncs and delivers until idle. Raises `RuntimeError` after `steps` deliveries."""
        for _ in range(steps):
            for server in self.cores:
                self.sync(server)
            if not self.network:
                return
            self.deliver(self.network[0])
        raise RuntimeError(f"messages are still in flight after {steps} steps")

    def elect(self, server: int) -> None:
        """Reports the current leader as lost and lets `server` time out first.

        Raises:
            RuntimeError: The server lost the election, for example because its log is behind.
        """
        leader = self.leader()
        for other in self.cores:
            if leader not in (0, other):
                self.step(other, PeerLost(leader))
        self.tick(server)
        self.run_until_idle()
        if self.leader() != server:
            raise RuntimeError(f"server {server} was not elected")

    def leader(self) -> int:
        """Returns the leader with the highest term, or 0 if there is none."""
        leaders = [s for s in map(Core.status, self.cores.values()) if s.role is Role.LEADER]
        return max(leaders, key=lambda status: status.term).self_id if leaders else 0

    def propose(self, server: int, *payloads: bytes) -> Proposed:
        """Proposes commands to a server. A server that is not the leader rejects them."""
        effects = self.step(server, Propose(tuple(ProposeItem(payload) for payload in payloads)))
        if effects.proposed is None:
            raise RuntimeError("the core returned no result for the proposal")
        return effects.proposed


__all__ = [
    "AnnounceCommit",
    "AppendEntries",
    "AppendReply",
    "Applied",
    "Bench",
    "Body",
    "Compact",
    "Config",
    "Configuration",
    "ConfigurationMember",
    "Core",
    "CoreEvent",
    "CoreStatus",
    "Effects",
    "Entry",
    "EntryId",
    "EntryKind",
    "HardState",
    "InstallSnapshot",
    "MemberRole",
    "Message",
    "PeerAlive",
    "PeerBusy",
    "PeerConnected",
    "PeerLost",
    "PeerStatus",
    "PersistBatch",
    "Persisted",
    "Propose",
    "ProposeItem",
    "Proposed",
    "ReadOutcome",
    "ReadRequest",
    "Receive",
    "RequestVote",
    "Restored",
    "Resumed",
    "Role",
    "SnapshotChunk",
    "SnapshotRead",
    "SnapshotReply",
    "SnapshotStore",
    "SnapshotStored",
    "SnapshotUnavailable",
    "Step",
    "Tick",
    "TimeoutNow",
    "Trace",
    "TraceKind",
    "TransferLeadership",
    "VoteReply",
    "new_core",
    "voters",
]
