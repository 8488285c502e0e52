"""Injects planned faults into a running cluster."""

from __future__ import annotations

import contextlib
import signal
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from kvcluster.errors import KvError, NodeFailed
from kvcluster.testing.chaos.plan import FILE_CORRUPTION, NETWORK, Fault, Kind
from kvcluster.testing.disk_faults import EXIT_DISK_FULL, EXIT_STORAGE, Operation, When
from kvcluster.testing.link_faults import LinkQuality
from kvcluster.testing.local_cluster import LocalCluster

_SURVIVABLE = frozenset({Kind.PAUSE, Kind.SLOW_DISK, Kind.HUNG_DISK})
_MEMBERSHIP_POLL_SECONDS = 0.25
_MEMBERSHIP_TIMEOUT_SECONDS = 60.0
_MAX_HEALTHY_LAG_ENTRIES = 100
# File corruption is skipped if the cluster does not become healthy within this time.
_CORRUPTION_TIMEOUT_SECONDS = 30.0
# Limits the restarts and reports of a node that keeps crashing.
_RESTART_BACKOFF_SECONDS = 30.0
_EXIT_TIMEOUT_SECONDS = 2.0


@dataclass(slots=True)
class InjectedFault:
    """An injected fault. Times are from `time.monotonic`.

    Attributes:
        nodes: The affected nodes.
        breaks_quorum: The fault alone may prevent a quorum.
        may_exit: The affected nodes are allowed to exit.
        heal: Reverts the fault.
        is_done: Returns whether the cluster has completed a membership change.
    """

    fault: Fault
    nodes: tuple[int, ...]
    started_at: float
    breaks_quorum: bool = False
    may_exit: bool = False
    ended_at: float | None = None
    heal: Callable[[], None] = field(default=lambda: None, repr=False)
    is_done: Callable[[], bool] = field(default=lambda: True, repr=False)

    @property
    def heal_at(self) -> float:
        return self.started_at + self.fault.duration


class Injector:
    """Injects and heals faults, and records unexpected node exits. Not thread-safe."""

    def __init__(self, cluster: LocalCluster) -> None:
        self._cluster = cluster
        self._size = len(cluster.ids)
        self._leaving: int | None = None
        self._backoff_until: dict[int, float] = {}
        self._active: list[InjectedFault] = []
        self.injected: list[InjectedFault] = []
        self.skipped: list[Fault] = []
        self._deferred: list[tuple[Fault, float]] = []
        self.anomalies: list[str] = []

    def begin(self, fault: Fault, planned: float | None = None) -> None:
        """Injects the fault, or skips it if no target is free. File corruption is deferred."""
        injected = self._inject(fault)
        if injected is not None:
            self.injected.append(injected)
            self._active.append(injected)
        elif fault.kind in FILE_CORRUPTION:
            self._deferred.append((fault, planned or time.monotonic()))
        else:
            self.skipped.append(fault)

    def step(self) -> None:
        """Heals expired faults, retries deferred ones and restarts crashed nodes."""
        now = time.monotonic()
        for injected in [
            active for active in self._active if now >= active.heal_at and active.is_done()
        ]:
            self._heal(injected)
        if self._deferred and not self._active:
            fault, since = self._deferred.pop(0)
            if now - since < _CORRUPTION_TIMEOUT_SECONDS:
                self.begin(fault, since)
            else:
                self.skipped.append(fault)
        self._restart_crashed()

    def _restart_crashed(self) -> None:
        expected = {node for active in self._active for node in active.nodes if active.may_exit}
        now = time.monotonic()
        for node in set(self._cluster.ids) - {self._leaving}:
            if now < self._backoff_until.get(node, 0.0):
                continue
            if node not in self._cluster.running and node not in expected:
                self._backoff_until[node] = now + _RESTART_BACKOFF_SECONDS
                code = self._cluster.wait_for_exit(node)
                log_tail = self._cluster.log(node).read_text(errors="replace").splitlines()[-3:]
                self.anomalies.append(f"node {node} exited with code {code}: {log_tail}")
                self._cluster.restart(node)

    def record_exits(self) -> None:
        """Records the failures that the end of the cluster would otherwise raise."""
        try:
            self._cluster.assert_no_node_failed()
        except NodeFailed as error:
            self.anomalies.append(str(error))
        self._cluster.dismiss_failures()

    def heal_all(self) -> None:
        """Heals every fault, restarts stopped nodes and completes membership changes."""
        self._restart_crashed()
        changes = [active for active in self._active if active.fault.kind is Kind.MEMBERS]
        for injected in [active for active in self._active if active not in changes]:
            self._heal(injected)
        self._cluster.heal()
        for node in self._cluster.ids:
            if node not in self._cluster.running:
                self._cluster.restart(node)
        for change in changes:
            self._cluster.wait_for(
                change.is_done, what=str(change.fault), timeout=_MEMBERSHIP_TIMEOUT_SECONDS
            )
            self._heal(change)

    def _heal(self, injected: InjectedFault) -> None:
        injected.heal()
        injected.ended_at = time.monotonic()
        self._active.remove(injected)

    def _inject(self, fault: Fault) -> InjectedFault | None:
        if fault.kind in NETWORK:
            if any(active.fault.kind in NETWORK for active in self._active):
                return None
            return self._inject_network(fault)
        if fault.kind is Kind.TRANSFER:
            return self._transfer(fault)
        if fault.kind is Kind.KILL_ALL:
            return self._kill_all(fault)
        if fault.kind is Kind.MEMBERS:
            return self._change_members(fault)
        node = self._free_node(fault)
        if node is None:
            return None
        if fault.kind in FILE_CORRUPTION:
            return self._corrupt_file(fault, node)
        return self._inject_node(fault, node)

    def _free_node(self, fault: Fault) -> int | None:
        """Returns the planned target, or the next node without an active fault."""
        leader = self._cluster.leader()
        candidates = sorted(self._cluster.ids, key=lambda node: (node != leader, node))
        candidates = candidates[fault.target :] + candidates[: fault.target]
        busy = {node for active in self._active for node in active.nodes}
        return next((node for node in candidates if node not in busy), None)

    def _ordered(self, fault: Fault) -> tuple[int, ...]:
        """Returns the node IDs in the fault's order, followed by any additional nodes."""
        ids = sorted(self._cluster.ids)
        return tuple(ids[position - 1] for position in fault.order) + tuple(ids[len(fault.order) :])

    def _inject_network(self, fault: Fault) -> InjectedFault:
        cluster, severity, order = self._cluster, fault.severity, self._ordered(fault)
        breaks_quorum = False
        nodes: tuple[int, ...] = ()
        if fault.kind is Kind.PARTITION:
            split = 1 + int(severity * (len(order) - 1))
            cluster.partition(order[:split], order[split:])
            nodes = min(order[:split], order[split:], key=len)
            breaks_quorum = len(nodes) * 2 == len(order)
        elif fault.kind is Kind.CUT:
            cluster.cut(order[0], order[1])
            nodes = order[:1]
        elif fault.kind is Kind.RING:
            cluster.ring(order)
            breaks_quorum = True
        elif fault.kind is Kind.DELAY:
            cluster.delay(2 + 20 * severity, 40 * severity)
        else:
            quality = {
                Kind.DROP: LinkQuality(drop_ratio=0.002 + 0.03 * severity),
                Kind.CORRUPT: LinkQuality(corrupt_ratio=0.002 + 0.03 * severity),
                Kind.NARROW: LinkQuality(bytes_per_second=20_000 + 300_000 * severity),
            }[fault.kind]
            cluster.degrade(quality)
            breaks_quorum = True
        return InjectedFault(fault, nodes, time.monotonic(), breaks_quorum, heal=cluster.heal_links)

    def _inject_node(self, fault: Fault, node: int) -> InjectedFault:
        cluster, severity = self._cluster, fault.severity
        injected = InjectedFault(
            fault, (node,), time.monotonic(), may_exit=fault.kind not in _SURVIVABLE
        )
        injected.heal = lambda: cluster.heal_disk(node)
        match fault.kind:
            case Kind.KILL:
                cluster.kill(node)
                injected.heal = lambda: cluster.restart(node)
            case Kind.RESTART:
                try:
                    cluster.stop(node)
                    if (code := cluster.wait_for_exit(node)) != 0:
                        self.anomalies.append(f"node {node} exited with code {code} on SIGTERM")
                except NodeFailed as error:
                    self.anomalies.append(str(error))
                injected.heal = lambda: cluster.restart(node)
            case Kind.PAUSE:
                cluster.pause(node)
                injected.heal = lambda: cluster.resume(node)
            case Kind.SLOW_DISK:
                cluster.slow_disk(node, 2 + 100 * severity)
            case Kind.HUNG_DISK:
                cluster.hang_disk(node)
            case Kind.SHORT_WRITES:
                cluster.shorten_writes(node, every=1 + int(3 * severity))
                injected.heal = lambda: self._recover(node, EXIT_DISK_FULL)
            case Kind.FULL_DISK:
                cluster.fill_disk(node, free_bytes=int(100_000 * severity))
                injected.heal = lambda: self._recover(node, EXIT_DISK_FULL)
            case Kind.BROKEN_DISK:
                broken = Operation.SYNC if severity < 0.5 else Operation.WRITE
                cluster.break_disk(node, operations=broken)
                injected.heal = lambda: self._recover(node, EXIT_STORAGE)
            case _:
                when = list(When)[int(severity * 3)]
                cluster.crash_at(node, 1 + int(severity * 3000) % 40, when=when)
                injected.heal = lambda: self._recover(node, -signal.SIGKILL)
        return injected

    def _corrupt_file(self, fault: Fault, node: int) -> InjectedFault | None:
        """Flips a bit in a file of the node, provided that healthy peers can repair it."""
        cluster = self._cluster
        statuses = cluster.statuses(timeout=0).values()
        healthy = len(statuses) == len(cluster.ids) and all(
            status.phase == "serving" and status.leader != 0 for status in statuses
        )
        lag = max((status.commit_index for status in statuses), default=0) - min(
            (status.applied_index for status in statuses), default=0
        )
        if self._active or not healthy or lag > _MAX_HEALTHY_LAG_ENTRIES:
            return None
        cluster.kill(node)
        name = "wal/segment-*" if fault.kind is Kind.CORRUPT_WAL else "checkpoint-*/data.mdb"
        files = sorted(cluster.data_dir(node).glob(name))
        if files:
            # Multiplying by a prime derives an offset that is unrelated to the choice of file.
            flip_bit(files[int(fault.severity * len(files))], fault.severity * 7919 % 1)
        if fault.kind is not Kind.CORRUPT_WAL:
            # Forces the startup check. Undetected damage could overlap with that of another node.
            for marker in cluster.data_dir(node).glob("checkpoint-*/closed"):
                marker.unlink()
        cluster.restart(node)
        return InjectedFault(fault, (node,), time.monotonic()) if files else None

    def _recover(self, node: int, expected: int) -> None:
        """Heals the node's disk. If the node exited, checks its exit code and restarts it."""
        self._cluster.heal_disk(node)
        disk = self._cluster.disk(node)
        triggered = disk.killed if expected == -signal.SIGKILL else disk.failed
        if triggered or expected == EXIT_DISK_FULL:
            # The node may still be exiting, or may have survived a harmless failure.
            with contextlib.suppress(KvError):
                self._cluster.wait_for_exit(node, timeout=_EXIT_TIMEOUT_SECONDS)
        if node not in self._cluster.running:
            removed = [0] if node == self._leaving else []
            if (code := self._cluster.wait_for_exit(node)) not in [expected, *removed]:
                self.anomalies.append(f"node {node} exited with code {code}, not {expected}")
            self._cluster.restart(node)

    def _kill_all(self, fault: Fault) -> InjectedFault:
        continuing = NETWORK | {Kind.MEMBERS}
        for injected in [active for active in self._active if active.fault.kind not in continuing]:
            self._heal(injected)
        self._cluster.kill_all()
        injected = InjectedFault(
            fault, tuple(self._cluster.ids), time.monotonic(), breaks_quorum=True, may_exit=True
        )

        def heal() -> None:
            for node in self._cluster.ids:
                self._cluster.restart(node)

        injected.heal = heal
        return injected

    def _transfer(self, fault: Fault) -> InjectedFault | None:
        leader = self._cluster.leader()
        if leader is None:
            return None
        target = next(node for node in self._ordered(fault) if node != leader)
        with (
            contextlib.suppress(KvError),  # The leader may have just changed.
            self._cluster.client(timeout=1.0) as client,
        ):
            client.execute_command("KV.TRANSFER", target)
        return InjectedFault(fault, (), time.monotonic())

    def _change_members(self, fault: Fault) -> InjectedFault | None:
        """Adds or replaces a member, or removes one if the cluster has grown."""
        cluster = self._cluster
        if any(active.fault.kind is Kind.MEMBERS for active in self._active):
            return None
        grown = len(cluster.ids) > self._size
        leaving = self._free_node(fault) if grown or fault.severity < 0.5 else None
        joining = None if grown else cluster.start_joining(replaces=leaving)
        if leaving is None and joining is None:
            return None
        self._leaving = leaving
        last_poll = 0.0

        def is_done() -> bool:
            nonlocal last_poll
            if time.monotonic() - last_poll < _MEMBERSHIP_POLL_SECONDS:
                return False
            last_poll = time.monotonic()
            if cluster.membership_changed(joined=joining, left=leaving):
                affected = {node for active in self._active for node in active.nodes}
                return leaving not in affected and leaving not in cluster.running
            if joining is None and leaving is not None:
                with contextlib.suppress(KvError), cluster.client(timeout=1.0) as client:
                    # Repeat the request, because an earlier attempt may have found no leader.
                    client.execute_command("KV.MEMBER", "REMOVE", leaving)
            return False

        def heal() -> None:
            self._leaving = None
            if leaving is not None:
                cluster.wait_for_removal(leaving)

        return InjectedFault(fault, (), time.monotonic(), heal=heal, is_done=is_done)


def flip_bit(file: Path, position: float) -> int:
    """Flips a bit at `position` (0 to 1) of the file's written part. Returns the byte offset."""
    data = file.read_bytes().rstrip(b"\0")
    offset = int(position * len(data))
    with file.open("r+b") as stream:
        stream.seek(offset)
        stream.write(bytes([data[offset] ^ 0x10]) if data else b"\x10")
    return offset
