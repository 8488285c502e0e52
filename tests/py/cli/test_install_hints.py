"""Tests that error messages give installation advice that works in the user's environment."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from kvcluster import LocalCluster, NodeFailed
from kvcluster.native import binaries

# Matches `pip install kvcluster` with or without extras. That PyPI name is not ours.
PYPI_INSTALL = re.compile(r"pip3? install [^\n`]*(?<![/\w-])kvcluster(?![\w*-])")


def missing_binary_error() -> str:
    with pytest.raises(NodeFailed) as raised:
        binaries.find_binary("kv_nothing")
    return str(raised.value)


def test_missing_binary_in_checkout_suggests_dev_build(
    monkeypatch: pytest.MonkeyPatch, repository: Path
) -> None:
    monkeypatch.delenv(binaries.BIN_DIR_VARIABLE, raising=False)
    monkeypatch.setattr(binaries, "_SOURCE_TREE", repository)
    [script] = re.findall(r"run (\S+/dev) build,", missing_binary_error())
    usage = subprocess.run([script], capture_output=True, text=True, check=True).stdout
    assert re.search("^  build ", usage, re.MULTILINE)


def test_missing_binary_in_wheel_suggests_reinstall(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.delenv(binaries.BIN_DIR_VARIABLE, raising=False)
    monkeypatch.setattr(binaries, "_SOURCE_TREE", tmp_path)
    assert missing_binary_error().endswith(
        f"{sys.executable} -m pip install --force-reinstall WHEEL"
    )


def test_wrong_bin_dir_variable_is_reported(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv(binaries.BIN_DIR_VARIABLE, str(tmp_path))
    assert str(tmp_path) in missing_binary_error()
    assert missing_binary_error().endswith(
        f"correct or unset {binaries.BIN_DIR_VARIABLE}, which restricts the search"
    )


def test_missing_matplotlib_suggests_pip_install(monkeypatch: pytest.MonkeyPatch) -> None:
    from kvcluster.charts import new_figure

    monkeypatch.setitem(sys.modules, "matplotlib.figure", None)
    with pytest.raises(ImportError, match=re.escape(f"{sys.executable} -m pip install matplotlib")):
        new_figure(1, 1)


def test_no_file_suggests_installing_from_pypi(repository: Path) -> None:
    assert PYPI_INSTALL.search("pip install 'kvcluster[lab]'")
    assert not PYPI_INSTALL.search("pip install dist/kvcluster-*.whl")
    directories = ("bench", "cmake", "cpp", "demo", "deploy", "docs", "notebooks", "python")
    files = [file for directory in directories for file in (repository / directory).rglob("*")]
    suffixes = {".cpp", ".hpp", ".py", ".md", ".ipynb", ".cmake", ".yml", ".yaml", ".txt"}
    text_files = [
        f for f in (*files, repository / "README.md") if f.suffix in suffixes and f.is_file()
    ]
    assert len(text_files) > 100
    assert [
        str(file) for file in text_files if PYPI_INSTALL.search(file.read_text(errors="replace"))
    ] == []


def test_only_lab_and_charts_need_extras(shared_cluster: LocalCluster, tmp_path: Path) -> None:
    def run(*args: str) -> subprocess.CompletedProcess[str]:
        program = (
            "import sys; sys.modules.update(starlette=None, uvicorn=None, matplotlib=None)\n"
            "from kvcluster.cli import main; main()"
        )
        command = [sys.executable, "-c", program, *args]
        return subprocess.run(command, input="PING", capture_output=True, text=True, cwd=tmp_path)

    assert run("--help").returncode == 0
    assert run("repl", "--nodes", shared_cluster.address(1)).stdout == "PONG\n"
    [message] = run("lab").stderr.splitlines()
    assert message.endswith(f"{sys.executable} -m pip install matplotlib starlette uvicorn")
