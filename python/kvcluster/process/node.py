"""Starting and signaling a single `kvstore` process."""

from __future__ import annotations

import os
import signal
import subprocess
import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from kvcluster.client.directory import Address
from kvcluster.errors import NodeFailed
from kvcluster.process.timeline import parse_line

# The report of a crash has a reason and a stack trace.
_FAILURE_LINES = 30


@dataclass(frozen=True, slots=True)
class NodeSpec:
    """The command line and files of a node. See `plan_node`."""

    id: int
    port: int
    program: Path
    flags: Mapping[str, str | int]
    data_dir: Path
    log: Path
    host: str = "127.0.0.1"
    prefix: tuple[str, ...] = ()

    @property
    def address(self) -> tuple[str, int]:
        return (self.host, self.port)

    @property
    def command(self) -> list[str]:
        return [*self.prefix, str(self.program), *flag_arguments(self.flags)]


def flag_arguments(flags: Mapping[str, str | int]) -> list[str]:
    """Returns the arguments of `kvstore` for flags without leading dashes."""
    arguments = []
    for name, value in flags.items():
        if isinstance(value, bool):  # A Boolean flag accepts a value only in this form.
            arguments.append(f"--{name}={str(value).lower()}")
        else:
            arguments += [f"--{name}", str(value)]
    return arguments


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
        flags: Extra flags without leading dashes.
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
    return NodeSpec(
        id=node,
        port=port,
        program=program,
        flags={**args, **flags},
        data_dir=data_dir,
        log=directory / f"node-{node}.log",
        host=host,
        prefix=tuple(prefix),
    )


def require_owner(owner_pid: int) -> None:
    """Raises `RuntimeError` in a forked child, which cannot wait for its parent's processes."""
    if os.getpid() != owner_pid:
        raise RuntimeError(
            f"a forked child cannot control or watch the nodes of process {owner_pid}: "
            "make this call in that process, and give the child only the URL or the addresses"
        )


class NodeProcess:
    """Starts a node and appends its output to `spec.log`.

    The node runs in its own session, so that Ctrl-C and Jupyter's stop button do not reach it.
    """

    def __init__(self, spec: NodeSpec, *, environment: Mapping[str, str] | None = None) -> None:
        self.spec = spec
        self.paused = False
        self.expected_codes = {0}
        self._owner_pid = os.getpid()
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
                start_new_session=True,
                env={**inherited, **(environment or {})},
            )

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def running(self) -> bool:
        return self.exit_code is None

    @property
    def exit_code(self) -> int | None:
        """The exit code: None while the process runs, or -N if signal N killed it."""
        require_owner(self._owner_pid)
        return self._process.poll()

    @property
    def failure(self) -> str | None:
        """Describes an exit whose code is not in `expected_codes`, with the end of the log."""
        code = self._process.poll()  # 0 in a forked child.
        if code is None or code in self.expected_codes:
            return None
        cause = f" ({signal.strsignal(-code)})" if code < 0 else ""
        return (
            f"node {self.spec.id} failed with exit code {code}{cause}. The end of its log:\n"
            + "\n".join(f"  {line}" for line in self.last_messages(_FAILURE_LINES))
        )

    def expect_exit(self, code: int) -> None:
        """Makes this exit code no `failure`, unless the process has exited already."""
        if self.running:
            self.expected_codes.add(code)

    def send_signal(self, number: signal.Signals) -> None:
        self._process.send_signal(number)

    def wait(self) -> int:
        """Waits for the process to exit and returns its exit code."""
        return self._process.wait()

    def send_kill(self) -> None:
        """Sends SIGKILL, which makes the exit expected."""
        self.expect_exit(-signal.SIGKILL)
        self._process.kill()

    def kill(self) -> None:
        """Sends SIGKILL and waits for the process to exit."""
        self.send_kill()
        self.wait()

    def terminate(self, timeout: float) -> int:
        """Sends SIGTERM, waits for the process to exit and returns its exit code.

        Raises:
            NodeFailed: The process did not exit within `timeout` seconds and was killed.
        """
        self.resume()
        self.expect_exit(-signal.SIGTERM)  # The node may not have installed its handler yet.
        self._process.terminate()
        # The timeout of `Popen.wait` would not expire while a test freezes Python's clock.
        waiter = threading.Thread(target=self.wait, daemon=True)
        waiter.start()
        waiter.join(timeout)
        if waiter.is_alive():
            self.kill()
            raise NodeFailed(
                f"node {self.spec.id} did not exit within {timeout} s of SIGTERM and was killed"
            )
        return self.wait()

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

    def last_messages(self, count: int) -> list[str]:
        """Returns the last lines of the log as plain text, or none if it was removed."""
        if not self.spec.log.exists():
            return []
        lines = self.spec.log.read_text(errors="replace").splitlines()[-count:]
        # Startup errors and stack traces are not JSON.
        return [event.message if (event := parse_line(line)) else line for line in lines]

    def last_message(self) -> str:
        """Returns the message of the last log line."""
        return "".join(self.last_messages(1)).removeprefix("kvstore: ")
