"""Downloads third-party tests from the distribution, PyPI, the Go module proxy and GitHub."""

from __future__ import annotations

import json
import shutil
import sys
from collections.abc import Sequence
from importlib.metadata import version
from pathlib import Path

from tests.harness import HarnessError
from tests.harness.commands import extract
from tests.harness.packages import NPM_INSTALL, go, tool

# One source entry for each configured binary repository.
_SOURCE_LINES = "deb-src $(REPO_URI) $(RELEASE) $(COMPONENT)"
BULLMQ_REPOSITORY = "https://github.com/taskforcesh/bullmq"
REDIS_REPOSITORY = "https://github.com/redis/redis"
RESP_REPOSITORY = "https://github.com/tair-opensource/resp-compatibility"
RESP_COMMIT = "ed92742275c71141e554230e68b108ea4a91b805"


def fetch_redis(work_dir: Path) -> Path:
    """Downloads the Redis sources to `redis-VERSION`, without changing the system's apt lists."""
    if cached := sorted(work_dir.glob("redis-*/tests/test_helper.tcl")):
        return cached[-1].parents[1]
    apt = work_dir / "apt"
    (apt / "lists" / "partial").mkdir(parents=True, exist_ok=True)
    (apt / "cache" / "archives" / "partial").mkdir(parents=True, exist_ok=True)
    output = tool("apt-get", "indextargets", "--format", _SOURCE_LINES, "Created-By: Packages")
    (apt / "sources.list").write_text(output)
    settings = {
        "Dir::Etc::sourcelist": apt / "sources.list",
        "Dir::Etc::sourceparts": "/dev/null",
        "Dir::State::lists": apt / "lists",
        "Dir::Cache": apt / "cache",
        "APT::Sandbox::User": "root",
    }
    apt_get = ["apt-get", *(f"-o{name}={value}" for name, value in settings.items())]
    tool(*apt_get, "update")
    tool(*apt_get, "source", "redis", cwd=work_dir)
    return fetch_redis(work_dir)


def redis_source_version(source: Path) -> str:
    header = source / "src" / "version.h"
    if not header.exists():
        raise HarnessError(f"{header} is missing. Pass a checkout of {REDIS_REPOSITORY}")
    return header.read_text().split('"')[1]


def fetch_python_package(
    work_dir: Path, package: str, requirements: Sequence[str]
) -> tuple[Path, Path]:
    """Returns the sources of a package's installed version, and an interpreter for its tests.

    Args:
        requirements: arguments for `pip install`, which runs in the source directory.
    """
    name = f"{package}-{version(package)}"
    source, environment = work_dir / name, work_dir / f"{name}.venv"
    interpreter = environment / "bin" / "python"
    if not source.exists():
        pip_args = ["--no-deps", "--no-binary", package, pinned(package)]
        tool(sys.executable, "-m", "pip", "download", "--dest", str(work_dir), *pip_args)
        extract(work_dir / f"{name}.tar.gz", work_dir)
    stamp = environment / ".complete"
    if not stamp.exists():
        tool(sys.executable, "-m", "venv", "--clear", str(environment))
        tool(str(interpreter), "-m", "pip", "install", *requirements, cwd=source)
        stamp.touch()
    return source, interpreter


def pinned(package: str) -> str:
    """Returns a pip requirement for the installed version of the package."""
    return f"{package}=={version(package)}"


def fetch_go_module(work_dir: Path, module: str) -> Path:
    """Downloads `module` (PATH@VERSION) and returns a writable copy named `NAME@VERSION`."""
    source = work_dir / module.rpartition("/")[2]
    if not source.exists():
        output = json.loads(go(work_dir, work_dir, "mod", "download", "-json", module))
        shutil.copytree(output["Dir"], source, copy_function=shutil.copyfile)
    return source


def build_go_program(work_dir: Path, module: str) -> Path:
    """Builds the main package of `module`. Returns the executable, in the source directory."""
    program = fetch_go_module(work_dir, module) / "program"
    go(work_dir, program.parent, "build", "-o", str(program))
    return program


def compile_go_tests(source: Path, packages: Sequence[str]) -> None:
    """Builds the test binary of each package at `go_test_program(package)`."""
    for package in packages:
        program = go_test_program(source / package)
        go(source.parent, source / package, "test", "-c", "-vet=off", "-o", str(program))


def go_test_program(package: Path) -> Path:
    return package / "package.test"


def fetch_resp_compatibility(work_dir: Path, repository: str) -> Path:
    """Checks out `RESP_COMMIT` from `repository`, which is a URL or a local path."""
    source = work_dir / f"resp-compatibility-{RESP_COMMIT[:7]}"
    if (source / "cts.json").exists():
        return source
    shutil.rmtree(source, ignore_errors=True)
    try:
        tool("git", "clone", "--quiet", "--no-checkout", "--", repository, str(source))
        tool("git", "checkout", "--quiet", RESP_COMMIT, cwd=source)
    except HarnessError as error:
        raise HarnessError(
            f"{error}\nGet a clone of {RESP_REPOSITORY} that has commit {RESP_COMMIT[:7]}, "
            "and pass its path: ./dev compat --only resp --resp-repository FOLDER"
        ) from None
    return source


def prepare_bullmq(clone: Path | None) -> Path:
    """Installs the dependencies of a BullMQ clone and generates its scripts, in that clone."""
    if clone is None or not (clone / "vitest.config.ts").exists():
        raise HarnessError(f"clone {BULLMQ_REPOSITORY} and pass --bullmq-repository FOLDER")
    if not (clone / "src" / "scripts" / "index.ts").exists():
        tool("npm", *NPM_INSTALL, "--legacy-peer-deps", cwd=clone)
        tool("npm", "run", "generate:raw:scripts", cwd=clone)
        tool("npm", "run", "transform:commands", cwd=clone)
        # Sandboxed workers load the compiled sources.
        tool("npm", "exec", "--", "tsc", "-p", "tsconfig-cjs.json", cwd=clone)
    return clone.resolve()
