"""Runs the examples in the quick start and the guide."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from docs_sandbox import Sandbox, code_blocks

PAGES = Path(__file__).resolve().parents[2] / "docs"
QUICKSTART = code_blocks(PAGES / "quickstart.md")
GUIDE = code_blocks(PAGES / "guides/python.md")
BUILD, WHEEL = "./dev build\n", "pip wheel"


def programs_and_outputs() -> Iterator[tuple[str, str]]:
    """Yields each program and its output. test_guide_libraries.py runs the named files."""
    for (language, body), (following, output) in zip(GUIDE, [*GUIDE[1:], ("", "")], strict=True):
        if language == "python" and not body.startswith("# "):
            assert following == "text", f"a program without its output: {body}"
            yield body, output


@pytest.fixture
def sandbox(tmp_path: Path) -> Sandbox:
    return Sandbox(tmp_path)


@pytest.mark.timeout(300)
def test_the_quick_start_from_top_to_bottom(sandbox: Sandbox) -> None:
    # ./dev build and the wheel have their own tests.
    scripts = [body for language, body in QUICKSTART if language == "bash"]
    assert [script for script in scripts if script == BUILD] != []
    run_with_cluster = "".join(
        script for script in scripts if script != BUILD and WHEEL not in script
    )
    output = sandbox.run_with_cluster(run_with_cluster)
    lines = [line.strip('"') for line in output.splitlines()]
    assert "hello" in lines, "the greeting"
    assert lines.count("42") == 2, "visits, as redis-cli and kv_client see them"
    assert "43" in lines, "visits, counted on after the leader was killed"
    hashes = re.findall(r"^index: (\d+)$", output, re.MULTILINE)
    assert len(hashes) == 3, output
    assert "stopped nodes 1, 2 and 3" in lines


def test_the_program_of_the_quick_start(sandbox: Sandbox) -> None:
    [program] = [body for language, body in QUICKSTART if language == "python"]
    assert sandbox.python(program) == "b'9' True\n"


@pytest.mark.parametrize(("program", "output"), list(programs_and_outputs()))
def test_a_program_of_the_guide_prints_what_the_guide_says(
    program: str, output: str, sandbox: Sandbox
) -> None:
    assert sandbox.python(program) == output


def test_the_stale_read_example(sandbox: Sandbox) -> None:
    [script] = [body for _, body in GUIDE if "READONLY" in body]
    start = "source .venv/bin/activate\nkvcluster up\nkvcluster put greeting hello\n"
    output = sandbox.run_with_cluster(f"{start}{script}kvcluster down\n")
    assert "OK\nOK\nhello\n" in output.replace('"', ""), output
