"""Installs only the client, with the oldest redis-py that it declares and without hiredis."""

import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest

from kvcluster import LocalCluster, __version__
from tests.harness.commands import run

pytestmark = pytest.mark.full

# Uses every kind of connection before and after the leader is killed.
PROGRAM = """
import asyncio, sys
import kvcluster
from kvcluster.recipes import Lock

async def count():
    async with kvcluster.asyncio.Client(client.nodes, timeout=20) as other:
        async with other.watch_prefix("n") as changes:
            [total] = await other.pipeline().incr("n").execute()
            assert int((await anext(changes)).value) == total == int(await other.get("n"))

client = kvcluster.Client(sys.argv[1], timeout=20)
with client, client.watch_prefix("n") as changes, Lock(client, "job", ttl=600):
    client.incr("n")
    asyncio.run(count())
    input("ready\\n")
    client.transaction(lambda pipeline: pipeline.multi() or pipeline.incr("n"), "n")
    asyncio.run(count())
    print(*(int(next(changes).value) for _ in range(4)))
    with client.pubsub() as subscriber:
        subscriber.subscribe("news")
        assert subscriber.get_message(timeout=20)["type"] == "subscribe"
    # The error inside the array is data, and must not cause a retry.
    [error] = client.eval("return {redis.error_reply('LOADING x')}", 0)
    assert isinstance(error, Exception) and client.info()["redis_version"]
"""

# Uses the tools that open connections of their own, and both clients with hiredis.
FULL_PROGRAM = """
import asyncio, subprocess, sys
import kvcluster, redis
from kvcluster.cli.node_connection import NodeConnection

async def count():
    async with cluster.async_client() as other:
        return [await other.incr("n"), await other.incr("n")]

assert redis.VERSION < (8,)
with kvcluster.LocalCluster(nodes=1) as cluster, cluster.client() as client:
    assert [client.incr("n"), *asyncio.run(count())] == [1, 2, 3]
    with NodeConnection(client.nodes[0], timeout=20) as node:
        assert node.call("GET", "n") == b"3" and not node.is_closed()
    for command in ["status"], ["export", "dump.rdb"]:
        nodes = "--nodes", cluster.address(1)
        subprocess.run([sys.executable, "-m", "kvcluster", *command, *nodes], check=True)
"""

TYPED_PROGRAM = """
from typing import assert_type

import kvcluster.asyncio
from kvcluster import Change, Checksums, Client, KeyValue, NodeStatus, Versioned, recipes

async def use(client: {module}.Client) -> None:
    assert_type({wait}client.put("k", "v", ttl=1), bool)
    assert_type({wait}client.get_versioned("k"), Versioned | None)
    assert_type({wait}client.cas("k", "v", revision=1), int | None)
    assert_type({wait}client.cad("k", revision=1), bool)
    assert_type({wait}client.range(), list[KeyValue])
    assert_type({wait}client.status(), NodeStatus)
    assert_type({wait}client.hash(), Checksums)
    assert_type({wait}client.watch_prefix().poll(1), Change | None)
    assert_type(recipes.Lock(Client(), "name").acquire(), bool)
"""


def pip(python: Path, *arguments: str | Path) -> str:
    return run(sys.executable, "-m", "pip", "--python", python, *arguments, cwd=python.parent)


def project(directory: Path) -> Any:
    return tomllib.loads((directory / "pyproject.toml").read_text())["project"]


@pytest.fixture(scope="module")
def python(repository: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("client")
    run(sys.executable, "-m", "venv", "--without-pip", ".", cwd=directory)
    [requirement] = project(repository / "python")["dependencies"]
    oldest = re.sub(r">=([\d.]+),.*", r"==\1", requirement)
    pip(directory / "bin/python", "install", "--no-compile", repository / "python", oldest)
    return directory / "bin/python"


def test_metadata_agrees_with_the_full_package(repository: Path) -> None:
    client, full = project(repository / "python"), project(repository)
    # pip replaces one with the other only if the names are equal and the versions are not.
    assert (client["name"], client["version"]) == (full["name"], f"{full['version']}+client")
    assert __version__ == full["version"]
    assert client["requires-python"] == full["requires-python"]
    assert client["dependencies"][0].replace("redis", "redis[hiredis]") in full["dependencies"]


def test_wheel_is_pure_and_needs_only_redis_py(python: Path) -> None:
    installed = pip(python, "list", "--format=freeze").split()
    of_redis_py = ["async-timeout"] if sys.version_info < (3, 11, 3) else []
    assert [line.partition("==")[0] for line in installed] == [*of_redis_py, "kvcluster", "redis"]
    [metadata] = python.parents[1].glob("lib/*/site-packages/kvcluster-*/WHEEL")
    assert "Tag: py3-none-any" in metadata.read_text()


def test_client_survives_a_failover(python: Path, cluster: LocalCluster) -> None:
    leader = cluster.wait_for_leader()
    with subprocess.Popen(
        [python, "-I", "-c", PROGRAM, cluster.address(leader)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as program:
        assert program.stdout is not None
        assert program.stdout.readline() == "ready\n"
        cluster.kill(leader)
        assert program.communicate("\n")[0] == "1 2 3 4\n"
    assert program.returncode == 0


def test_other_names_explain_how_to_install_them(python: Path) -> None:
    command = python, "-I", "-c", "from kvcluster import LocalCluster"
    error = subprocess.run(command, capture_output=True, text=True).stderr
    assert "only the client is installed" in error


def test_full_package_works_with_the_oldest_redis_py(
    python: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for path in python.parents[1].glob("lib/*/site-packages/redis*"):
        (tmp_path / path.name).symlink_to(path)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    run(sys.executable, "-c", FULL_PROGRAM, cwd=tmp_path)


def check_types(program: str, directory: Path, *checker: str | Path) -> None:
    for name, module, wait in ("sync", "kvcluster", ""), ("aio", "kvcluster.asyncio", "await "):
        (directory / f"{name}.py").write_text(program.format(module=module, wait=wait))
    run(sys.executable, "-m", *checker, ".", cwd=directory)


@pytest.mark.parametrize(
    "checker", [("mypy", "--strict", "--python-executable"), ("pyright", "--pythonpath")]
)
def test_methods_have_types(python: Path, checker: tuple[str, ...], tmp_path: Path) -> None:
    check_types(TYPED_PROGRAM, tmp_path, *checker, python)


def test_inherited_methods_have_the_types_of_redis_py_8(tmp_path: Path) -> None:
    program = TYPED_PROGRAM + '    assert_type({wait}client.get("k"), bytes | str | None)\n'
    check_types(program, tmp_path, "pyright", "--pythonpath", sys.executable)
