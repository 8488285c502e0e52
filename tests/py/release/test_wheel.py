"""Builds and audits the wheel, then uses it in an empty environment."""

import fcntl
import os
import re
import subprocess
import sys
import sysconfig
import zipfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from elftools.elf.dynamic import DynamicSection
from elftools.elf.elffile import ELFFile

from tests.py.support.repository import import_tool

# The first test compiles the wheel unless the package was already built.
pytestmark = [pytest.mark.full, pytest.mark.timeout(1200)]

# The system libraries that a manylinux wheel may require (PEP 600).
MANYLINUX_LIBRARIES = {
    *("ld-linux-x86-64.so.2", "ld-linux-aarch64.so.1"),
    *("libc.so.6", "libm.so.6", "libdl.so.2", "libpthread.so.0", "librt.so.1"),
    *("libgcc_s.so.1", "libstdc++.so.6"),
}
# System interfaces. Their licenses place no conditions on the use of their headers
# (LGPL-2.1, section 5; the syscall note of Linux).
SYSTEM_PACKAGES = {"glibc", "libxcrypt", "linux"}
# ./dev sets this variable, so that the tests reuse its build directory.
BUILD = os.environ.get("SKBUILD_BUILD_DIR", "build/wheel")
PROGRAMS = {"kvstore", "kv_client", "kv_proxy", "election_test"}

SMOKE_TEST = """
from pathlib import Path
from kvcluster import LocalCluster, _core

def mapped(process):
    lines = Path(f"/proc/{process}/maps").read_text().splitlines()
    return {line.split(maxsplit=5)[5] for line in lines if "/" in line}

with LocalCluster(nodes=3) as cluster, cluster.client() as client:
    leader = cluster.wait_for_leader()
    client.put("greeting", "hello")
    loaded = mapped("self") | mapped(cluster.pid(leader))
    cluster.kill(leader)
    client.put("greeting", "hello again")
    print(client.get("greeting").decode())
print(*(path for path in loaded if ".so" in path or "kvstore" in path), sep="\\n")
"""

# Imports every module whose name contains none of the arguments. Bundled libraries are not modules,
# and the plugin requires pytest.
IMPORT_ALL = """
import importlib, pkgutil, sys
import kvcluster

excluded = (".__main__", ".pytest_plugin", ".pytest_search", ".lib", *sys.argv[1:])
for module in pkgutil.walk_packages(kvcluster.__path__, "kvcluster."):
    if not any(part in module.name for part in excluded):
        importlib.import_module(module.name)
        print(module.name)
"""

TYPE_CHECK_PROGRAM = """
from kvcluster import LocalCluster
from kvcluster._core import digest

with LocalCluster(nodes=3) as cluster, cluster.client() as client:
    reveal_type(client.get("greeting"))
    reveal_type(digest.blake2b_256(b""))
"""


@contextmanager
def build_lock(repository: Path) -> Iterator[None]:
    """Holds the lock of ./dev, which prevents concurrent builds in this tree."""
    lock = repository / "build" / ".dev.lock"
    lock.parent.mkdir(exist_ok=True)
    with lock.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def run(*command: str | Path, cwd: Path) -> str:
    """Runs a command in a clean environment and returns its output."""
    inherited = {"CXX", "HOME", "LANG", "PATH", "TMPDIR"}
    environment = {"CXX": "c++"} | {  # as in ./dev: another compiler would cause a full rebuild
        name: value
        for name, value in os.environ.items()
        if name in inherited
        or name.startswith(("PIP_", "CCACHE_", "SKBUILD_", "SSL_"))
        or name.endswith("_proxy")
    }
    result = subprocess.run(command, cwd=cwd, env=environment, capture_output=True, text=True)
    assert result.returncode == 0, f"{command}\n{result.stdout}\n{result.stderr}"
    return result.stdout


@pytest.fixture(scope="module")
def wheel(repository: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Builds the wheel in the build directory of the package under test."""
    directory = tmp_path_factory.mktemp("wheel")
    options = ("--no-deps", "--no-build-isolation", "--wheel-dir", directory)
    with build_lock(repository):
        run(sys.executable, "-m", "pip", "wheel", "--quiet", *options, ".", cwd=repository)
    [built] = directory.glob("*.whl")
    return built


def install(requirement: str | Path, directory: Path) -> Path:
    """Returns the interpreter of a new environment with only `requirement` and its dependencies."""
    run(sys.executable, "-m", "venv", "--without-pip", directory / "venv", cwd=directory)
    python = directory / "venv" / "bin" / "python"
    pip = (sys.executable, "-m", "pip", "--python", str(python), "install", "--quiet")
    run(*pip, requirement, cwd=directory)
    return python


@pytest.fixture(scope="module")
def python(wheel: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install(wheel, tmp_path_factory.mktemp("empty"))


def native_files(wheel: Path) -> dict[str, list[str]]:
    """Returns the libraries that each native file in the wheel requires."""
    dependencies = {}
    with zipfile.ZipFile(wheel) as archive:
        for name in archive.namelist():
            with archive.open(name) as file:
                if file.read(4) != b"\x7fELF":
                    continue
            with archive.open(name) as file:
                dynamic = ELFFile(file).get_section_by_name(".dynamic")
                assert isinstance(dynamic, DynamicSection), name
                # pyelftools sets the `needed` attribute dynamically.
                needed = dynamic.iter_tags("DT_NEEDED")
                dependencies[name] = [str(vars(tag)["needed"]) for tag in needed]
    return dependencies


def build_inputs(build: Path) -> set[Path]:
    """Returns all headers and libraries that a Ninja build used."""
    inputs = run("ninja", "-t", "inputs", "all", cwd=build).splitlines()
    objects = [name for name in inputs if name.endswith(".o")]
    headers = re.findall(
        r"^ +(\S.*)$", run("ninja", "-t", "deps", *objects, cwd=build), re.MULTILINE
    )
    linked = re.findall(r"\S+\.(?:a|so)\b", run("ninja", "-t", "commands", "all", cwd=build))
    return {Path(os.path.normpath(build / file)) for file in (*headers, *linked)}


def source_packages(files: Iterable[Path]) -> set[str]:
    """Returns the Debian source packages that own the files, without version suffixes."""
    projects = set()
    debian = []
    for file in files:
        if "pybind11" in file.parts:
            projects.add("pybind11")
        elif file.is_relative_to(sysconfig.get_path("include")):
            projects.add("python")
        else:
            debian.append(file)
    owners = run("dpkg-query", "--search", *debian, cwd=Path("/")).splitlines()
    packages = {owner.split(": ")[0] for owner in owners}
    query = ("dpkg-query", "--show", "--showformat", "${source:Package}\\n")
    sources = run(*query, *packages, cwd=Path("/")).split()
    return projects | {re.sub(r"^(gcc|python)[-.0-9]+$", r"\1", source) for source in sources}


def test_wheel_requires_only_system_libraries(wheel: Path) -> None:
    files = native_files(wheel)
    first_party = {Path(name).name for name in files}
    assert first_party >= PROGRAMS
    assert any(name.startswith("kvcluster/_core.") and name.endswith(".so") for name in files)
    required = {library for needed in files.values() for library in needed}
    assert required - first_party - MANYLINUX_LIBRARIES == set()


def test_build_tree_is_hardened(wheel: Path, repository: Path) -> None:
    build = repository / BUILD
    files = [*(build / name for name in PROGRAMS), *build.glob("bindings/_core*.so")]
    hardening = import_tool(repository, "release/hardening")
    assert all(map(hardening.is_elf, files))
    assert hardening.audit(files) == []


@pytest.fixture(scope="module")
def artifacts(wheel: Path, repository: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Packages the wheel like ./dev release, which fails unless all of its files are hardened."""
    directory = tmp_path_factory.mktemp("dist")
    run(sys.executable, repository / "tools/release/packages.py", wheel, directory, cwd=directory)
    return directory


def test_release_wheel_has_manylinux_tag(artifacts: Path) -> None:
    [wheel] = artifacts.glob("*.whl")
    assert "-manylinux_2_" in wheel.name


def test_tarball_ignores_libraries_in_current_directory(artifacts: Path, tmp_path: Path) -> None:
    run("tar", "--strip-components=1", "-xf", *artifacts.glob("*.tar.gz"), cwd=tmp_path)
    (tmp_path / "libstdc++.so.6").write_text("not a library")
    for program in ("kvstore", "kv_client", "kv_proxy"):
        assert run(tmp_path / "bin" / program, "--help", cwd=tmp_path)


def test_debian_package_contains_server_and_units(artifacts: Path, tmp_path: Path) -> None:
    [package] = artifacts.glob("*.deb")
    run("dpkg-deb", "--extract", package, ".", cwd=tmp_path)
    version = run("dpkg-deb", "--field", package, "Version", cwd=tmp_path).strip()
    assert version in run(tmp_path / "usr/bin/kvstore", "--version", cwd=tmp_path)
    assert "libc6 (>= " in run("dpkg-deb", "--field", package, "Depends", cwd=tmp_path)
    units = {unit.name for unit in (tmp_path / "lib/systemd/system").iterdir()}
    assert units >= {"kvstore.service", "kvcluster-backup.service", "kvcluster-backup.timer"}
    assert units >= {"kvcluster-archive.service", "kvcluster-proxy.service"}
    assert run(tmp_path / "usr/bin/kv_proxy", "--help", cwd=tmp_path)


def test_wheel_includes_all_dependency_licenses(wheel: Path, repository: Path) -> None:
    first_party = [repository / directory for directory in ("bindings", "build", "cmake", "cpp")]
    files = build_inputs(repository / BUILD)
    projects = source_packages(
        file for file in files if not any(map(file.is_relative_to, first_party))
    )
    assert projects >= {"abseil", "fmtlib", "gcc", "lmdb", "openssl", "pybind11"}
    with zipfile.ZipFile(wheel) as archive:
        licensed = {Path(name).stem for name in archive.namelist() if "/licenses/" in name}
    assert projects - SYSTEM_PACKAGES - licensed == set()


def test_cluster_runs_in_empty_environment(python: Path, tmp_path: Path) -> None:
    greeting, *loaded = run(python, "-c", SMOKE_TEST, cwd=tmp_path).splitlines()
    assert greeting == "hello again"
    package_files = [path for path in loaded if "kvcluster" in path or path.endswith("/kvstore")]
    assert any(path.endswith("/kvstore") for path in package_files), loaded
    assert [path for path in package_files if not path.startswith(str(python.parents[1]))] == []
    debian = (
        "liblmdb",
        "liblua",
        "libb2",
        "libfmt",
        "libspdlog",
        "libabsl",
        "libgomp",
        "libtcmalloc",
    )
    third_party = [path for path in loaded if Path(path).name.startswith(debian)]
    assert [path for path in third_party if not path.startswith(str(python.parents[1]))] == []


def test_wheel_installs_commands(python: Path, tmp_path: Path) -> None:
    for program in sorted(PROGRAMS | {"kvcluster"}):
        assert run(python.with_name(program), "--help", cwd=tmp_path).strip(), program


def test_only_lab_imports_require_extra(python: Path, tmp_path: Path) -> None:
    imported = run(python, "-c", IMPORT_ALL, ".learn.lab", cwd=tmp_path).splitlines()
    assert "kvcluster.cli.app" in imported
    installed = run(sys.executable, "-m", "pip", "--python", python, "list", cwd=tmp_path).split()
    assert {"redis", "hiredis"} <= set(installed)
    assert {"matplotlib", "starlette", "uvicorn"}.isdisjoint(installed)


def test_extras_provide_all_other_imports(wheel: Path, tmp_path: Path) -> None:
    python = install(f"{wheel}[lab,plots]", tmp_path)
    assert "kvcluster.learn.lab.serve" in run(python, "-c", IMPORT_ALL, cwd=tmp_path).splitlines()
    run(python, "-c", "import matplotlib", cwd=tmp_path)


def test_wheel_provides_type_information(python: Path, tmp_path: Path) -> None:
    program = tmp_path / "program.py"
    program.write_text(TYPE_CHECK_PROGRAM)
    mypy = (sys.executable, "-m", "mypy", "--strict", "--no-incremental", "--python-executable")
    output = run(*mypy, python, program, cwd=tmp_path)
    assert 'Revealed type is "bytes | str | None"' in output  # redis-py's type of get()
    assert 'Revealed type is "bytes"' in output
