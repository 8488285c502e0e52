"""Runs the code examples of the documentation in a temporary directory."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

from kvcluster.cli.background import BackgroundCluster
from kvcluster.native.binaries import find_binary
from tests.py.support.processes import kvcluster

FENCE = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
PROGRAMS = ("kv_client", "kvstore", "election_test")


def code_blocks(page: Path) -> list[tuple[str, str]]:
    """Returns the language and body of each fenced code block, in order."""
    return [(language, body) for language, body in FENCE.findall(page.read_text())]


def until(condition: str) -> str:
    """Returns a line of bash that waits for the condition."""
    return f"until {condition}; do sleep 0.05; done\n"


class Sandbox:
    """A directory that has the binaries and virtual environment that the README assumes."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        programs = folder / "programs"
        activate = folder / ".venv" / "bin" / "activate"
        programs.mkdir()
        activate.parent.mkdir(parents=True)
        activate.write_text(f'PATH="{programs}:$PATH"\n')
        command = programs / "kvcluster"
        command.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m kvcluster "$@"\n')
        command.chmod(0o700)
        for name in PROGRAMS:
            (programs / name).symlink_to(find_binary(name))
        (folder / "build").symlink_to(find_binary("kvstore").parent)

    def run(self, script: str) -> str:
        """Runs a bash script, asserts success and returns stdout. Kills the script on timeout."""
        with subprocess.Popen(
            ["bash", "-euo", "pipefail", "-c", script],
            cwd=self.folder,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        ) as shell:
            try:
                output, errors = shell.communicate()
            finally:
                if shell.poll() is None:
                    os.killpg(shell.pid, signal.SIGKILL)
        assert shell.returncode == 0, f"{script}\n{output}\n{errors}"
        return output

    def run_with_cluster(self, script: str) -> str:
        """Runs a script that starts a cluster on the default ports, then stops the cluster."""
        # Create the cluster on ephemeral ports first. It reuses them when the script restarts it.
        self._kvcluster("up", "--port", "0")
        cluster = BackgroundCluster(self.folder / "data" / "cluster")
        assert cluster.proxy is not None
        ports = {9201: cluster.proxy.port} | {9000 + node.id: node.port for node in cluster.nodes}
        self._kvcluster("down")
        script = re.sub(r"\b9(?:00[123]|201)\b", lambda port: str(ports[int(port[0])]), script)
        try:
            return self.run(script)
        finally:
            self._kvcluster("down")

    def _kvcluster(self, *args: str) -> None:
        result = kvcluster(*args, cwd=self.folder)
        assert result.returncode == 0, result.stderr

    def python(self, program: str) -> str:
        """Runs a Python program and returns its stdout."""
        (self.folder / "program.py").write_text(program)
        return self.run(f'"{sys.executable}" program.py')
