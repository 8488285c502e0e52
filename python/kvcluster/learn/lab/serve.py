"""Runs the lab's cluster and web server."""

import contextlib
import os
import secrets
import socket
from collections.abc import Callable

import uvicorn

from kvcluster.learn.lab.app import create_app
from kvcluster.learn.lab.controller import Controller
from kvcluster.testing.local_cluster import LocalCluster

HOST = "127.0.0.1"


def serve(*, nodes: int, port: int, on_ready: Callable[[str], None]) -> None:
    """Serves the lab until SIGINT, then stops the cluster and deletes its data.

    Args:
        nodes: The cluster size.
        port: A loopback port, or 0 for any free one.
        on_ready: Receives the page's URL once the cluster has a leader.

    Raises:
        OSError: The port is unavailable.
        KvError: The cluster did not start.
    """
    try:
        listener = socket.create_server((HOST, port))
    except OSError as error:
        reason = os.strerror(error.errno or 0)
        raise OSError(f"cannot listen on {HOST}:{port}: {reason}. Use another --port") from None
    port, token = listener.getsockname()[1], secrets.token_urlsafe(16)
    with (
        listener,
        contextlib.suppress(KeyboardInterrupt),
        LocalCluster(nodes) as cluster,
    ):
        config = uvicorn.Config(
            create_app(Controller(cluster), token, port),
            log_level="critical",
            lifespan="on",
            timeout_graceful_shutdown=0,  # The data is deleted, so no request is worth a wait.
            server_header=False,
        )
        on_ready(f"http://{HOST}:{port}/{token}/")
        uvicorn.Server(config).run(sockets=[listener])
