"""Queries all members of a cluster directly, which also works without a leader."""

from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from kvcluster.cli.node_connection import NodeConnection
from kvcluster.cli.polling import poll
from kvcluster.client.directory import is_unix_socket, parse_address
from kvcluster.client.replies import NodeStatus, mapping, node_status, text
from kvcluster.errors import (
    AuthenticationError,
    CommandError,
    ConnectionLost,
    KvError,
    NotLeader,
    Timeout,
    Unavailable,
)

_MAX_THREADS = 32
_TRANSFER_RETRY_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class NodeReport:
    """The status of a node, or the reason why it has none."""

    address: str
    id: int | None = None
    status: NodeStatus | None = None
    error: KvError | None = None
    is_learner: bool = False

    @property
    def role(self) -> str:
        if isinstance(self.error, AuthenticationError):
            return "no login"
        if self.status is None:
            return "unreachable" if self.error else "down"
        if self.status.phase != "serving":
            return self.status.phase
        return "learner" if self.is_learner else self.status.role

    @property
    def problem(self) -> str | None:
        if self.status and self.status.ready:
            return None
        reason = self.status.message if self.status else str(self.error or "not running")
        return f"node {self.id}: {reason}" if self.id else reason


@dataclass(frozen=True, slots=True)
class Survey:
    nodes: Sequence[NodeReport]
    leader: NodeReport | None = None

    @property
    def problems(self) -> list[str]:
        return [node.problem for node in self.nodes if node.problem]


@dataclass(frozen=True, slots=True)
class Surveyor:
    """Discovers the members from any of their addresses, or from that of a load balancer.

    Attributes:
        options: The options of `NodeConnection`.
        stopped: Nodes that are known to be stopped. Another process may have taken their ports.
    """

    addresses: Sequence[str]
    options: Mapping[str, Any] = field(default_factory=dict, repr=False)
    stopped: Sequence[NodeReport] = ()

    def survey(self) -> Survey:
        """Raises CommandError if no node reports its status, and one refuses to for good."""
        seeds = [*self._probe_all(self.addresses), *self.stopped]
        view = _newest(seeds)
        if view is None:
            for error in (seed.error for seed in seeds):
                # A node without a leader may accept the login later.
                if isinstance(error, CommandError) and error.reply and error.reply.is_final:
                    raise error
            return Survey(seeds)
        if len({_cluster_id(seed.status) for seed in seeds} - {""}) > 1:
            raise ValueError(f"{', '.join(self.addresses)} do not all belong to the same cluster")
        nodes = self._members(view, seeds) or seeds
        view = _newest(nodes) or view
        leader = next((node for node in nodes if node.id == view.leader), None)
        return Survey(nodes, leader if leader and _is_leading(leader, view) else None)

    def wait_for_leader(self, timeout: float) -> NodeReport:
        for _ in poll(timeout, interval=0.1):
            survey = self.survey()
            if survey.leader:
                return survey.leader
        raise Unavailable("\n".join([f"found no leader within {timeout:g} s", *survey.problems]))

    def transfer(self, target: int | None, timeout: float) -> NodeReport:
        """Makes `target`, or else any other voter, the leader. Returns the new leader."""
        old = self.wait_for_leader(timeout)
        if old.id == target:
            return old
        self._check_transfer(old, target)
        leader = old
        for _ in poll(timeout):
            # The next round handles a change of leader.
            with (
                suppress(NotLeader, Unavailable, ConnectionLost),
                self._connect(leader.address) as connection,
            ):
                connection.call("KV.TRANSFER", *([str(target)] if target else []))
            for _ in poll(_TRANSFER_RETRY_SECONDS):
                leader = self.survey().leader or leader
                if leader.id != old.id and target in (None, leader.id):
                    return leader
        raise Timeout(f"the transfer did not complete within {timeout:g} s. Run kvcluster status")

    def _check_transfer(self, leader: NodeReport, target: int | None) -> None:
        """Avoids attempts that cannot succeed, because each attempt delays writes."""
        if leader.status is None:
            raise Unavailable(f"the leader must be reachable from here. {leader.problem}")
        if target is None:
            return
        members = _member_fields(leader.status)
        if target not in members:
            ids = ", ".join(map(str, members))
            raise ValueError(f"node {target} is not a member. The members are {ids}")
        if not members[target]["connected"]:
            raise Unavailable(f"node {target} is not connected to the leader. Run kvcluster status")
        if not members[target].get("recently_active"):
            report = self._probe(text(members[target]["client_address"]))
            if report.error:
                raise Unavailable(f"node {target} does not respond: {report.error}")

    def _members(self, view: NodeStatus, seeds: Sequence[NodeReport]) -> list[NodeReport]:
        members = _member_fields(view)
        # A node that has never been connected has not announced its client address.
        addresses = {
            node: text(member["client_address"] or member["peer_address"])
            for node, member in members.items()
        }
        for seed in seeds:  # The port of this node may require a certificate.
            if seed.id and seed.id in addresses and is_unix_socket(parse_address(seed.address)):
                addresses[seed.id] = seed.address
        by_id = {seed.id: seed for seed in seeds}
        by_address = {seed.address: seed for seed in seeds}
        missing = set(addresses.values()) - by_address.keys() - {""}
        by_address |= {report.address: report for report in self._probe_all(missing)}
        reports = []
        for node, address in addresses.items():
            report = by_address.get(address) or NodeReport(address)
            is_foreign = _cluster_id(report.status) not in ("", _cluster_id(view))
            if report.status and (report.id != node or (is_foreign and _cluster_id(view))):
                report = NodeReport(address, error=KvError(f"another node listens at {address}"))
            if report.status is None:  # The node may be reachable only through a tunnel.
                report = by_id.get(node, report)
            is_learner = text(members[node]["role"]) == "learner"
            reports.append(replace(report, id=node, is_learner=is_learner))
        joining = [seed for seed in seeds if seed.status and seed.id not in members]
        return reports + joining if reports else []

    def _probe_all(self, addresses: Iterable[str]) -> list[NodeReport]:
        with ThreadPoolExecutor(_MAX_THREADS) as pool:
            return list(pool.map(self._probe, addresses))

    def _probe(self, address: str) -> NodeReport:
        try:
            with self._connect(address) as connection:
                status = node_status(connection.call("KV.STATUS"))
        except KvError as error:
            return NodeReport(address, error=error)
        return NodeReport(address, status.id, status)

    def _connect(self, address: str) -> NodeConnection:
        return NodeConnection(parse_address(address), **self.options)


def _newest(nodes: Iterable[NodeReport]) -> NodeStatus | None:
    return max(
        (node.status for node in nodes if node.status),
        key=lambda status: (status.term, status.is_leader, status.commit_index),
        default=None,
    )


def _cluster_id(status: NodeStatus | None) -> str:
    return text(status.fields["cluster_id"]) if status else ""


def _member_fields(status: NodeStatus) -> dict[int, dict[str, Any]]:
    return {member["id"]: member for member in map(mapping, status.fields["members"])}


def _is_leading(leader: NodeReport, view: NodeStatus) -> bool:
    """Relies on a follower's view only if the leader cannot be reached from here."""
    if leader.status:
        return leader.status.is_leader
    return view.ready and bool(_member_fields(view).get(view.leader, {}).get("connected"))
