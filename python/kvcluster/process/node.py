"""Starting and signaling a single `kvstore` process."""

from __future__ import annotations

import json
import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from kvcluster.client.directory import Address
from kvcluster.errors import NodeFailed
from kvcluster.process.sockets import has_socket, socket_inode


@dataclass(frozen=True, slots=True)
class NodeSpec:
    """The command line and files of a node. See `plan_node`."""

    id: int
    port: int
    program: Path
    arguments: tuple[str, ...]
    data_dir: Path
    log: Path
    host: str = "127.0.0.1"
    prefix: tuple[str, ...] = ()

    @property
    def address(self) -> tuple[str, int]:
        return (self.host, self.port)

    def with_options(self, options: Mapping[str, str | int]) -> NodeSpec:
        """Returns a copy with these flags added or overridden. Each flag must take a value."""
        args = list(self.arguments)
        for name, value in options.items():
            if (flag := f"--{name}") in args:
                index = args.index(flag)
                del args[index : index + 2]
            args += [flag, str(value)]
        return replace(self, arguments=tuple(args))

    @property
    def command(self) -> list[str]:
        return [*self.prefix, str(self.program), *self.arguments]


def plan_node(
    node: int,
    *,
    program: Path,
    directory: Path,
    port: int,
    peers: Mapping[int, Address],
    host: str = "127.0.0.1",
    prefix: Sequence[str] = (),
    flags: Mapping[str, str | int],
) -> NodeSpec:
    """Returns the specification of a node that keeps its data and log in `directory`.

    Args:
        peers: Peer addresses of the other nodes, by ID.
        host: Address to listen on and advertise.
        prefix: Wrapper command that execs the node, such as `ip netns exec NAME`.
        flags: Extra flags without leading dashes. True marks a flag that takes no value.
    """
    data_dir = directory / f"node-{node}"
    args: dict[str, str | int] = {"id": node, "port": port, "data-dir": str(data_dir)}
    if host != "127.0.0.1":
        args["host"] = host
    if peers:
        args["peers"] = ",".join(
            f"{peer}@{peer_host}:{peer_port}"
            for peer, (peer_host, peer_port) in sorted(peers.items())
        )
    args |= flags
    return NodeSpec(
        id=node,
        port=port,
        program=program,
        arguments=tuple(
            arg
            for name, value in args.items()
            for arg in ((f"--{name}",) if value is True else (f"--{name}", str(value)))
        ),
        data_dir=data_dir,
        log=directory / f"node-{node}.log",
        host=host,
        prefix=tuple(prefix),
    )


class NodeProcess:
    """Starts a node, in its own session if `detached`, and appends its output to `spec.log`."""

    def __init__(
        self,
        spec: NodeSpec,
        *,
        detached: bool = False,
        environment: Mapping[str, str] | None = None,
    ) -> None:
        self.spec = spec
        self.paused = False
        # KVSTORE_* variables configure one particular server, such as that of the container image.
        inherited = {
            name: value for name, value in os.environ.items() if not name.startswith("KVSTORE_")
        }
        with spec.log.open("ab") as log:
            self._process = subprocess.Popen(
                spec.command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                start_new_session=detached,
                env={**inherited, **(environment or {})},
            )

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def running(self) -> bool:
        return self._process.poll() is None

    @property
    def exit_code(self) -> int | None:
        """The exit code: None while the process runs, or -N if signal N killed it."""
        return self._process.poll()

    def send_signal(self, number: signal.Signals) -> None:
        self._process.send_signal(number)

    def wait(self) -> int:
        """Waits for the process to exit and returns its exit code."""
        return self._process.wait()

    def kill(self) -> None:
        """Sends SIGKILL and waits for the process to exit."""
        self._process.kill()
        self._process.wait()

    def terminate(self, timeout: float) -> int:
        """Sends SIGTERM, waits for the process to exit and returns its exit code.

        Raises:
            NodeFailed: The process did not exit within `timeout` seconds and was killed.
        """
        self.resume()
        self._process.terminate()
        try:
            return self._process.wait(timeout)
        except subprocess.TimeoutExpired:
            self.kill()
            raise NodeFailed(
                f"node {self.spec.id} did not exit within {timeout} s of SIGTERM and was killed"
            ) from None

    def pause(self) -> None:
        """Sends SIGSTOP and waits until the process has stopped."""
        if not self.running:
            return
        self.send_signal(signal.SIGSTOP)
        # Signal delivery is asynchronous. WNOWAIT leaves an exit status for Popen to collect.
        os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        self.paused = True

    def resume(self) -> None:
        if self.paused:
            self.send_signal(signal.SIGCONT)
            self.paused = False

    def log_tail(self, lines: int = 3) -> str:
        """Returns the last lines of the log, or an empty string if it was removed."""
        if not self.spec.log.exists():
            return ""
        return "\n".join(self.spec.log.read_text(errors="replace").splitlines()[-lines:])

    def last_message(self) -> str:
        """Returns the message of the last log line."""
        line = self.log_tail(1)
        try:
            return str(json.loads(line)["message"])
        except (ValueError, TypeError, KeyError):  # Startup errors are plain text.
            return line.removeprefix("kvstore: ")


def connected_node(
    processes: Mapping[int, NodeProcess], local: Address, remote: Address
) -> int | None:
    """Returns the ID of the node that owns the IPv4 socket with these addresses, if any."""
    inode = socket_inode(local, remote)
    owners = (node for node, each in processes.items() if has_socket(each.pid, inode))
    return next(owners, None) if inode else None
