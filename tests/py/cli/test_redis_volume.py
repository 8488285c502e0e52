"""A cache that `kvcluster redis-server` starts on a small file system."""

import re
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.py.support.machine import COMMAND, Machine, stop
from tests.py.support.processes import HANG_SECONDS

CACHE = "--dir volume --maxmemory 128mb --maxmemory-policy allkeys-lru"
MIB = 2**20


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with ExitStack() as cleanup:
        yield Machine(tmp_path, cleanup)


def mount(machine: Machine, size: str) -> None:
    (machine.directory / "volume").mkdir()
    assert machine.run("mount", "-t", "tmpfs", "-o", f"size={size}", "small", "volume") == ""


def info(machine: Machine, name: str) -> int:
    """INFO follows a read, which waits until the node has applied its log."""
    return int(re.findall(rf"(?m)^{name}:(\d+)", machine.cli("", "dbsize\ninfo"))[0])


@pytest.mark.parametrize(
    ("value_bytes", "pipeline"),
    [
        pytest.param(100, 32, marks=pytest.mark.full),
        pytest.param(1400, 128, marks=pytest.mark.full),
        (2100, 32),
        pytest.param(500_000, 1, marks=pytest.mark.full),
    ],
)
def test_cache_evicts_and_keeps_its_quota(
    machine: Machine, value_bytes: int, pipeline: int
) -> None:
    mount(machine, "512m")
    node = machine.start(CACHE)
    quota = info(machine, "maxmemory")
    assert f"maxmemory is reduced to {quota // MIB}mb" in machine.log()
    writes = quota // value_bytes * 3 // 2
    load = f"-t set -r 1000000000 -c 8 -P {pipeline} -d {value_bytes} -n {writes}"
    for _ in range(2):
        assert "Error" not in machine.run("redis-benchmark", "-q", *load.split())
        assert machine.cli("save") == "OK"
    assert info(machine, "evicted_keys") > 0
    keys = machine.cli("dbsize")
    stop(node)
    machine.start(CACHE)
    assert (info(machine, "maxmemory"), machine.cli("dbsize")) == (quota, keys)


@pytest.mark.parametrize(
    ("arguments", "quota"),
    [("--maxmemory 8mb", 8), ("--maxmemory 0", 0), ("--maxmemory-policy noeviction", 128)],
)
def test_other_quotas_are_unchanged(machine: Machine, arguments: str, quota: int) -> None:
    mount(machine, "512m")
    machine.start(f"{CACHE} {arguments}")
    assert info(machine, "maxmemory") == quota * MIB
    assert ("no key is evicted" in machine.log()) == (quota == 0)


def test_cache_that_fits_is_healthy(machine: Machine) -> None:
    mount(machine, "512m")
    machine.start(f"{CACHE} --bind 127.0.0.1")
    assert machine.cli("", "set k v\nsave").split() == ["OK"] * 2
    assert "is healthy" in machine.kvcluster("status --nodes 127.0.0.1:6379")


def test_stored_quota_overrides_the_reduced_one(machine: Machine) -> None:
    mount(machine, "512m")
    node = machine.start(CACHE)
    assert machine.cli("config set maxmemory 60mb") == "OK"
    stop(node)
    machine.start(CACHE)
    assert info(machine, "maxmemory") == 60 * MIB


def test_restart_on_a_crowded_volume_keeps_the_quota(machine: Machine) -> None:
    mount(machine, "512m")
    node = machine.start(CACHE)
    quota = info(machine, "maxmemory")
    stop(node)
    assert machine.run("fallocate", "-l", "400M", "volume/other") == ""
    machine.start(CACHE)
    assert info(machine, "maxmemory") == quota


def test_volume_that_other_files_fill_stops_the_start(machine: Machine) -> None:
    mount(machine, "160m")
    assert machine.run("fallocate", "-l", "60M", "volume/other") == ""
    assert machine.spawn([*COMMAND, *CACHE.split()]).wait(HANG_SECONDS) == 2
    assert re.search("too small for a cache.* has 100 MiB", machine.log())
    assert machine.run("ls", "volume") == "other"
