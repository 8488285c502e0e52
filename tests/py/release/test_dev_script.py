"""The help text and argument checks of ./dev."""

import re
import subprocess
from pathlib import Path

import pytest

from tests.harness.commands import capture


def run_dev(repository: Path, *arguments: str, cwd: Path) -> subprocess.CompletedProcess[str]:
    return capture(repository / "dev", *arguments, cwd=cwd, timeout=60)


@pytest.mark.parametrize("command", ["bench", "test", "gate"])
def test_help_builds_nothing(repository: Path, tmp_path: Path, command: str) -> None:
    result = run_dev(repository, command, "--help", cwd=tmp_path)
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout == run_dev(repository, "--help", cwd=tmp_path).stdout


# Sources the functions of ./dev without running its main section.
INSTALL_SCRIPT = r"""
sed '/^trap finish EXIT/,$d' "$1/dev" >dev
ln -s "$1/cmake" .
source ./dev
ensure_venv() { :; }
pip() { printf '%s\n' "${!#}" >>installed; }
source_digest() { printf '%s\n' "$tree"; }
mkdir -p .venv/bin
ln -s /bin/true .venv/bin/python
while read -r tree extra; do
  install_package "$extra"
done <<<"$2"
"""


def test_package_replaced_by_another_extra_is_reinstalled(repository: Path, tmp_path: Path) -> None:
    steps = ["A test", "A bench", "A test", "A", "B bench", "A test", "A", "A bench"]
    result = capture(
        "bash", "-c", INSTALL_SCRIPT, "bash", repository, "\n".join(steps), cwd=tmp_path
    )
    assert result.returncode == 0, result.stderr
    installed = (tmp_path / "installed").read_text().split()
    packages = [word for word in installed if word.startswith(".")]
    assert packages == [
        ".[lab,test]",
        ".[lab,bench]",
        ".[lab,bench]",
        ".[lab,test]",
        ".[lab,bench]",
    ]


def test_every_listed_command_exists(repository: Path, tmp_path: Path) -> None:
    listed = re.findall(r"^  ([a-z-]+)\s", run_dev(repository, cwd=tmp_path).stdout, re.MULTILINE)
    defined = re.findall(r"^command_(\w+)\(\)", (repository / "dev").read_text(), re.MULTILINE)
    assert sorted(listed) == sorted(name.replace("_", "-") for name in defined)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("tset",), "unknown command tset"),
        (("test", "--fast"), "unknown option --fast"),
        (("build", "release"), "unknown option release"),
        (("fuzz", "resp", "soon"), "unknown option soon"),
    ],
)
def test_unknown_arguments_print_usage(
    repository: Path, tmp_path: Path, arguments: tuple[str, ...], message: str
) -> None:
    result = run_dev(repository, *arguments, cwd=tmp_path)
    assert result.returncode == 2
    assert result.stderr.startswith(f"dev: {message}\n")
    assert "usage: ./dev" in result.stderr
    assert result.stdout == ""


def test_unknown_fuzz_target_lists_valid_ones(repository: Path, tmp_path: Path) -> None:
    result = run_dev(repository, "fuzz", "rspe", cwd=tmp_path)
    assert result.returncode == 1
    message = result.stderr.splitlines()[-1]
    assert message.startswith("FAIL: unknown fuzz target rspe; valid targets: ")
    for target in ("resp", "peer_frame", "wal", "snapshot", "command"):
        assert target in message.split(), target
