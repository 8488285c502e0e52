"""The help text and argument checks of ./dev, and what it builds and installs."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.harness.commands import capture
from tests.py.support.repository import ROOT

COMMANDS = sorted(file.stem.replace("_", "-") for file in ROOT.glob("tools/dev/commands/*.sh"))


def run_dev(repository: Path, *arguments: str, cwd: Path) -> subprocess.CompletedProcess[str]:
    return capture(repository / "dev", *arguments, cwd=cwd, timeout=60)


def copy_dev(repository: Path, directory: Path) -> None:
    """Makes `directory` the root of a ./dev that has no sources to build."""
    shutil.copy(repository / "dev", directory)
    for name in ("cmake", "tools"):
        (directory / name).symlink_to(repository / name)


@pytest.fixture
def checkout(repository: Path, tmp_path: Path) -> Path:
    """A tree without build/ and .venv."""
    copy_dev(repository, tmp_path)
    (tmp_path / "tests").symlink_to(repository / "tests")
    return tmp_path


def help_text(checkout: Path, *arguments: str) -> str:
    """Returns what the arguments print, and checks that they build nothing."""
    before = sorted(checkout.iterdir())
    result = run_dev(checkout, *arguments, cwd=checkout)
    assert (result.returncode, result.stderr) == (0, "")
    assert sorted(checkout.iterdir()) == before
    return result.stdout


@pytest.mark.parametrize("arguments", [(), ("help",), ("--help",), ("-h",)])
def test_overview_has_one_line_per_command(checkout: Path, arguments: tuple[str, ...]) -> None:
    lines = help_text(checkout, *arguments).splitlines()
    assert len(COMMANDS) > 10
    assert sorted(line.split()[0] for line in lines if line.startswith(" ")) == COMMANDS


@pytest.mark.parametrize("command", COMMANDS)
def test_each_command_has_its_own_help(checkout: Path, command: str) -> None:
    text = help_text(checkout, command, "--help")
    assert re.findall(r"usage: \./dev (\S+)", text) == [command]
    assert max(map(len, text.splitlines())) <= 100
    for arguments in (("help", command), ("-h", command), (command, "--quick", "-h", "word")):
        assert help_text(checkout, *arguments) == text


def test_every_listed_command_exists(checkout: Path) -> None:
    functions = capture("bash", "-c", "source ./dev; compgen -A function command_", cwd=checkout)
    defined = [name.removeprefix("command_").replace("_", "-") for name in functions.stdout.split()]
    assert sorted(defined) == COMMANDS


@pytest.mark.parametrize("command", COMMANDS)
def test_unknown_option_prints_the_help_of_its_command(checkout: Path, command: str) -> None:
    result = run_dev(checkout, command, "--fast", cwd=checkout)
    assert (result.returncode, result.stdout) == (2, "")
    assert result.stderr == f"dev: unknown option --fast\n\n{help_text(checkout, command, '-h')}"


@pytest.mark.parametrize(
    ("command", "program"),
    [
        ("bench", "bench"),
        ("compat", "tests/campaigns/compatibility"),
        ("deploy-test", "tests/campaigns/deployment"),
        ("large-data-test", "tests/campaigns/large_data"),
        ("porcupine", "tests/campaigns/porcupine"),
        ("portability", "tests/campaigns/portability"),
        ("upgrade-test", "tests/campaigns/upgrade"),
    ],
)
def test_help_lists_the_options_of_the_program(checkout: Path, command: str, program: str) -> None:
    source = (ROOT / program / "__main__.py").read_text()
    parsed = re.findall(r'\badd(?:_argument)?\(\s*"(--[\w-]+)"', source)
    listed = re.findall(r"^  (--[\w-]+)", help_text(checkout, command, "--help"), re.MULTILINE)
    assert sorted(listed) == sorted(parsed)


@pytest.mark.parametrize(
    ("arguments", "option"),
    [
        (("deploy-test", "--only", "compose", "--help"), "--from-source"),
        (("deploy-test", "-h", "--only=compose"), "--from-source"),
        (("bench", "--outages", "--help"), "--client"),
        (("bench", "--job-queues", "--help"), "--sentinel-timeout"),
    ],
)
def test_campaign_describes_its_own_options(
    checkout: Path, arguments: tuple[str, ...], option: str
) -> None:
    without_venv = help_text(checkout, *arguments)
    assert without_venv.startswith(help_text(checkout, arguments[0], "--help"))
    assert without_venv.endswith("run ./dev test first.\n")
    (checkout / ".venv").symlink_to(sys.prefix)
    assert option in help_text(checkout, *arguments)


INSTALL_SCRIPT = r"""
source ./dev
ensure_venv() { :; }
pip() { printf '%s\n' "${!#}" >>installed; }
source_digest() { printf '%s\n' "$tree"; }
mkdir -p .venv/bin
ln -s /bin/true .venv/bin/python
while read -r tree extra; do
  install_package "$extra"
done <<<"$1"
"""


def test_package_replaced_by_another_extra_is_reinstalled(checkout: Path) -> None:
    steps = ["A test", "A bench", "A test", "A", "B bench", "A test", "A", "A bench"]
    result = capture("bash", "-c", INSTALL_SCRIPT, "bash", "\n".join(steps), cwd=checkout)
    assert result.returncode == 0, result.stderr
    installed = (checkout / "installed").read_text().split()
    packages = [word for word in installed if word.startswith(".")]
    assert packages == [
        ".[lab,test]",
        ".[lab,bench]",
        ".[lab,bench]",
        ".[lab,test]",
        ".[lab,bench]",
    ]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("tset",), "unknown command tset"),
        (("help", "tset"), "unknown command tset"),
        (("test", "--fast"), "unknown option --fast"),
        (("porcupine", "--seed=1", "--minute", "1"), "unknown option --minute"),
        (("test", "Raft", "--all"), "unknown option --all"),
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


def test_pattern_without_a_match_fails(repository: Path, tmp_path: Path) -> None:
    result = run_dev(repository, "test", "Raft.*Election", cwd=tmp_path)
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr.startswith("FAIL: no test matches Raft.*Election. ")


# A project with the real CMake functions. Its test program only prints its filter.
SMALL_TREE = {
    "CMakeLists.txt": """
        cmake_minimum_required(VERSION 3.25)
        project(small VERSION 1 LANGUAGES CXX)
        set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
        add_library(GTest::gmock INTERFACE IMPORTED)
        add_library(GTest::gtest_main INTERFACE IMPORTED)
        include(GoogleTest)
        include(cmake/KvLayer.cmake)
        kv_layer(low SOURCES cpp/low.cpp)
        kv_layer(log SOURCES cpp/log.cpp DEPENDS low)
        add_subdirectory(tests/cpp/log)
    """,
    "cpp/low.cpp": "",
    "cpp/log.cpp": "int exit_code() { return 0; }",
    "tests/cpp/log/CMakeLists.txt": (
        "kv_test(log SOURCES main.cpp read_test.cpp write_test.cpp DEPENDS log)"
    ),
    "tests/cpp/log/main.cpp": """
        #include <cstdio>
        #include <cstring>
        int exit_code();
        int main(int, char** argv) {
          FILE* flags = std::fopen(std::strchr(argv[2], '=') + 1, "r");
          for (int c; (c = std::fgetc(flags)) != EOF;) std::putchar(c);
          return exit_code();
        }
    """,
    "tests/cpp/log/read_test.cpp": "#if 0\nTEST(Read, Short)\nTEST_P(Read,\n       Long)\n#endif\n",
    "tests/cpp/log/write_test.cpp": "#error not selected\nTEST_F(Write, Short)\n",
    "tests/cpp/log/unlisted_test.cpp": "TEST(Unlisted, Long)\n",
    "tests/py/test_lock.py": "def test_held(): ...\nasync def test_lost(): ...\nclass TestTtl: ...",
    "tests/py/docs/test_pages.py": "def test_links(): ...",
    "python/kvcluster/lock.py": "",
    "pyproject.toml": "",
    "README.md": "",
    "LICENSE": "",
    "licenses/lua": "",
    "bindings/module.cpp": "",
    ".venv/lib/python3/site-packages/kvcluster/_core.so": "",
}

# Replaces the functions that install software or start pytest with ones that print their arguments.
WITHOUT_INSTALLATIONS = r"""
source ./dev
trap finish EXIT
ensure_packages() { echo "apt $*"; }
pip() { echo "pip ${!#}"; }
python() { echo "PYTHONPATH=${PYTHONPATH-} python $*"; }
ensure_build_tools() { :; }
install_dependencies() { :; }
ensure_redis_server() { :; }
ensure_browser() { :; }
unset PYTHONPATH
"""
WITHOUT_COMPILER = "compile() { :; }; "


@pytest.fixture
def tree(repository: Path, tmp_path: Path) -> Path:
    for name, text in SMALL_TREE.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    (tmp_path / "CMakePresets.json").symlink_to(repository / "CMakePresets.json")
    copy_dev(repository, tmp_path)
    return tmp_path


def run_in(tree: Path, command: str) -> subprocess.CompletedProcess[str]:
    return capture("bash", "-c", WITHOUT_INSTALLATIONS + command, cwd=tree)


def output_in(tree: Path, command: str) -> str:
    result = run_in(tree, command)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def test_build_installs_no_test_dependencies(tree: Path) -> None:
    words = set(output_in(tree, WITHOUT_COMPILER + "command_build").split())
    assert {"redis-tools", ".[lab]"} <= words
    assert not {"doxygen", "haproxy", "ruby-sidekiq", ".[lab,test]"} & words


@pytest.mark.parametrize(
    ("command", "program", "arguments"),
    [
        ("porcupine", "tests.campaigns.porcupine", "--seed -1 --minutes=3 --readonly"),
        ("deploy-test", "tests.campaigns.deployment", "--only compose --from-source"),
        ("bench", "tests.campaigns.outages", "--outages --client BullMQ"),
    ],
)
def test_options_reach_the_program(tree: Path, command: str, program: str, arguments: str) -> None:
    stubs = 'build_all() { :; }; as_root() { echo "$*"; }; '
    output = output_in(tree, f"{stubs} main {command} {arguments}")
    assert f"python -m {program} {arguments.removeprefix('--outages ')}\n" in output


def test_pattern_compiles_only_matching_files_and_their_layer_without_unity(tree: Path) -> None:
    output = output_in(tree, "command_test Read.Long")
    assert "--gtest_filter=Read.Long:Read.Long/*:*/Read.Long/*:Read/*.Long:PASS" in output
    assert "python" not in output
    commands = json.loads((tree / "build/edit/compile_commands.json").read_text())
    compiled = sorted(Path(command["file"]).name for command in commands)
    assert compiled == ["log.cpp", "main.cpp", "read_test.cpp", "unity_0_cxx.cxx"]


def test_pattern_runs_the_edited_code(tree: Path) -> None:
    output_in(tree, "command_test ./tests/cpp/log/read_test.cpp")
    (tree / "cpp/log.cpp").write_text("int exit_code() { return 1; }")
    result = run_in(tree, "command_test ./tests/cpp/log/read_test.cpp")
    assert (result.returncode, result.stderr) == (1, "FAIL: log_test\n")
    assert result.stdout.count("Building") == 1


def test_matching_file_that_cmake_does_not_list_fails(tree: Path) -> None:
    result = run_in(tree, "command_test .Long")
    assert result.returncode == 1
    assert "FAIL: tests/cpp/log/unlisted_test.cpp is not built" in result.stderr


@pytest.mark.parametrize(
    ("pattern", "names"),
    [("test_lock.py", ["test_held", "test_lost", "TestTtl"]), ("lost", ["test_lost"])],
)
def test_pattern_selects_python_tests(tree: Path, pattern: str, names: list[str]) -> None:
    output = output_in(tree, f"{WITHOUT_COMPILER} command_test {pattern}")
    assert re.findall(r" tests/py/test_lock.py::(\w+)", output) == names
    assert "test_pages" not in output


@pytest.mark.parametrize(
    ("edited", "pattern", "reinstalls"),
    [
        ("python/kvcluster/lock.py", "test_held", False),
        ("python/kvcluster/lock.py", "test_links", True),
        ("cpp/log.cpp", "test_held", True),
        ("pyproject.toml", "test_held", True),
    ],
)
def test_python_tests_reinstall_only_if_code_would_be_stale(
    tree: Path, edited: str, pattern: str, reinstalls: bool
) -> None:
    command = f"{WITHOUT_COMPILER} command_test {pattern}"
    assert "pip .[lab,test]" in output_in(tree, command)
    (tree / edited).write_text("edited")
    output = output_in(tree, command)
    assert ("pip .[lab,test]" in output) == reinstalls
    assert (f"PYTHONPATH={tree}/build/python " in output) != reinstalls
    if not reinstalls:
        assert (tree / "build/python/kvcluster/lock.py").read_text() == "edited"
        assert (tree / "build/python/kvcluster/_core.so").exists()
