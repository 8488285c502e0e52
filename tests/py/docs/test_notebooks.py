"""Checks that the notebooks have no outputs, that their cells can run again, and their pages."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kvcluster.testing.local_cluster import open_clusters

NAMES = ["01_failover", "02_consensus_step_by_step", "03_what_if"]


def cells(repository: Path, name: str) -> list[dict[str, Any]]:
    notebook = json.loads((repository / "notebooks" / f"{name}.ipynb").read_text())
    result: list[dict[str, Any]] = notebook["cells"]
    return result


def test_all_notebooks_are_listed(repository: Path) -> None:
    assert sorted(file.stem for file in (repository / "notebooks").glob("*.ipynb")) == NAMES


@pytest.mark.parametrize("name", NAMES)
def test_outputs_are_cleared(repository: Path, name: str) -> None:
    code = [cell for cell in cells(repository, name) if cell["cell_type"] == "code"]
    assert len(code) > 5
    assert all(cell["outputs"] == [] and cell["execution_count"] is None for cell in code)


@pytest.mark.parametrize("name", NAMES)
def test_rendered_page_is_up_to_date(repository: Path, name: str) -> None:
    page = (repository / "docs" / "notebooks" / f"{name}.md").read_text()
    stale = [
        source
        for cell in cells(repository, name)
        if (source := "".join(cell["source"])) and source not in page
    ]
    assert stale == [], "regenerate the page (see CONTRIBUTING.md)"


@pytest.mark.parametrize("name", NAMES)
def test_rendered_page_links_every_image(repository: Path, name: str) -> None:
    folder = repository / "docs" / "notebooks"
    linked = re.findall(r"!\[svg\]\((\S+)\)", (folder / f"{name}.md").read_text())
    assert linked
    assert sorted(linked) == sorted(
        str(file.relative_to(folder)) for file in (folder / f"{name}_files").iterdir()
    )


def code_cells(repository: Path, name: str) -> list[str]:
    return ["".join(c["source"]) for c in cells(repository, name) if c["cell_type"] == "code"]


@pytest.fixture
def kernel() -> Iterator[dict[str, Any]]:
    """The variables of a notebook. It skips the pictures, which take most of the time."""
    variables: dict[str, Any] = {}
    with pytest.MonkeyPatch.context() as patch:
        for name in ("plot_hashes", "plot_logs", "plot_timeline"):
            patch.setattr(f"kvcluster.learn.pictures.{name}", lambda *_, **__: None)
        yield variables
    if "resources" in variables:
        variables["resources"].close()


def test_failover_cells_can_run_again(
    repository: Path, kernel: dict[str, Any], capsys: pytest.CaptureFixture[str]
) -> None:
    others = list(open_clusters)
    first, *steps, last = code_cells(repository, "01_failover")
    for cell in [first, first, *(step for step in steps for _ in range(2)), *reversed(steps)]:
        exec(cell, kernel)
        assert open_clusters == [*others, kernel["cluster"]]
    assert re.search(r"\d\.\d{3} node \d: became LEADER", capsys.readouterr().out)
    exec(first, kernel)  # The variables of the later cells now describe a former cluster.
    for cell in (steps[1], steps[2], steps[4]):
        with pytest.raises(AssertionError, match="run the cells above it first"):
            exec(cell, kernel)
    exec(last, kernel)
    exec(last, kernel)
    assert open_clusters == others
    for cell in filter(re.compile(r"\b(cluster|client)\.\w+\(").search, steps):
        with pytest.raises(AssertionError, match="run the first cell again"):
            exec(cell, kernel)


def test_consensus_cells_can_run_again(
    repository: Path, kernel: dict[str, Any], capsys: pytest.CaptureFixture[str]
) -> None:
    def output(cell: str) -> str:
        exec(cell, kernel)
        return capsys.readouterr().out

    code = code_cells(repository, "02_consensus_step_by_step")
    outputs = {}
    for cell in code:
        outputs[cell] = output(cell)
        assert output(cell) == outputs[cell]
    steps = [cell for cell in code if "bench.begin" in cell]
    for cell in reversed(steps):
        assert output(cell) == outputs[cell]
    with pytest.raises(ValueError, match=r"run the cell with begin\(2\) first"):
        output(steps[-1])


def test_what_if_runs_with_another_seed(
    repository: Path, kernel: dict[str, Any], capsys: pytest.CaptureFixture[str]
) -> None:
    imports, faults, replay, *_ = code_cells(repository, "03_what_if")
    for cell in (imports, faults.replace("SEED = 1", "SEED = 2"), replay):
        exec(cell, kernel)
    other, first, second = re.findall(r"seed (\d): trace hash (\w+)", capsys.readouterr().out)
    assert (other[0], first[0]) == ("3", "2")
    assert first == second
    assert other[1] != first[1]
