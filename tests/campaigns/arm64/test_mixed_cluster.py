"""Nodes on x86-64 and on emulated ARM64 compute the same state. Run by ./dev test --arm64."""

import random
import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvcluster import LocalCluster
from tests.campaigns.golden import workload
from tests.campaigns.golden.contents import connect, run
from tests.harness import BUILD
from tests.harness.differential import with_error_texts
from tests.harness.resp import Connection
from tests.py.support.differential_bitmap_hll_geo_sort import computed_command
from tests.py.support.differential_commands import Commands

X86_NODE, ARM_NODE, LAGGING_NODE = 1, 2, 3
BATCHES = 20
COMMANDS_PER_BATCH = 150
TIMEOUT_SECONDS = 60
# These sizes make a stopped node fall behind the log, so that it needs a snapshot.
OPTIONS = {"retained-log-bytes": 1, "wal-segment-bytes": 131_072}
EDGE_NUMBERS = ["inf", "-inf", "nan", "-0", "4.9e-324", "1.7e308", "1e4000", "0x1.8p63", "-1e19"]
# The results of Lua's own arithmetic and conversions depend on the architecture.
SCRIPT = """local a, b = tonumber(ARGV[1]), tonumber(ARGV[2])
return redis.call('RPUSH', KEYS[1], a % b, a ^ b, math.sin(a), tostring(0 / 0),
    string.format('%d %x', a, b), struct.pack('d', a * 0), cmsgpack.pack(a / b))"""
READS = re.compile(r"GEO(POS|HASH|DIST|SEARCH|RADIUS.*_RO)|PFCOUNT|BIT(POS|COUNT|FIELD_RO)|LCS")


def numeric_command(rng: random.Random) -> list[str]:
    """Returns a write whose result depends on rounding, on a conversion or on the sign of char."""
    a, b, c = (
        rng.choice(EDGE_NUMBERS)
        if rng.random() < 0.1
        else repr(rng.uniform(-1, 1) * 10.0 ** rng.randint(-20, 20))
        for _ in range(3)
    )
    key, other = rng.sample(["scores:a", "scores:b", "scores:c"], 2)
    name = "".join(rng.choices("az\x7fé€", k=2))
    combine = rng.choice(["ZUNIONSTORE", "ZINTERSTORE"])
    return rng.choice(
        [
            ["INCRBYFLOAT", f"float:{name}", a],
            ["HINCRBYFLOAT", "floats", name, a],
            ["ZADD", key, a, name, b, name[0], c, name[1]],
            ["ZINCRBY", key, a, name],
            [combine, f"combined:{name}", "2", key, other, "WEIGHTS", a, b],
            ["GEOSEARCHSTORE", f"near:{name}", key, "FROMLONLAT", "0", "0", "BYRADIUS", a, "km"],
            ["SORT", key, "ALPHA", "STORE", f"sorted:{name}"],
            ["PFADD", "names", name * rng.randint(1, 9)],
            ["EVAL", SCRIPT, "1", "results", a, b],
        ]
    )


@pytest.fixture
def arm_bin_dir(tmp_path: Path) -> Path:
    """A directory whose `kvstore` runs the ARM64 build in the emulator."""
    cache = (BUILD / "arm64" / "CMakeCache.txt").read_text()
    [emulator] = re.findall(r"^CMAKE_CROSSCOMPILING_EMULATOR:\w+=(.*)", cache, re.MULTILINE)
    command = shlex.join([*emulator.split(";"), str(BUILD / "arm64" / "kvstore")])
    (tmp_path / "kvstore").write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    (tmp_path / "kvstore").chmod(0o755)
    return tmp_path


@pytest.fixture
def cluster(arm_bin_dir: Path) -> Iterator[LocalCluster]:
    with LocalCluster(
        faults=False, election_timeout_ms=(2000, 4000), options=OPTIONS, bin_dir=BUILD
    ) as nodes:
        nodes.restart(ARM_NODE, bin_dir=arm_bin_dir)
        nodes.wait_for_convergence(timeout=TIMEOUT_SECONDS)
        assert nodes.info(X86_NODE)["os"].endswith("x86_64")
        assert nodes.info(ARM_NODE)["os"].endswith("aarch64")
        yield nodes


def write_randomly(cluster: LocalCluster, seed: int) -> None:
    """Writes through both architectures, and compares their hashes and their replies to reads."""
    rng, commands = random.Random(seed), Commands(seed)
    with (
        Connection(cluster.port(X86_NODE)) as x86,
        Connection(cluster.port(ARM_NODE)) as arm,
    ):
        for _ in range(BATCHES):
            for _ in range(COMMANDS_PER_BATCH // 3):
                connection, computed = rng.choice([x86, arm]), computed_command(rng)
                for command in (*commands.draw(), numeric_command(rng), computed):
                    connection.call(command)
                if READS.fullmatch(computed[0]):
                    replies = [with_error_texts(node.call(computed)) for node in (x86, arm)]
                    assert replies[0] == replies[1], computed
            cluster.assert_hashes_equal(timeout=TIMEOUT_SECONDS)
        # Errors are expected among the random commands, but not for all of them.
        assert x86.call(["EXISTS", "floats", "scores:a", "names", "results", "map"]) == 5


@pytest.mark.timeout(600)
@pytest.mark.parametrize("leader", [X86_NODE, ARM_NODE], ids=["x86-leader", "arm-leader"])
def test_architectures_have_equal_hashes(
    cluster: LocalCluster, arm_bin_dir: Path, leader: int
) -> None:
    bin_dirs = {X86_NODE: BUILD, ARM_NODE: arm_bin_dir}
    follower = X86_NODE + ARM_NODE - leader
    cluster.restart(LAGGING_NODE, bin_dir=bin_dirs[leader])
    cluster.wait_for_convergence(timeout=TIMEOUT_SECONDS)
    with cluster.client(timeout=TIMEOUT_SECONDS) as client:
        client.execute_command("KV.TRANSFER", leader)
    cluster.wait_for_leader(among=[leader], timeout=TIMEOUT_SECONDS)
    term = cluster.status(leader).term

    with connect(cluster) as connection:
        workload.write(connection, "checkpoint")
        run(connection, "KV.IMPORT FINISH")
    cluster.wait_for_convergence(timeout=TIMEOUT_SECONDS)
    with cluster.node_client(LAGGING_NODE) as lagging:
        lagging.save()
    write_randomly(cluster, seed=leader)

    # The other architecture opens this node's checkpoint and replays its log.
    cluster.restart(LAGGING_NODE, bin_dir=bin_dirs[follower])
    cluster.assert_hashes_equal(timeout=TIMEOUT_SECONDS)

    # The node then installs a snapshot from the leader, whose architecture differs from its own.
    cluster.kill(LAGGING_NODE)
    write_randomly(cluster, seed=10 + leader)
    with cluster.node_client(leader) as node:
        node.save()
    earlier = set(cluster.timeline())
    cluster.restart(LAGGING_NODE)
    cluster.assert_hashes_equal(timeout=TIMEOUT_SECONDS)
    events = cluster.timeline()
    assert (LAGGING_NODE, "snapshot_installed") in {(e.node, e.name) for e in {*events} - earlier}

    # A node that diverges repairs itself, after which the hashes are equal again.
    assert not [event for event in events if event.name in {"damaged", "diverged", "repair"}]
    assert cluster.status(leader).term == term
