"""Changes the members of a cluster under load, and kills the leader during each change."""

from concurrent.futures import ThreadPoolExecutor

from kvcluster import LocalCluster, admin
from kvcluster.testing.chaos.clients import Workload


def reconfigure_under_load(cluster: LocalCluster, *, replaced: int, added: int) -> Workload:
    """Replaces members, adds members and shrinks to the original size. Returns the stopped load."""
    size = len(cluster.ids)
    workload = Workload(cluster.nodes, clients=6, seed=1, pipelines=0, pause_seconds=0.005)
    workload.start()
    try:
        for old in cluster.ids[:replaced]:
            _reconfigure_and_kill_leader(cluster, add=True, remove=old)
        for _ in range(added):
            _reconfigure_and_kill_leader(cluster, add=True)
        assert len(cluster.ids) == size + added
        for old in cluster.ids[:added]:
            _reconfigure_and_kill_leader(cluster, remove=old)
    finally:
        workload.stop()
    return workload


def _reconfigure_and_kill_leader(
    cluster: LocalCluster, *, add: bool = False, remove: int | None = None
) -> None:
    """Kills the leader during a membership change, and restarts it unless it was removed."""
    log_offsets = {node: cluster.log(node).stat().st_size for node in cluster.ids}

    def change_started() -> bool:
        return any(
            b"members_chang" in cluster.log(node).read_bytes()[offset:]
            for node, offset in log_offsets.items()
        )

    # Client is thread-safe, but LocalCluster is not.
    with cluster.client(timeout=30.0) as client, ThreadPoolExecutor(1) as executor:
        added = removal = None
        if add:
            added = cluster.start_joining(replaces=remove)
        elif remove is not None:
            removal = executor.submit(admin.remove_member, client, remove)
        cluster.wait_for(change_started, what="the membership change to start")
        leader = cluster.wait_for_leader()
        cluster.kill(leader)
    if removal is not None:
        removal.result()
    cluster.wait_for(
        lambda: cluster.membership_changed(joined=added, left=remove),
        what="the membership change to finish",
    )
    if remove is not None:
        cluster.wait_for_removal(remove)
    if leader in cluster.ids:
        cluster.restart(leader)
