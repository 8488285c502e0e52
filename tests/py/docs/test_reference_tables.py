"""Checks the reference pages for commands, settings, metrics, programs and the shell."""

import re
import subprocess
from pathlib import Path
from types import ModuleType

import pytest
from redis import ResponseError

from kvcluster.native.binaries import find_binary
from tests.py.support.clusters import PatientCluster
from tests.py.support.docs_sandbox import Sandbox, code_blocks
from tests.py.support.repository import ROOT, import_tool

PAGES = ROOT / "docs" / "reference"


@pytest.fixture(scope="module")
def generator(repository: Path) -> ModuleType:
    return import_tool(repository, "docs/reference_tables")


@pytest.fixture(scope="module")
def help_text() -> str:
    return subprocess.check_output([find_binary("kvstore"), "--help"], text=True)


def documented_names(page: str, prefix: str) -> set[str]:
    """Returns the names in the first column of the page's tables, without the prefix."""
    return set(re.findall(rf"^\| `{prefix}([\w-]+)`", (PAGES / page).read_text(), re.MULTILINE))


def test_generated_files_are_up_to_date(generator: ModuleType) -> None:
    for path, contents in generator.generate().items():
        assert path.read_text() == contents, f"{path.name} is stale. Run ./dev docs --tables."


def test_all_flags_are_listed(help_text: str) -> None:
    flags = set(re.findall(r"^  --([\w-]+)", help_text, re.MULTILINE))
    assert documented_names("settings.md", "--") == flags - {"version", "config", "check"}


def test_all_metrics_are_listed(exported_metrics: set[str]) -> None:
    assert documented_names("metrics.md", "") == exported_metrics


def test_defaults_do_not_depend_on_available_memory(generator: ModuleType, help_text: str) -> None:
    capped, count = re.subn(r"(cgroup.*\[default: )\d+", r"\g<1>12345", help_text)
    assert count == len(generator.UNCAPPED_DEFAULTS)
    assert list(generator.setting_lines(capped)) == list(generator.setting_lines(help_text))


def test_run_time_settings_are_listed() -> None:
    flags = documented_names("settings.md", "--")
    mutable = set()
    with PatientCluster(1, faults=False) as cluster, cluster.client() as client:
        for name in client.config_get("*"):
            with pytest.raises(ResponseError) as error:
                client.config_set(str(name), "invalid")
            if "immutable" not in str(error.value):
                mutable.add(name)
    page = (PAGES / "settings.md").read_text()
    section = page.split("## Changing settings at run time")[1].split("\n## ")[0]
    listed = set(re.findall(r"`([a-z-]+)`", section))
    assert mutable & flags <= listed <= mutable


def test_example_configuration_is_valid(tmp_path: Path) -> None:
    (_, configuration), (_, check) = code_blocks(PAGES / "settings.md")
    output = Sandbox(tmp_path).run(f"cat >node.toml <<'END'\n{configuration}\nEND\n{check}")
    assert "memory-bytes" in output


@pytest.mark.usefixtures("data_in_memory")
def test_shell_session(tmp_path: Path) -> None:
    [(_, session)] = code_blocks(PAGES / "programs.md")
    prompt = re.compile(r"kvcluster> (.*\n)")
    commands = "".join(prompt.findall(session))
    output = Sandbox(tmp_path).run(f"kvcluster repl --cluster 3 <<'END'\n{commands}END")
    assert re.sub(r"\d+", "N", prompt.sub("", session)) in re.sub(r"\d+", "N", output)
