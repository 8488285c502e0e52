"""The source distribution contains everything needed to build a wheel."""

import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

pytestmark = [pytest.mark.full, pytest.mark.timeout(1800)]

SOURCE_FILES = ("CMakeLists.txt", "LICENSE", "README.md", "pyproject.toml")
SOURCE_DIRS = ("bindings", "cmake", "cpp", "licenses", "python")
BUILD_SDIST = "import sys, scikit_build_core.build as b; print(b.build_sdist(sys.argv[1]))"


def run(command: Sequence[str | Path], cwd: Path) -> str:
    result = subprocess.run(command, cwd=cwd, capture_output=True, text=True)
    assert result.returncode == 0, f"{command}\n{result.stdout}\n{result.stderr}"
    return result.stdout


@pytest.fixture(scope="module")
def sdist(repository: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("sdist")
    return directory / run((sys.executable, "-c", BUILD_SDIST, directory), repository).split()[-1]


@pytest.fixture(scope="module")
def tree(sdist: Path) -> Path:
    """The unpacked source distribution."""
    run(("tar", "-xf", sdist), sdist.parent)
    return sdist.parent / sdist.name.removesuffix(".tar.gz")


def test_sdist_contains_all_sources(tree: Path, repository: Path) -> None:
    paths = (file for name in SOURCE_DIRS for file in (repository / name).rglob("*"))
    sources = [file.relative_to(repository) for file in paths if file.is_file()]
    assert len(sources) > 100
    missing = [name for name in (*map(Path, SOURCE_FILES), *sources) if not (tree / name).is_file()]
    assert [name for name in missing if "__pycache__" not in name.parts] == []


def test_sdist_contains_no_build_artifacts(tree: Path) -> None:
    artifact_suffixes = {".a", ".o", ".pyc", ".so"}
    assert [file for file in tree.rglob("*") if file.suffix in artifact_suffixes] == []
    assert not (tree / "build").exists()
    assert not (tree / ".venv").exists()


def test_cmake_configures_from_sdist(tree: Path, tmp_path: Path) -> None:
    settings = ("-DKVCLUSTER_BUILD_TESTS=OFF", "-DKVCLUSTER_STATIC_LIBRARIES=ON")
    run(("cmake", "-G", "Ninja", "-S", tree, "-B", tmp_path / "build", *settings), tmp_path)


def test_wheel_builds_from_sdist(sdist: Path, tmp_path: Path, pytestconfig: pytest.Config) -> None:
    """Builds only the metadata, unless --build-sdist is given."""
    command: tuple[str | Path, ...]
    if pytestconfig.getoption("--build-sdist"):
        command = ("wheel", "--no-deps", "--wheel-dir", tmp_path / "wheels", sdist)
    else:
        command = ("install", "--no-deps", "--no-build-isolation", "--dry-run", sdist)
    output = run((sys.executable, "-m", "pip", *command), tmp_path)
    assert "kvcluster" in output
    if pytestconfig.getoption("--build-sdist"):
        assert len(list((tmp_path / "wheels").glob("kvcluster-*.whl"))) == 1
