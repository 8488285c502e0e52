"""A node reports corruption on its disk and repairs it automatically."""

from pathlib import Path

import pytest

from kvcluster import Client, LocalCluster
from tests.py.support.clusters import StartCluster


def flip_bit(path: Path, offset: int) -> None:
    """Flips one bit of the byte at `offset`."""
    with path.open("r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 0x10]))


def fill(cluster: LocalCluster, client: Client, count: int = 50) -> None:
    for number in range(count):
        client.put(f"key{number}", f"value {number}")
        cluster.wait_for_convergence()  # Damage in a large last batch would look like a torn write.


def wait_until_repaired(cluster: LocalCluster, node: int) -> None:
    """Waits until the damaged node serves again and all hashes are equal."""
    cluster.wait_for(lambda: cluster.status(node).phase == "serving", what="the repair")
    cluster.assert_hashes_equal()


@pytest.mark.parametrize(
    "offset",
    [
        pytest.param(16, marks=pytest.mark.full),
        600,
        pytest.param(1500, marks=pytest.mark.full),
        pytest.param(3000, marks=pytest.mark.full),
    ],
)
@pytest.mark.usefixtures("data_in_memory")
def test_corrupt_log_is_repaired_automatically(
    cluster: LocalCluster, client: Client, offset: int
) -> None:
    fill(cluster, client)
    victim = cluster.followers()[0]
    cluster.kill(victim)
    flip_bit(cluster.data_dir(victim) / "wal" / "segment-0000000001", offset)
    cluster.restart(victim)
    wait_until_repaired(cluster, victim)
    log = cluster.log(victim).read_text()
    assert (
        "corruption detected: wal/segment-0000000001, offset" in log
        or "segment header (offset 0)" in log
    )
    assert client.get("key7") == b"value 7"


@pytest.mark.parametrize(
    "page",
    [
        1,
        pytest.param(2, marks=pytest.mark.full),
        3,
        pytest.param(5, marks=pytest.mark.full),
        pytest.param(8, marks=pytest.mark.full),
    ],
)
def test_corrupt_checkpoint_is_repaired_automatically(
    start_cluster: StartCluster, page: int
) -> None:
    cluster = start_cluster(options={"memtable-bytes": 1 << 20})
    with cluster.client() as client:
        for number in range(60):
            client.put(f"large{number}", b"v" * 65536)
        cluster.wait_for_convergence()
        victim = cluster.followers()[0]
        cluster.stop(victim)
        data_file = next(cluster.data_dir(victim).glob("checkpoint-*/data.mdb"))
        flip_bit(data_file, page * 4096 + 20)
        cluster.restart(victim)
        wait_until_repaired(cluster, victim)
        assert client.get("large7") == b"v" * 65536


def test_corrupt_identity_file_prevents_startup(cluster: LocalCluster, client: Client) -> None:
    fill(cluster, client, 5)
    victim = cluster.followers()[0]
    cluster.kill(victim)
    flip_bit(cluster.data_dir(victim) / "identity", 30)
    cluster.restart(victim)
    assert cluster.wait_for_exit(victim) > 0
    assert "identity" in cluster.log(victim).read_text()
    client.put("still", "writable")
