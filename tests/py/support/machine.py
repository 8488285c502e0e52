"""Runs `kvcluster redis-server` with private ports and mounts."""

import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import TypeVar

from kvcluster.testing.waiting import wait_until
from tests.py.support.processes import HANG_SECONDS, kvcluster
from tests.py.support.user_namespaces import require_user_namespaces

T = TypeVar("T")
COMMAND = [sys.executable, "-m", "kvcluster", "redis-server"]
REMOTE = "192.0.2.1"  # An address of the namespace that is not a loopback address.
IS_ROOT = os.geteuid() == 0


class Machine:
    """A network namespace, a mount namespace and a directory."""

    def __init__(self, directory: Path, cleanup: ExitStack) -> None:
        require_user_namespaces()
        self.directory, self._cleanup = directory, cleanup
        # As in a container, the node and the health check have their own temporary files.
        self.temporary = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        self.temporary.chmod(0o1777)
        script = f"ip link set lo up && ip address add {REMOTE}/24 dev lo && echo && exec cat"
        user = [] if IS_ROOT else ["--user", "--map-root-user"]
        argv = ["unshare", "--net", "--mount", *user, "sh", "-c", script]
        holder = subprocess.Popen(
            argv, cwd=directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        cleanup.enter_context(holder)
        assert holder.stdout is not None
        assert holder.stdout.readline(), "cannot create a network namespace"
        user = [] if IS_ROOT else ["--user", "--preserve-credentials"]
        self._enter = ["nsenter", f"--target={holder.pid}", "--net", "--mount", "--wd", *user]
        kinds = ["net", "mnt"] if IS_ROOT else ["user", "net", "mnt"]
        self._namespaces = [f"/proc/{holder.pid}/ns/{kind}" for kind in kinds]

    def spawn(self, command: list[str], stdin: str = "", **env: str) -> subprocess.Popen[bytes]:
        (self.directory / "stdin").write_text(stdin)
        with (self.directory / "log").open("a") as log, (self.directory / "stdin").open() as file:
            node = subprocess.Popen(
                [*self._enter, *command],
                env=os.environ | {"TMPDIR": str(self.temporary)} | env,
                stdin=file,
                stdout=log,
                stderr=log,
            )
        self._cleanup.enter_context(node)
        self._cleanup.callback(node.kill)
        return node

    def start(self, arguments: str = "", stdin: str = "", **env: str) -> subprocess.Popen[bytes]:
        started = self.log().count(" ready: ")
        node = self.spawn([*COMMAND, *shlex.split(arguments)], stdin, **env)
        self.wait_for(lambda: self.log().count(" ready: ") > started, "the start", node)
        return node

    def log(self) -> str:
        file = self.directory / "log"
        return file.read_text() if file.exists() else ""

    def wait_for(
        self,
        condition: Callable[[], T | None],
        what: str,
        process: subprocess.Popen[bytes] | None = None,
    ) -> T:
        logs = [self.directory / "log"]
        return wait_until(  # Most conditions start a program, so the interval is longer.
            condition, what, timeout=HANG_SECONDS, interval=0.02, process=process, logs=logs
        )

    def await_log(self, text: str) -> None:
        self.wait_for(lambda: text in self.log(), f"{text!r} in the log")

    def await_reply(self, command: str, reply: str) -> None:
        self.wait_for(lambda: self.cli(command) == reply, f"{reply!r} in reply to {command}")

    def run(self, *argv: str, stdin: str = "") -> str:
        return subprocess.run(
            [*self._enter, *argv],
            env=os.environ | {"TMPDIR": str(self.temporary)},
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        ).stdout.strip()

    def kvcluster(self, command: str) -> str:
        """Like `run` for the `kvcluster` command, but saves the time of its imports."""
        result = kvcluster(*shlex.split(command), cwd=self.directory, namespaces=self._namespaces)
        return (result.stdout + result.stderr).strip()

    def cli(self, command: str, stdin: str = "") -> str:
        return self.run("redis-cli", "--no-auth-warning", *shlex.split(command), stdin=stdin)

    def ports(self) -> set[str]:
        """Returns the TCP addresses on which a process listens."""
        return {line.split()[3] for line in self.run("ss", "-Hltn").splitlines()}

    def secret(self, name: str, mode: int) -> str:
        file = self.directory / name
        file.write_text(name * 8)
        file.chmod(mode)
        return str(file)


def stop(node: subprocess.Popen[bytes]) -> None:
    node.terminate()
    assert node.wait(HANG_SECONDS) == 0


def on_redis(machine: Machine, options: str, command: str) -> str | None:
    """Runs Redis for one command. Returns None if it refuses to start."""
    server = machine.spawn(["redis-server", *shlex.split(options)])
    machine.wait_for(lambda: server.poll() or machine.cli("dbsize").isdigit(), "Redis")
    if server.returncode:
        return None
    reply = machine.cli(command)
    stop(server)
    return reply


def on_node(machine: Machine, options: str, command: str, **variables: str) -> str:
    node = machine.start(options, **variables)
    reply = machine.cli(command)
    stop(node)
    return reply
