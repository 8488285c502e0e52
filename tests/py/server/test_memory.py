"""`--memory-bytes` bounds the anonymous memory of real nodes."""

import random
import re
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import pytest
import redis

from kvcluster import LocalCluster
from kvcluster.testing.disk_faults import Operation
from tests.py.support.clusters import StartCluster
from tests.py.support.effort import sized

MIB = 1 << 20
BUDGET = 32 * MIB
OPTIONS = {"memory-bytes": BUDGET}


def anonymous_bytes(cluster: LocalCluster, node: int) -> int:
    match = re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{cluster.pid(node)}/status").read_text())
    assert match
    return int(match[1]) << 10


def connect(cluster: LocalCluster) -> redis.Redis:
    return cluster.node_client(cluster.wait_for_leader(), socket_timeout=60)


def test_random_writes_stay_within_budget(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False, options=OPTIONS)
    limit = anonymous_bytes(cluster, 1) + BUDGET
    keys = random.Random(1)
    with connect(cluster) as client:
        # Large values create many pages. Small values then dirty one page each.
        for size in (1000, 1):
            for _ in range(200):
                client.mset({keys.randbytes(8): b"x" * size for _ in range(200)})
                assert anonymous_bytes(cluster, 1) < limit
    cluster.kill(1)
    cluster.restart(1)
    with connect(cluster) as client:
        assert client.dbsize() == 80_000
    assert anonymous_bytes(cluster, 1) < limit


DELETE_BY_PATTERN = """
for _, key in ipairs(redis.call('KEYS', ARGV[1])) do redis.call('DEL', key) end
"""


@pytest.mark.parametrize(
    "kind",
    [
        "command",
        pytest.param("script", marks=pytest.mark.full),
        pytest.param("transaction", marks=pytest.mark.full),
    ],
)
def test_scattered_delete_stays_within_budget(start_cluster: StartCluster, kind: str) -> None:
    cluster = start_cluster(nodes=1, faults=False, options=OPTIONS)
    limit = anonymous_bytes(cluster, 1) + BUDGET
    keys = [f"key:{number:05}" for number in range(75_000)]
    scattered = keys[::5]  # One key from each of 15,000 pages, which are twice the budget.

    def delete(client: redis.Redis) -> None:
        if kind == "command":
            client.delete(*scattered)
        elif kind == "script":
            client.eval(DELETE_BY_PATTERN, 0, "key:*[05]")
        else:
            with client.pipeline() as transaction:
                for key in scattered:
                    transaction.unlink(key)
                transaction.execute()
        client.save()

    with connect(cluster) as client, ThreadPoolExecutor() as pool:
        for first in range(0, len(keys), 500):
            client.mset(dict.fromkeys(keys[first : first + 500], b"v" * 800))
        client.save()
        deletion = pool.submit(delete, client)
        while wait([deletion], timeout=0.005).not_done:
            assert anonymous_bytes(cluster, 1) < limit
        deletion.result()
    cluster.restart(1)
    with connect(cluster) as client:
        assert client.dbsize() == len(keys) - len(scattered)
    assert anonymous_bytes(cluster, 1) < limit


def test_small_writes_do_not_pin_input_buffers(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    before = anonymous_bytes(cluster, 1)
    with connect(cluster) as client, client.pipeline(transaction=False) as pipeline:
        for _ in range(150):
            for _ in range(10):
                pipeline.get(b"k" * 30_000).incr("counter")
            pipeline.execute()
    assert anonymous_bytes(cluster, 1) < before + 16 * MIB


@pytest.mark.usefixtures("data_in_memory")
def test_value_may_exceed_budget(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False, options={"memory-bytes": 8 * MIB})
    value = b"x" * 10 * MIB
    with connect(cluster) as client:
        for key in "abc":
            client.set(key, value)
            assert client.get(key) == value


@pytest.mark.usefixtures("data_in_memory")
def test_buffers_shrink_after_large_request(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False, options=OPTIONS)
    follower = cluster.wait_for_leader() % 3 + 1
    large = b"x" * 24 * MIB
    limit = anonymous_bytes(cluster, follower) + len(large)
    with cluster.node_client(follower, socket_timeout=60) as client:
        # Large string values are excluded: they dirty many pages, whose buffers LMDB retains.
        commands: list[tuple[str | bytes | int, ...]] = [
            ("SET", large, "long key"),
            ("HSET", "hash", "field", large),
            ("HGET", "hash", "field"),
            ("ZADD", "sorted set", 1, large),
            ("XADD", "stream", "*", "field", large),
            ("EVAL", "return redis.call('RPUSH', KEYS[1], ARGV[1])", 1, "list", large),
            ("PUBLISH", "channel", large),
        ]
        for command in sized(brief=commands[:3], full=commands):
            client.execute_command(*command)
            cluster.wait_for(
                lambda: max(anonymous_bytes(cluster, node) for node in (1, 2, 3)) < limit,
                what=f"memory to be released after {command[0]!s}",
            )


@pytest.mark.usefixtures("data_in_memory")
def test_lagging_follower_catches_up_from_wal(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False, options={**OPTIONS, "retained-log-bytes": 1 << 30})
    leader = cluster.wait_for_leader()
    follower = leader % 3 + 1
    limit = anonymous_bytes(cluster, leader) + BUDGET
    cluster.kill(follower)
    with connect(cluster) as client:
        for number in range(500):
            client.set(str(number), b"x" * 100_000)
    cluster.restart(follower)
    cluster.wait_for_convergence()
    assert anonymous_bytes(cluster, follower) < limit
    assert anonymous_bytes(cluster, leader) < limit
    assert cluster.full_hash(follower) == cluster.full_hash(leader)
    assert "snapshot" not in cluster.log(follower).read_text()


@pytest.mark.usefixtures("data_in_memory")
def test_stalled_checkpoint_triggers_leadership_transfer(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options=OPTIONS)
    leader = cluster.wait_for_leader()
    cluster.disk(leader).hang(Operation.RENAME, file="CURRENT")  # A checkpoint's last step.
    with cluster.client(timeout=60) as client:
        for batch in range(80):
            keys = (f"{batch}:{n}" for n in range(1000))
            client.mset(dict.fromkeys(keys, ""))
    assert "writes have waited" in cluster.log(leader).read_text()
    assert cluster.wait_for_leader() != leader
    cluster.heal_disk(leader)
    cluster.assert_hashes_equal()


@pytest.mark.usefixtures("data_in_memory")
def test_write_stall_does_not_stop_reads(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options=OPTIONS)
    leader = cluster.wait_for_leader()
    for node in cluster.ids:
        cluster.disk(node).hang(Operation.RENAME, file="CURRENT")  # A checkpoint's last step.

    def write() -> None:
        with connect(cluster) as client:
            for batch in range(80):
                client.mset({f"{batch}:{n}": "" for n in range(1000)})

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            cluster.wait_for(lambda: int(cluster.info(leader)["write_stalls"]) > 0, what="a stall")
            for node in 10 * cluster.ids:
                with cluster.node_client(node, socket_timeout=5) as reader:
                    assert reader.exists("0:0")
            assert not writer.done()
        finally:
            cluster.heal()
        writer.result()
    assert cluster.assert_hashes_equal().keys == 80_000
