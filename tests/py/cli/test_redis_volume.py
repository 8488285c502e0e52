"""A cache that `kvcluster redis-server` starts on a small file system."""

import re
import shlex
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.py.support.machine import COMMAND, Machine, on_node, on_redis, stop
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


# 2,000 sets take 2 MiB in Redis, and 5 MiB in a node.
FILL = (
    "eval \"for i = 1, 2000 do for j = 1, 200 do redis.call('sadd', i, j) end end "
    "return redis.call('dbsize')\" 0"
)
SMALL_CACHE = "--dir volume --maxmemory 4mb --maxmemory-policy allkeys-lru"


def refuse(machine: Machine, arguments: str, **variables: str) -> tuple[str, str]:
    """Returns the maxmemory and the size of the volume that the error names."""
    assert machine.spawn([*COMMAND, *shlex.split(arguments)], **variables).wait(HANG_SECONDS) == 3
    return re.findall(r"`(--maxmemory \d+mb)`, and a volume of (\d+) MiB", machine.log())[-1]


@pytest.mark.parametrize(
    ("size", "arguments"),
    [
        ("512m", SMALL_CACHE),
        ("190m", CACHE),
        pytest.param("512m", f"{SMALL_CACHE} --save '' --appendonly yes", marks=pytest.mark.full),
    ],
)
def test_swap_that_would_evict_stops_with_working_advice(
    machine: Machine, size: str, arguments: str
) -> None:
    mount(machine, size)
    assert on_redis(machine, arguments, FILL) == "2000"
    files = machine.run("find", "volume", "-type", "f", "-ls").splitlines()
    maxmemory, volume = refuse(machine, arguments)
    after = machine.run("find", "volume", "-type", "f", "!", "-name", "*.space", "-ls")
    assert sorted(after.split()) == sorted(" ".join(files).split())
    # The current options of an ordinary user's mount name an ID that its namespace does not map.
    remount = "mount", "--options-mode=ignore", "-o", f"remount,size={volume}m"
    assert machine.run(*remount, "volume") == ""
    machine.start(f"{arguments} {maxmemory}")
    assert machine.cli("", "set k v\nsave\ndbsize").split() == ["OK", "OK", "2001"]
    assert info(machine, "data_bytes") < 0.9 * info(machine, "maxmemory")


@pytest.mark.parametrize("is_full", [False, True])
def test_smaller_volume_evicts_only_from_a_full_cache(machine: Machine, is_full: bool) -> None:
    def resize(size: str) -> None:
        remount = "mount", "--options-mode=ignore", "-o", f"remount,size={size}m"
        assert machine.run(*remount, "volume") == ""

    mount(machine, "512m")
    cache = f"{CACHE} --maxmemory {5 if is_full else 20}mb"
    fill = "for i = 1, 2000 do redis.call('set', i, ('v'):rep(2550)) end return 1"
    assert on_node(machine, cache, f'eval "{fill}" 0') == "1"
    resize("170")
    if is_full:
        machine.start(cache)
        machine.wait_for(lambda: info(machine, "data_bytes") < 3 * MIB, "the eviction")
        return
    for _ in range(2):
        assert machine.spawn([*COMMAND, *cache.split()]).wait(HANG_SECONDS) == 3
    resize(re.findall(r"use a volume of (\d+) MiB", machine.log())[-1])
    assert on_node(machine, cache, "dbsize") == "2000"


def test_full_cache_is_restored_onto_an_equal_volume(machine: Machine) -> None:
    mount(machine, "170m")
    node = machine.start(CACHE)
    load = "-t set -r 1000000000 -c 1 -P 50 -d 2100 -n 3000"
    machine.run("redis-benchmark", "-q", *load.split())
    machine.kvcluster("backup take cache.kvbackup --nodes 127.0.0.1:6379")
    stop(node)
    assert machine.run("find", "volume", "-mindepth", "1", "-delete") == ""
    machine.kvcluster(f"restore cache.kvbackup --data-dir {machine.directory}/volume/kvcluster")
    machine.start(CACHE)
    assert info(machine, "data_bytes") > 2 * MIB


def test_quota_in_a_variable_stops_the_swap_too(machine: Machine) -> None:
    on_redis(machine, "", FILL)
    refuse(machine, "", KVSTORE_MAX_DATA_BYTES="4MiB", KVSTORE_MAXMEMORY_POLICY="allkeys-lfu")


def test_restored_dump_is_checked_at_the_next_start(machine: Machine) -> None:
    cache = SMALL_CACHE.removeprefix("--dir volume")
    on_redis(machine, "--dbfilename saved", FILL)
    assert "2000 keys" in machine.kvcluster("restore saved --replace --data-dir kvcluster")
    refuse(machine, cache)
    assert on_node(machine, f"{cache} --maxmemory-policy noeviction", "dbsize") == "2000"
    machine.start(cache)
    machine.wait_for(lambda: info(machine, "evicted_keys"), "the accepted eviction")


def test_restore_refuses_a_stored_quota_that_would_evict(machine: Machine) -> None:
    on_redis(machine, "--dbfilename saved", FILL)
    on_node(machine, "", "config set maxmemory 4mb")
    assert "`CONFIG SET maxmemory" in machine.kvcluster("restore saved --replace")
    assert on_node(machine, "", "dbsize") == "0"


def test_cache_that_was_full_starts_and_evicts(machine: Machine) -> None:
    on_redis(machine, "", FILL)
    machine.start("--maxmemory 1mb --maxmemory-policy allkeys-lru")
    machine.wait_for(lambda: info(machine, "evicted_keys"), "an eviction")


def test_cache_evicts_again_once_a_failed_import_is_given_up(machine: Machine) -> None:
    on_redis(machine, "--dbfilename saved", FILL)
    machine.start("--maxmemory-policy allkeys-lru")
    machine.kvcluster("import saved --port 6379")
    quota = info(machine, "data_bytes") // 2
    assert machine.cli("", f"flushall\nconfig set maxmemory {quota}").split() == ["OK"] * 2
    assert "incomplete" in machine.kvcluster("import saved --port 6379")
    assert "Import ended" in machine.kvcluster("import --finish --port 6379")
    assert machine.cli(f"setrange large {quota // 4} x").isdigit()


def test_import_does_not_end_in_an_eviction(machine: Machine) -> None:
    on_redis(machine, "--dbfilename saved", FILL)
    machine.start("--maxmemory-policy allkeys-lru")
    command = "import saved --port 6379 --replace"
    assert "Imported 2000 keys" in machine.kvcluster(command)
    quota = info(machine, "data_bytes") * 102 // 100
    assert machine.cli("", f"flushall\nconfig set maxmemory {quota}").split() == ["OK"] * 2
    (advice,) = re.findall("`(CONFIG SET .*)`", machine.kvcluster(command))
    assert machine.cli("dbsize") == "2000"
    assert machine.cli(advice) == "OK"
    assert "Imported 2000 keys" in machine.kvcluster(command)
