"""Runs tests with the lowest versions that pyproject.toml allows."""

import re
import shutil
import subprocess
import tomllib
from pathlib import Path

from tests.harness import ROOT
from tests.harness.commands import python
from tests.harness.packages import install_python

_PLUGIN_TESTS = ("tests/py/testing/test_pytest_plugin.py", "tests/py/simulated")
_TESTS = ("tests/py/client", "tests/py/recipes", "tests/py/cli", *_PLUGIN_TESTS)
# pytest loads the plugin whatever its version, so no requirement can exclude those of Debian 12.
_DEBIAN_PYTEST = ("pytest==7.2.1", "pluggy==1.0.0")


def _lowest_versions() -> list[str]:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    extras = project["optional-dependencies"]
    pytest = [each for each in extras["test"] if each.startswith("pytest>")]
    requirements = *project["dependencies"], *extras["lab"], *pytest
    return [re.sub(r">=([\d.]+).*", r"==\1", each) for each in requirements]


def _pytest_with(packages: Path, *requirements: str) -> list[str]:
    """The packages hide those of the project's environment. Their own dependencies are current."""
    print(*requirements, flush=True)
    shutil.rmtree(packages, ignore_errors=True)
    return [*python(install_python(packages, *requirements)), "-m", "pytest", "-m", "not full"]


def with_oldest_dependencies(directory: Path) -> None:
    # The project's settings and the other plugins need a newer pytest.
    command = ["env", "PYTEST_DISABLE_PLUGIN_AUTOLOAD=1"]
    command += _pytest_with(directory / "debian-pytest", *_DEBIAN_PYTEST)
    command += ["-c/dev/null", "--noconftest", "-pno:cacheprovider", "-ppytester"]
    subprocess.run([*command, _PLUGIN_TESTS[0]], cwd=ROOT, check=True)
    command = _pytest_with(directory / "oldest", *_lowest_versions())
    subprocess.run([*command, *_TESTS], cwd=ROOT, check=True)
