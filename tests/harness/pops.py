"""Keeps pops pending on real nodes."""

import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from kvcluster import LocalCluster
from tests.harness.resp import pack

_RECEIVE_BUFFER_BYTES = 4096
# Twice Linux's default limit for a send buffer, so that the node cannot write the next reply.
FILLER = bytes(8 << 20)


def wait_for_pending_pops(cluster: LocalCluster, node: int, count: int) -> None:
    what = f"{count} pending pops on node {node}"
    cluster.wait_for(lambda: int(cluster.info(node)["pending_pops"]) == count, what=what)


@contextmanager
def stalled_worker(cluster: LocalCluster, node: int, *commands: str) -> Iterator[socket.socket]:
    """Sends commands whose replies wait behind an unread echo of `FILLER`."""
    with socket.socket() as worker:
        worker.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER_BYTES)
        worker.settimeout(30)
        worker.connect(("127.0.0.1", cluster.port(node)))
        worker.sendall(pack([("ECHO", FILLER), *map(str.split, commands)]))
        yield worker


@contextmanager
def held_pops(cluster: LocalCluster, node: int, *pops: str) -> Iterator[socket.socket]:
    """Runs each blocking pop on a stalled worker, and yields the last worker.

    These pops are the only pending ones, until their workers read or close.
    """
    wait_for_pending_pops(cluster, node, 0)
    with ExitStack() as stack:
        for count, pop in enumerate(pops, 1):
            worker = stack.enter_context(stalled_worker(cluster, node, pop))
            wait_for_pending_pops(cluster, node, count)
        yield worker
