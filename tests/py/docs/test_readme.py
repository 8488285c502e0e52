"""Runs the examples in README.md, and checks its figures."""

import re
from pathlib import Path

import pytest
from typer.testing import CliRunner

from bench.readme import with_figures
from kvcluster.cli.app import app
from tests.campaigns.harness.commands import capture
from tests.py.support.docs_sandbox import Sandbox, code_blocks

# Each block is identified by text that no other block contains.
SWAP, DEV, TOUR, PYTHON = "image:", "./dev demo", "kvcluster up", "from kvcluster"


@pytest.fixture(scope="module")
def blocks(repository: Path) -> list[str]:
    return [body for _, body in code_blocks(repository / "README.md")]


def block(blocks: list[str], mark: str) -> str:
    [found] = [body for body in blocks if mark in body]
    return found


def test_every_block_is_tried(blocks: list[str]) -> None:
    tried = [block(blocks, mark) for mark in (SWAP, DEV, TOUR, PYTHON)]
    assert sorted(tried) == sorted(blocks), "a new block needs a test of its own"


def test_swap_agrees_with_the_tested_compose_file(blocks: list[str], repository: Path) -> None:
    swapped = {line[1:] for line in block(blocks, SWAP).splitlines() if not line.startswith("-")}
    compose = (repository / "deploy/docker/redis/compose.yaml").read_text()
    assert swapped <= set(compose.splitlines())


def test_dev_knows_the_commands(blocks: list[str], repository: Path) -> None:
    known = capture("./dev", cwd=repository).stdout
    for command in re.findall(r"^\./dev (\w+)", block(blocks, DEV), re.MULTILINE):
        assert re.search(rf"^\s*{command}\b", known, re.MULTILINE), known


def test_every_named_command_exists(repository: Path) -> None:
    page = (repository / "README.md").read_text()
    named = set(re.findall(r"(?:^|`)kvcluster ((?:demo )?[a-z]+)\b", page, re.MULTILINE))
    assert {"up", "lab", "demo interactive"} <= named
    for words in named:
        done = CliRunner().invoke(app, [*words.split(), "--help"])
        assert done.exit_code == 0, (words, done.output)


def test_the_tour(blocks: list[str], sandbox: Sandbox) -> None:
    lines = sandbox.run_with_cluster(block(blocks, TOUR)).splitlines()
    assert "hello" in lines, "what redis-cli reads"
    assert "1" in lines, "what redis-cli counts"
    assert "stopped nodes 1, 2 and 3" in lines


def test_the_python_program(blocks: list[str], sandbox: Sandbox) -> None:
    assert sandbox.python(block(blocks, PYTHON)) == "b'2'\n"


def test_figures_agree_with_the_benchmark_results(repository: Path) -> None:
    readme = (repository / "README.md").read_text()
    assert readme == with_figures(readme, (repository / "docs/results/benchmarks.md").read_text())
