"""Membership changes delay writes only briefly. Run by ./dev bench --bounds."""

import itertools

from kvcluster import LocalCluster
from kvcluster.native.history import Operation, Outcome
from kvcluster.testing.chaos.verdict import is_write
from tests.py.support.reconfiguration import reconfigure_under_load


def longest_write_stall(calls: list[Operation]) -> float:
    """Returns the longest gap between acknowledged writes, in seconds."""
    ack_times = sorted(
        call.returned
        for call in calls
        if call.outcome is Outcome.OK and call.returned is not None and is_write(call.actions)
    )
    return max(later - earlier for earlier, later in itertools.pairwise(ack_times)) / 1e9


def test_membership_changes_with_leader_kills_stall_writes_for_under_5_s() -> None:
    with LocalCluster(nodes=3, faults=False) as cluster:
        workload = reconfigure_under_load(cluster, replaced=3, added=2)
    assert longest_write_stall(list(workload.history)) < 5.0
