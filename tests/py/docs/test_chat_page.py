"""Runs the examples in docs/course/chat.md."""

import re
import signal
import subprocess
from contextlib import ExitStack
from pathlib import Path

from kvcluster import Client
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.waiting import wait_until
from tests.py.support.docs_sandbox import Sandbox
from tests.py.support.repository import ROOT

DOCS = ROOT / "docs"
TIMEOUT = 60.0


def test_chat_walkthrough_matches_docs(sandbox: Sandbox, repository: Path) -> None:
    page = (DOCS / "course/chat.md").read_text()
    node_commands = re.findall(r"^ +(\./build/kvstore .+)$", page, re.MULTILINE)
    examples = re.findall(r"^ +\$ (.+)\n +(.+\n)", page, re.MULTILINE)
    assert (len(node_commands), len(examples)) == (3, 2)
    examples.append(("kvcluster chat --nodes 127.0.0.1:5001,127.0.0.1:5003", examples[-1][1]))
    config_dir = sandbox.folder / "demo" / "chat"
    config_dir.mkdir(parents=True)
    with ExitStack() as stack:
        ports = [ReservedPort() for _ in range(3)]
        for port in ports:
            stack.callback(port.release)

        def with_free_ports(text: str) -> str:
            for node, port in enumerate(ports, start=1):
                text = text.replace(str(5000 + node), str(port.number))
            return text

        for file in (repository / "demo" / "chat").iterdir():
            (config_dir / file.name).write_text(with_free_ports(file.read_text()))
        logs = [sandbox.folder / f"terminal-{node}" for node in (1, 2, 3)]

        def start(node: int) -> subprocess.Popen[bytes]:
            with logs[node - 1].open("w") as terminal:
                command = node_commands[node - 1].split()
                process = subprocess.Popen(command, cwd=sandbox.folder, stderr=terminal)
            stack.callback(process.wait)
            stack.callback(process.kill)
            return process

        def wait_for_line(node: int, text: str) -> None:
            wait_until(lambda: text in logs[node - 1].read_text(), repr(text), logs=logs)

        def run(command: str) -> str:
            return sandbox.run(
                f"source .venv/bin/activate; exec < /dev/null; {with_free_ports(command)}"
            )

        *_, node_3 = [start(node) for node in (1, 2, 3)]
        wait_for_line(3, "became LEADER for term 2")  # Term 1 has no election.
        with Client([f"127.0.0.1:{port.number}" for port in ports], timeout=TIMEOUT) as client:
            client.put("ready", "1")
        for command, output in examples:
            assert run(command) == output
        heartbeat, message = re.findall(r"^ +\.\.\. node 1: (.+)$", page, re.MULTILINE)
        for node in (1, 2, 3):
            wait_for_line(node, message)
            wait_for_line(node, "heartbeat sent to node 1" if node == 3 else heartbeat)

        node_3.send_signal(signal.SIGINT)
        assert node_3.wait() == 0
        wait_for_line(2, "became LEADER")
        assert run("echo Again | kvcluster chat --port 5001").endswith("[seq=2] node_9999: Again\n")
        start(3)
        for text in ("following node 2", "[seq=2] node_9999: Again", "became LEADER"):
            wait_for_line(3, text)
