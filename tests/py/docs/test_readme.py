"""Runs the examples in README.md, and checks its figures. Nothing is built or installed."""

import os
import re
import shlex
import signal
import subprocess
import sys
import tomllib
from pathlib import Path
from urllib.request import urlopen

import pytest
from PIL import Image, ImageSequence

from bench.readme import with_figures
from kvcluster.process.ports import ReservedPort
from tests.harness.commands import capture
from tests.py.support.docs_sandbox import Sandbox, code_blocks, until

# Each block is identified by text that no other block contains.
DEV, DEMO, PYTHON, SWAP = "./dev demo", "observed:", "from kvcluster", "image:"
INSTALL, PYTEST, NODES, CLIENTS = "pip install", "kv_sim", "build/kvstore", "build/kv_client"
KILL = "kvcluster up"


@pytest.fixture(scope="module")
def blocks(repository: Path) -> list[str]:
    return [body for _, body in code_blocks(repository / "README.md")]


def block(blocks: list[str], mark: str) -> str:
    [found] = [body for body in blocks if mark in body]
    return found


def test_every_block_is_tried(blocks: list[str]) -> None:
    marks = DEV, DEMO, KILL, PYTHON, SWAP, INSTALL, PYTEST, NODES, CLIENTS
    tried = [block(blocks, mark) for mark in marks]
    assert sorted(tried) == sorted(blocks), "a new block needs a test of its own"


def test_swap_agrees_with_the_tested_compose_file(blocks: list[str], repository: Path) -> None:
    swapped = {line[1:] for line in block(blocks, SWAP).splitlines() if not line.startswith("-")}
    compose = (repository / "deploy/docker/redis/compose.yaml").read_text()
    assert swapped <= set(compose.splitlines())


def test_dev_knows_the_commands(blocks: list[str], repository: Path) -> None:
    known = capture("./dev", cwd=repository).stdout
    for command in re.findall(r"^\./dev (\w+)", block(blocks, DEV), re.MULTILINE):
        assert re.search(rf"^\s*{command}\b", known, re.MULTILINE), known


@pytest.mark.usefixtures("data_in_memory")
def test_the_demo_prints_the_quoted_lines(blocks: list[str], sandbox: Sandbox) -> None:
    def without_numbers(text: str) -> list[str]:
        return re.sub(r"[0-9a-f]{16}|\d+(?:\.\d+)?", "N", text).splitlines()

    output = sandbox.run("source .venv/bin/activate; COLUMNS=200 kvcluster demo failover")
    remaining = iter(without_numbers(output))
    for line in without_numbers(block(blocks, DEMO)):
        assert line in remaining, output  # Consumes the lines, and so checks their order.


def test_both_clients_continue_through_the_kill(blocks: list[str], sandbox: Sandbox) -> None:
    script = block(blocks, KILL).replace("news &", "news > news &")
    script = script.replace("visits &", "visits &> counts &")
    script = script.replace("sleep 2\n", until("[[ -s counts && -s news ]]"))
    received = until("grep -q still news || ! kill -0 %1")
    sandbox.run_with_cluster(script.replace("wait $!", f"{received}wait $!"))
    assert (sandbox.folder / "counts").read_text().split() == [str(n) for n in range(1, 11)]
    assert (sandbox.folder / "news").read_text().endswith("1\nmessage\nnews\nstill here\n")


def test_the_python_program_prints_a_state_hash(blocks: list[str], sandbox: Sandbox) -> None:
    assert re.fullmatch(r"[0-9a-f]{64}\n", sandbox.python(block(blocks, PYTHON)))


def test_the_installation_names_existing_files_and_extras(
    blocks: list[str], repository: Path
) -> None:
    [packages] = re.findall(r"\$\(cat (\S+)\)", block(blocks, INSTALL))
    assert "liblmdb-dev" in (repository / packages).read_text().split()
    [extra] = re.findall(r"pip install '\.\[(\w+)\]'", block(blocks, INSTALL))
    project = tomllib.loads((repository / "pyproject.toml").read_text())["project"]
    requirements = " ".join(project["optional-dependencies"][extra])
    assert "uvicorn" in requirements, "the lab needs it"
    assert "matplotlib" in requirements, "the notebooks need it"


def test_the_lab_command_serves_its_page(blocks: list[str], tmp_path: Path) -> None:
    program, *arguments = shlex.split(block(blocks, INSTALL).splitlines()[-1], comments=True)
    with subprocess.Popen(
        [sys.executable, "-m", program, *arguments],
        env=os.environ | {"BROWSER": "true", "TMPDIR": str(tmp_path)},
        stdout=subprocess.PIPE,
        text=True,
    ) as lab:
        assert lab.stdout is not None
        try:
            with urlopen(lab.stdout.readline().removeprefix("lab: ").strip()) as response:
                assert b"Kill leader" in response.read()
        finally:
            lab.send_signal(signal.SIGINT)
            lab.communicate()


def test_the_pytest_example_finds_a_repeated_write(blocks: list[str], sandbox: Sandbox) -> None:
    (sandbox.folder / "test_app.py").write_text(block(blocks, PYTEST))
    output = sandbox.run(f'! "{sys.executable}" -m pytest test_app.py')
    assert "assert 8 == 9" in output
    assert re.search(r"Replay it: pytest .* --kv-seed=\d+", output)


def test_the_native_binaries_serve_both_clients(blocks: list[str], sandbox: Sandbox) -> None:
    read = "from kvcluster import Client; Client(['127.0.0.1:{}'], timeout=60).get('a')"
    wait = "".join(f'"{sys.executable}" -c "{read.format(port)}"\n' for port in (9001, 9002, 9003))
    script = f"trap 'kill $(jobs -p); wait' ERR\n{block(blocks, NODES)}{wait}"
    script += f"{block(blocks, CLIENTS)}wait"
    # Node IDs follow the order of the ports.
    ports = sorted((ReservedPort() for _ in range(3)), key=lambda port: port.number)
    script = re.sub(r"\b900([123])\b", lambda match: str(ports[int(match[1]) - 1].number), script)
    try:
        output = sandbox.run(script)
    finally:
        for port in ports:
            port.release()
    assert {"OK", "hello"} <= set(output.splitlines())


def test_the_animation_has_at_most_one_megabyte(repository: Path) -> None:
    assert (repository / "docs/course/lab.gif").stat().st_size <= 1_000_000


@pytest.mark.full
def test_the_script_records_an_animation(repository: Path, tmp_path: Path) -> None:
    animation = tmp_path / "lab.gif"
    done = capture(sys.executable, repository / "tools/docs/record_lab.py", animation)
    assert done.returncode == 0, done.stderr
    with Image.open(animation) as image:
        assert len(list(ImageSequence.Iterator(image))) >= 5, "one frame for each caption"


def test_figures_agree_with_the_benchmark_results(repository: Path) -> None:
    readme = (repository / "README.md").read_text()
    assert readme == with_figures(readme, (repository / "docs/results/benchmarks.md").read_text())
