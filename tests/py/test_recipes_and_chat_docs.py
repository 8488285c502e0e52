"""Runs the examples in docs/guides/locks.md and docs/course/chat.md."""

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from docs_sandbox import Sandbox, code_blocks
from kvcluster import Client
from kvcluster.testing.ports import ReservedPort

DOCS = Path(__file__).resolve().parents[2] / "docs"
TIMEOUT = 60.0


def programs_and_outputs() -> Iterator[tuple[str, str]]:
    """Yields each program and its documented output."""
    blocks = code_blocks(DOCS / "guides/locks.md")
    for (language, program), (output_language, output) in zip(
        blocks[::2], blocks[1::2], strict=True
    ):
        assert (language, output_language) == ("python", "text")
        yield program, output


@pytest.fixture
def sandbox(tmp_path: Path) -> Sandbox:
    return Sandbox(tmp_path)


@pytest.mark.parametrize(("program", "output"), list(programs_and_outputs()))
def test_recipe_output_matches_docs(program: str, output: str, sandbox: Sandbox) -> None:
    assert sandbox.python(program) == output


def test_chat_walkthrough_matches_docs(sandbox: Sandbox, repository: Path) -> None:
    start, *client_commands, script = (
        body for language, body in code_blocks(DOCS / "course/chat.md") if language == "bash"
    )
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
        for command in start.splitlines():
            node = subprocess.Popen(
                command.split(), cwd=sandbox.folder, stderr=subprocess.DEVNULL, text=True
            )
            stack.callback(node.wait)
            stack.callback(node.kill)
        with Client([f"127.0.0.1:{port.number}" for port in ports], timeout=TIMEOUT) as client:
            client.put("ready", "1")
        activate = "source .venv/bin/activate\n"
        expected = "[seq=1] node_9999: Hello from a script\n"
        assert sandbox.run(activate + with_free_ports(script)) == expected
        assert len(client_commands) == 2
        for client_command in client_commands:
            assert (
                sandbox.run(f"{activate}{with_free_ports(client_command).strip()} < /dev/null")
                == expected
            )
