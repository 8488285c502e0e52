"""Evicts a node's data from the page cache."""

import os

from kvcluster import LocalCluster

# A fast scrub would load the keys, and so would the startup check of a node without a scrub.
SLOW_SCRUB = {"scrub-reads-per-second": 1}


def restart_with_cold_data(cluster: LocalCluster, node: int) -> None:
    with cluster.node_client(node) as client:
        client.save()
    assert cluster.stop(node) == 0  # The kernel does not drop pages that are mapped.
    [data] = cluster.data_dir(node).glob("checkpoint-*/data.mdb")
    with data.open("rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    cluster.restart(node)
    cluster.wait_for_convergence()
