"""Installs third-party programs and libraries outside the project's environment."""

import shutil
import sys
import tempfile
from functools import cache
from pathlib import Path

from tests.harness import BUILD, HarnessError
from tests.harness.commands import python, run

# The current servers, as packages of conda-forge.
REDIS = "redis-server=8.8.0"
VALKEY = "valkey-server=9.1.0"

NODE_DIR = BUILD / "campaigns" / "node"
NPM_INSTALL = ("install", "--no-package-lock", "--ignore-scripts", "--no-audit", "--no-fund")
_JAVA_DIR = BUILD / "campaigns" / "java"
_GO_DIR = BUILD / "campaigns" / "go"
_HERE = Path(__file__).resolve().parent
_TIMEOUT_SECONDS = 3600


def tool(name: str, *arguments: object, cwd: Path | None = None) -> str:
    """Runs a package manager or a compiler, and returns its output."""
    if shutil.which(name) is None:
        raise HarnessError(f"{name} is not in PATH. Install it to run this test.")
    return run(name, *arguments, cwd=cwd, timeout=_TIMEOUT_SECONDS)


def command_for(program: Path, *python_paths: Path) -> list[str]:
    """Returns the command that runs a source file, after installing the libraries of its language.

    package.json, pom.xml and go.mod list the libraries. Those of Ruby and PHP come from Debian.
    """
    match program.suffix:
        case ".mjs":
            return ["node", str(_install_node(program.parent) / program.name)]
        case ".java":
            return ["java", "-cp", _compile_java(program.parent), program.stem]
        case ".go":
            return [str(_build_go(program))]
        case ".py":
            return [*python(*python_paths), str(program)]
    return [{".rb": "ruby", ".php": "php"}[program.suffix], str(program)]


@cache
def _install_node(sources: Path) -> Path:
    """Returns a copy of `sources` next to node_modules, where Node.js looks for imports."""
    copy = shutil.copytree(sources, NODE_DIR / sources.name, dirs_exist_ok=True)
    shutil.copy(_HERE / "package.json", NODE_DIR)
    tool("npm", *NPM_INSTALL, cwd=NODE_DIR)
    return copy


@cache
def _compile_java(sources: Path) -> str:
    """Returns the class path."""
    jars, classes = _JAVA_DIR / "jars", _JAVA_DIR / sources.name
    shutil.rmtree(jars, ignore_errors=True)
    options = f"-Dmaven.repo.local={_JAVA_DIR / 'maven'}", f"-DoutputDirectory={jars}"
    tool("mvn", "--batch-mode", *options, "dependency:copy-dependencies", cwd=_HERE)
    tool("javac", "-cp", f"{jars}/*", "-d", classes, *sources.glob("*.java"))
    return f"{classes}:{jars}/*"


def _build_go(source: Path) -> Path:
    """Returns the program."""
    program = _GO_DIR / source.parent.name / source.stem
    go(_GO_DIR, _HERE, "build", "-o", program, source)
    return program


def install_python(directory: Path, *requirements: str) -> Path:
    """Installs packages into `directory` unless it exists. Returns it, for `PYTHONPATH`."""
    if not directory.exists():
        tool(sys.executable, "-m", "pip", "install", "--target", directory, *requirements)
    return directory


def go(work_dir: Path, directory: Path, *arguments: object) -> str:
    """Runs `go` in `directory`, with a removable module cache under `work_dir`."""
    if shutil.which("go") is None:
        raise HarnessError("go is missing: these tests need Go 1.21 or newer (https://go.dev/dl)")
    settings = f"GOMODCACHE={work_dir / 'go-modules'}", "GOFLAGS=-modcacherw -buildvcs=false"
    return tool("env", *settings, "go", *arguments, cwd=directory)


def install_conda(prefix: Path, *packages: str) -> None:
    installer = shutil.which("micromamba") or shutil.which("conda")
    if installer is None:
        raise HarnessError(f"{packages[0]} needs micromamba or conda (https://conda-forge.org)")
    channel = "--override-channels", "--channel=conda-forge"
    tool(installer, "create", "--yes", "--prefix", prefix, *channel, *packages)


def fetch_conda_program(work_dir: Path, package: str, name: str = "") -> Path:
    """Installs `package` (NAME=VERSION) from conda-forge. Returns its program `name` or NAME."""
    prefix = work_dir / package.replace("=", "-")
    program = prefix / "bin" / (name or package.partition("=")[0])
    if not program.exists():
        install_conda(prefix, package)
    return program


def unpack_debian(directory: Path, *packages: str) -> None:
    """Extracts Debian packages into `directory`. Installing them would start their services."""
    with tempfile.TemporaryDirectory() as scratch:
        tool("apt-get", "-o", "APT::Sandbox::User=root", "download", *packages, cwd=Path(scratch))
        for package in Path(scratch).glob("*.deb"):
            tool("dpkg-deb", "--extract", package, directory)
