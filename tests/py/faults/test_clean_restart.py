"""A start after a clean stop or a kill skips the records, and still repairs damaged data."""

import os
import re
import signal
from collections.abc import Callable
from pathlib import Path

import pytest
import redis

from kvcluster import LocalCluster
from tests.py.support.clusters import StartCluster
from tests.py.support.timing import wait_for_log

SKIPPED_CHECK = "the checkpoint was closed cleanly"
PAGE_BYTES = min(os.sysconf("SC_PAGE_SIZE"), 32_768)
DATA = {f"key:{number:03}": f"value:{number:03}".encode() * 20 for number in range(500)}


def connect(cluster: LocalCluster, node: int) -> redis.Redis:
    return cluster.node_client(node, socket_timeout=30)


def data_file(cluster: LocalCluster, node: int) -> Path:
    return next(cluster.data_dir(node).glob("checkpoint-*/data.mdb"))


def fill_and_stop(cluster: LocalCluster, node: int) -> None:
    cluster.wait_for_leader()
    with connect(cluster, node) as client:
        client.config_set("max-data-bytes", 123456789012)
        client.mset(DATA)
        cluster.wait_for_convergence()
        client.save()
    assert cluster.stop(node) == 0


def damage_silently(path: Path, change: Callable[[bytes], bytes]) -> None:
    """Changes the file as a faulty device would, without a new modification time."""
    status, original = path.stat(), path.read_bytes()
    assert change(original) != original
    path.write_bytes(change(original))
    os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))


def change_value(pages: bytes) -> bytes:
    return pages.replace(b"value:250", b"VALUE:250")


def change_key(pages: bytes) -> bytes:
    return pages.replace(b"key:250", b"kez:250")


def change_setting(pages: bytes) -> bytes:
    """Damages a record that the node reads while it starts."""
    return pages.replace(b"123456789012", b"123456789013")


def zero_page(pages: bytes) -> bytes:
    start = pages.index(b"value:250") // PAGE_BYTES * PAGE_BYTES
    return pages[:start] + bytes(PAGE_BYTES) + pages[start + PAGE_BYTES :]


def enlarge_value(pages: bytes) -> bytes:
    """Makes the first value of a page extend beyond the end of the file."""
    page = pages.index(b"value:250") // PAGE_BYTES * PAGE_BYTES
    node = page + int.from_bytes(pages[page + 16 : page + 18], "little")
    return pages[: node + 3] + b"\x01" + pages[node + 4 :]


def truncate(pages: bytes) -> bytes:
    return pages[: len(pages) // 2]


@pytest.mark.parametrize("change", [change_value, change_key, change_setting, zero_page, truncate])
def test_stopped_follower_repairs_damaged_file(
    cluster: LocalCluster, change: Callable[[bytes], bytes]
) -> None:
    victim = cluster.followers()[0]
    fill_and_stop(cluster, victim)
    damage_silently(data_file(cluster, victim), change)
    cluster.restart(victim)
    log = cluster.log(victim)
    cluster.wait_for(lambda: "repaired:" in log.read_text(), what="the repair")
    assert "corruption detected" in log.read_text()
    assert (SKIPPED_CHECK in log.read_text()) == (change is not truncate)
    assert cluster.assert_hashes_equal().keys == len(DATA)
    assert len({cluster.full_hash(node) for node in cluster.ids}) == 1


def test_node_that_found_damage_checks_file_at_next_start(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    fill_and_stop(cluster, 1)
    damage_silently(data_file(cluster, 1), change_value)
    cluster.restart(1)
    assert cluster.wait_for_exit(1) > 0
    cluster.restart(1)
    cluster.wait_for_leader()
    wait_for_log(cluster, 1, "the checkpoint is rebuilt from the log")
    assert cluster.log(1).read_text().count(SKIPPED_CHECK) == 1
    with connect(cluster, 1) as client:
        assert client.mget(list(DATA)) == list(DATA.values())


def test_node_without_scrub_checks_file_at_every_start(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, options={"scrub-interval-seconds": 0})
    fill_and_stop(cluster, 1)
    cluster.restart(1)
    cluster.wait_for_leader()
    assert SKIPPED_CHECK not in cluster.log(1).read_text()


def test_start_reads_file_only_after_crash(start_cluster: StartCluster) -> None:
    short_log = {"memory-bytes": 16 << 20, "retained-log-bytes": 1}
    cluster = start_cluster(nodes=1, faults=False, options=short_log)
    with connect(cluster, cluster.wait_for_leader()) as client:
        for batch in range(100):
            client.mset({f"{batch}:{number}": b"v" * 1000 for number in range(300)})
        client.save()
    size = data_file(cluster, 1).stat().st_size

    def restart() -> tuple[int, int]:
        """Returns the bytes and calls of read(2) and its variants. The scrub uses a map instead."""
        cluster.restart(1)
        cluster.wait_for_leader()
        io = dict(re.findall(r"(\w+): (\d+)", Path(f"/proc/{cluster.pid(1)}/io").read_text()))
        return int(io["rchar"]), int(io["syscr"])

    assert cluster.stop(1) == 0
    clean_bytes, clean_calls = restart()
    assert clean_bytes < size / 4
    cluster.kill(1)
    assert restart()[0] - clean_bytes < size / 100
    os.kill(cluster.pid(1), signal.SIGABRT)
    cluster.wait_for_exit(1)
    crashed_bytes, crashed_calls = restart()
    assert size / 2 < crashed_bytes - clean_bytes < size * 1.2
    assert crashed_calls - clean_calls < size / 65_536


def test_fatal_signal_causes_one_full_check(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    for skipped, fatal in enumerate([signal.SIGSEGV, signal.SIGBUS, signal.SIGILL]):
        for number, expected in (fatal, skipped), (signal.SIGKILL, skipped + 1):
            os.kill(cluster.pid(1), number)
            assert cluster.wait_for_exit(1) == -number
            cluster.restart(1)
            cluster.wait_for_leader()
            wait_for_starts(cluster, 2 + skipped + expected)
            assert cluster.log(1).read_text().count(SKIPPED_CHECK) == expected


def wait_for_starts(cluster: LocalCluster, count: int) -> None:
    cluster.wait_for(
        lambda: sum(event.name == "listening" for event in cluster.timeline()) == count,
        what="the log of the start",
    )


def test_page_that_crashes_a_killed_node_is_repaired(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    fill_and_stop(cluster, 1)
    cluster.restart(1)
    cluster.wait_for_leader()
    cluster.kill(1)
    damage_silently(data_file(cluster, 1), enlarge_value)
    cluster.restart(1)
    assert cluster.wait_for_exit(1) == -signal.SIGBUS
    cluster.restart(1)
    with connect(cluster, cluster.wait_for_leader()) as client:
        assert client.mget(list(DATA)) == list(DATA.values())
