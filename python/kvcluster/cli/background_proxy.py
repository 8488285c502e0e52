"""The proxy of `kvcluster up`, which gives applications one address for the nodes."""

import json
import signal
import socket
import subprocess
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from kvcluster.admin.safe_path import check_private, private_directory
from kvcluster.admin.storage import replacing
from kvcluster.cli.background_process import (
    BackgroundProcess,
    reserve_port,
    signals_deferred,
    start_time,
    stop,
)
from kvcluster.cli.background_state import BackgroundNode
from kvcluster.cli.polling import poll
from kvcluster.errors import KvError, NodeFailed, Timeout
from kvcluster.native.binaries import find_binary

_STATE_FILE = "proxy.json"
_SAVED_FIELDS = ("port", "pid", "started")
# Added to the first node's port. Port 6379 stays free for Redis, `kvcluster proxy` or a node.
_PORT_OFFSET = 200


@dataclass(frozen=True)
class BackgroundProxy(BackgroundProcess):
    """The proxy of a background cluster. Its port is 0 until its first start."""

    PROGRAM = "kv_proxy"
    directory: Path
    port: int = 0

    @property
    def url(self) -> str:
        return f"redis://127.0.0.1:{self.port}"

    @property
    def log(self) -> Path:
        return self.directory / "proxy.log"


def read_proxy(directory: Path) -> BackgroundProxy:
    """Returns the recorded proxy. Raises the errors of `read_state`."""
    try:
        directory = private_directory(directory)
        check_private(directory / _STATE_FILE)
        state = json.loads((directory / _STATE_FILE).read_text())
        return BackgroundProxy(directory, **{name: int(state[name]) for name in _SAVED_FIELDS})
    except FileNotFoundError:
        return BackgroundProxy(directory)
    except (ValueError, TypeError, KeyError, OverflowError) as error:
        raise KvError(
            f"{directory / _STATE_FILE} is corrupt ({error}). Stop its proxy manually, and delete "
            "the file"
        ) from error


def ensure_running(proxy: BackgroundProxy, nodes: Sequence[BackgroundNode], timeout: float) -> None:
    """Starts the proxy, unless it runs with the present ports of the nodes.

    Raises:
        NodeFailed: The proxy has exited.
        Timeout: The proxy does not listen after `timeout` seconds.
    """
    if proxy.running and proxy.arguments() == _arguments(proxy.port, nodes):
        return
    stop([proxy])
    with ExitStack() as reservation:
        port = reserve_port(reservation, usual=nodes[0].port + _PORT_OFFSET, previous=proxy.port)
        process = _launch(proxy, port, nodes)
        for _ in poll(timeout):
            if process.poll() is not None:
                raise NodeFailed(f"the proxy did not start. See {proxy.log}")
            with suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout):
                return
    raise Timeout(f"the proxy did not listen within {timeout:g} s. See {proxy.log}")


def _arguments(port: int, nodes: Sequence[BackgroundNode]) -> list[str]:
    return [
        *("--listen", str(port)),
        *("--nodes", ",".join(node.address for node in nodes)),
        *("--http-port", ",".join(str(node.http_port) for node in nodes)),
    ]


def _launch(
    proxy: BackgroundProxy, port: int, nodes: Sequence[BackgroundNode]
) -> "subprocess.Popen[bytes]":
    """Starts the process in its own session, and records it in the state file."""
    proxy.log.touch(mode=0o600)
    with signals_deferred(), proxy.log.open("ab") as log:
        process = subprocess.Popen(
            [find_binary(proxy.PROGRAM), *_arguments(port, nodes)],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
            # The proxy would never receive a blocked signal. This call takes no lock.
            preexec_fn=partial(signal.pthread_sigmask, signal.SIG_SETMASK, ()),
        )
        state = {"port": port, "pid": process.pid, "started": start_time(process.pid) or 0}
        try:
            with replacing(proxy.directory / _STATE_FILE) as file:
                file.write(json.dumps(state, indent=2).encode() + b"\n")
        except BaseException:
            process.kill()  # `down` could not find it.
            raise
    return process
