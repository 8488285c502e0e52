"""The configure step of `pip install .`: what it will build, and how it reports missing tools."""

import json
import os
import re
import subprocess
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path

import pytest

pytestmark = pytest.mark.full

PYTHON_HEADERS = f"python3.{sys.version_info.minor}-dev"


@dataclass(frozen=True)
class Build:
    """A build directory with the CMake settings of the wheel."""

    source: Path
    directory: Path

    def configure(self, *settings: str, compiler: str = "c++") -> subprocess.CompletedProcess[str]:
        project = tomllib.loads((self.source / "pyproject.toml").read_text())
        defines = project["tool"]["scikit-build"]["cmake"]["define"]
        command = ["cmake", "-G", "Ninja", f"-S{self.source}", f"-B{self.directory}"]
        command += [f"-D{name}={value}" for name, value in defines.items()]
        command += [f"-DPython_EXECUTABLE={sys.executable}", *settings]
        environment = os.environ | {"CXX": compiler}
        return subprocess.run(command, env=environment, capture_output=True, text=True)

    def commands(self, *settings: str) -> str:
        result = self.configure(*settings)
        assert result.returncode == 0, result.stderr
        return subprocess.check_output(["ninja", "-t", "commands"], cwd=self.directory, text=True)


@pytest.fixture
def build(repository: Path, tmp_path: Path) -> Build:
    return Build(repository, tmp_path / "build")


def suggested_packages(result: subprocess.CompletedProcess[str]) -> set[str]:
    assert result.returncode != 0
    assert result.stderr.count("CMake Error") == 1, result.stderr
    [packages] = re.findall(r"sudo apt-get install (.*)", result.stderr)
    return set(packages.split())


def test_only_programs_for_users_are_built(build: Build) -> None:
    programs = re.findall(r" -o (\w+) ", build.commands())
    assert sorted(programs) == ["election_test", "kv_client", "kv_proxy", "kvstore"]


def test_warnings_are_errors_except_under_pip(repository: Path, tmp_path: Path) -> None:
    assert "-Werror" in Build(repository, tmp_path / "own").commands()
    under_pip = "-DSKBUILD=2", "-DSKBUILD_SCRIPTS_DIR=scripts"
    assert "-Werror" not in Build(repository, tmp_path / "pip").commands(*under_pip)


def test_only_release_is_compiled_twice(build: Build) -> None:
    default = build.commands()
    assert not re.search(r"-fprofile|-flto|COUNT_BRANCHES|tests/cpp|MUTANTS", default)
    assert "-fprofile-use" in build.commands("-DKVCLUSTER_WHOLE_PROGRAM=ON")
    assert build.commands() == default


def test_benchmarked_server_has_the_settings_of_the_release(repository: Path) -> None:
    presets = json.loads((repository / "CMakePresets.json").read_text())["configurePresets"]
    [settings] = [preset["cacheVariables"] for preset in presets if preset["name"] == "optimized"]
    project = tomllib.loads((repository / "pyproject.toml").read_text())
    wheel = project["tool"]["scikit-build"]["cmake"]
    del wheel["define"]["KVCLUSTER_BUILD_PYTHON"]
    overrides = {"CMAKE_BUILD_TYPE": wheel["build-type"], "KVCLUSTER_WHOLE_PROGRAM": "ON"}
    assert settings == wheel["define"] | overrides


def test_only_missing_packages_are_listed(build: Build, tmp_path: Path) -> None:
    result = build.configure(
        "-DCMAKE_DISABLE_FIND_PACKAGE_absl=ON",
        "-DCMAKE_DISABLE_FIND_PACKAGE_CLI11=ON",
        f"-DPython_INCLUDE_DIR={tmp_path / 'missing'}",
    )
    assert suggested_packages(result) == {"libabsl-dev", "libcli11-dev", PYTHON_HEADERS}


@pytest.mark.parametrize("version", ["1.0.0", "0.9.90"])
def test_lmdb_with_other_pages_is_refused(build: Build, tmp_path: Path, version: str) -> None:
    parts = zip(("MAJOR", "MINOR", "PATCH"), version.split("."), strict=True)
    (tmp_path / "lmdb.h").write_text("".join(f"#define MDB_VERSION_{a}\t{b}\n" for a, b in parts))
    result = build.configure(f"-DKVCLUSTER_lmdb_INCLUDE={tmp_path}")
    assert result.returncode != 0
    assert f"is from LMDB {version}" in " ".join(result.stderr.split())


def test_missing_compiler_is_listed_with_every_library(build: Build, tmp_path: Path) -> None:
    no_compiler = build.configure(compiler="missing-g++")
    assert "The C++ compiler is missing" in no_compiler.stderr
    no_libraries = build.configure(
        f"-DPKG_CONFIG_EXECUTABLE={tmp_path / 'missing'}",
        f"-DCMAKE_FIND_ROOT_PATH={tmp_path / 'missing'}",
        *(f"-DCMAKE_FIND_ROOT_PATH_MODE_{kind}=ONLY" for kind in ("INCLUDE", "LIBRARY", "PACKAGE")),
    )
    libraries = suggested_packages(no_libraries) - {PYTHON_HEADERS}
    assert suggested_packages(no_compiler) == libraries | {"g++", "python3-dev"}


def test_old_compiler_is_rejected_and_not_cached(build: Build, tmp_path: Path) -> None:
    old = tmp_path / "old-g++"
    old.write_text('#!/bin/sh\nexec c++ "$@" -std=c++17\n')
    old.chmod(0o700)
    assert "g++-12" in suggested_packages(build.configure(compiler=str(old)))
    assert str(old) not in build.commands()
