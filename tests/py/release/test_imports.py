"""The lazy exports of the Python package. `./dev lint` checks the imports between its layers."""

import importlib
import importlib.util
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.harness.commands import capture
from tests.py.support.repository import ROOT

SOURCES = ROOT / "python"
PUBLIC_PACKAGES = ["kvcluster", "kvcluster.native", "kvcluster.testing", "kvcluster.admin"]


def modules_loaded_by(statement: str) -> set[str]:
    script = f"import sys; {statement}; print(*sys.modules)"
    return set(subprocess.check_output([sys.executable, "-c", script], text=True).split())


def test_importing_clients_loads_no_higher_layer() -> None:
    loaded = modules_loaded_by("from kvcluster import Client, asyncio, recipes")
    parts = {name.split(".")[1] for name in loaded if name.startswith("kvcluster.")}
    assert parts == {"_lazy", "asyncio", "client", "errors", "recipes"}


def test_command_loads_no_other_command() -> None:
    loaded = modules_loaded_by(
        "from kvcluster.cli.app import app, get_group; get_group(app).get_command(None, 'get')"
    )
    assert "kvcluster.cli.keys" in loaded
    others = {f"kvcluster.cli.{name}" for name in ("backup", "demo", "import_command", "status")}
    assert not loaded & {*others, "kvcluster._core", "kvcluster.testing"}


def test_pytest_plugin_loads_neither_clients_nor_native_code() -> None:
    loaded = modules_loaded_by("import kvcluster.testing.pytest_plugin")
    assert not loaded & {"redis", "kvcluster.native"}


@pytest.mark.parametrize("name", PUBLIC_PACKAGES)
def test_every_exported_name_exists(name: str) -> None:
    package = importlib.import_module(name)
    assert [export for export in package.__all__ if not hasattr(package, export)] == []
    assert not hasattr(package, "LocalKluster")


@pytest.mark.full
def test_mypy_accepts_exported_names_and_rejects_misspelled_ones(tmp_path: Path) -> None:
    program = "\n".join(
        f"from {package} import {name}"
        for package in PUBLIC_PACKAGES
        for name in [*importlib.import_module(package).__all__, "LocalKluster"]
    )
    result = capture(
        sys.executable,
        "-m",
        "mypy",
        "--strict",
        "--follow-imports=silent",
        "-c",
        program,
        cwd=tmp_path,
        env=os.environ | {"MYPYPATH": str(SOURCES)},
    )
    errors = [line for line in result.stdout.splitlines() if ": error:" in line]
    assert len(errors) == len(PUBLIC_PACKAGES), result.stdout + result.stderr
    assert all('has no attribute "LocalKluster"' in error for error in errors)
