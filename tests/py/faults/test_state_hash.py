"""A stored byte changes behind a node's checksums. Every comparison of nodes must notice it."""

import json
import sys
from pathlib import Path
from unittest.mock import patch

import pytest

from kvcluster import Corruption, LocalCluster
from kvcluster.learn.demo.failover import FailoverDemo
from kvcluster.learn.gate.week12 import Week12
from kvcluster.native.binaries import find_binary
from tests.harness.commands import capture
from tests.py.support.clusters import StartCluster
from tests.py.support.shell_driver import ShellDriver
from tests.py.support.stored_values import change_last_byte

VALUE, CHANGED = b"a value that ends in 0", b"a value that ends in 1"
NO_SCRUB = {"scrub-interval-seconds": 0}
# Starts a node. When election_test restarts the old leader, it first changes another node's data.
KVSTORE_WRAPPER = """#!{python}
import os, pathlib, sys
flags = dict(zip(sys.argv[1::2], sys.argv[2::2]))
if (data_dir := pathlib.Path(flags["--data-dir"])).exists():
    sys.path.append({repository!r})
    import redis
    from tests.py.support.stored_values import change_last_byte
    peer, address = flags["--peers"].split(",")[0].split("@")
    with redis.from_url("redis://" + address) as client:
        value = client.get("before")
        client.save()
    change_last_byte(data_dir.with_name("node-" + peer), value)
os.execv({kvstore!r}, [*sys.argv, "--scrub-interval-seconds", "0"])
"""


def save_on_follower(cluster: LocalCluster) -> int:
    """Returns a follower that has `VALUE` in its checkpoint."""
    with cluster.client() as client:
        client.set("key", VALUE)
    cluster.wait_for_convergence()
    follower = cluster.followers()[0]
    with cluster.node_client(follower) as node:
        node.save()
    return follower


def diverge(cluster: LocalCluster) -> None:
    """Makes a follower differ in nothing but its data and state hash."""
    follower = save_on_follower(cluster)
    change_last_byte(cluster.data_dir(follower), VALUE)
    assert [record.value for record in cluster.local_range(follower, "key")] == [CHANGED]
    cluster.wait_for(
        lambda: len({cluster.hash(node) for node in cluster.running}) == 1,
        what="waiting for equal checksums",
    )


@pytest.fixture
def diverged(start_cluster: StartCluster) -> LocalCluster:
    cluster = start_cluster(options=NO_SCRUB)
    diverge(cluster)
    return cluster


@pytest.mark.parametrize("stopped", [False, True])
def test_follower_repairs_a_changed_byte(start_cluster: StartCluster, stopped: bool) -> None:
    cluster = start_cluster(options={"scrub-interval-seconds": 1})
    follower = save_on_follower(cluster)
    before = cluster.assert_hashes_equal()
    if stopped:
        assert cluster.stop(follower) == 0
    change_last_byte(cluster.data_dir(follower), VALUE)
    if stopped:
        cluster.restart(follower)

    def nodes_with(name: str) -> set[int]:
        return {event.node for event in cluster.timeline() if event.name == name}

    cluster.wait_for(lambda: nodes_with("repaired"), what="waiting for the repair")
    assert nodes_with("damaged") == nodes_with("repaired") == {follower}
    assert cluster.assert_hashes_equal().state == before.state
    assert [record.value for record in cluster.local_range(follower)] == [VALUE]


def test_assert_hashes_equal_fails(diverged: LocalCluster) -> None:
    with pytest.raises(Corruption, match="the state hashes differ at index") as failure:
        diverged.assert_hashes_equal()
    _, difference = str(failure.value).splitlines()
    assert difference.startswith("  key b'key': ")
    assert f"string {VALUE!r} on nodes " in difference
    assert f"string {CHANGED!r} on node " in difference


def test_mismatch_names_a_node_that_refuses_reads(diverged: LocalCluster) -> None:
    with diverged.client() as client:
        client.execute_command("ACL", "SETUSER", "default", "-scan")
    with pytest.raises(Corruption, match="the keys of node 1 cannot be read"):
        diverged.assert_hashes_equal()


def test_each_node_hashes_once_after_the_indexes_agree(cluster: LocalCluster) -> None:
    lagging = [cluster.hash(1)] * 5
    save_on_follower(cluster)
    current = cluster.hash
    with (
        patch.object(
            cluster, "hash", lambda n: lagging.pop() if n == 1 and lagging else current(n)
        ),
        patch.object(cluster, "full_hash", wraps=cluster.full_hash) as full_hash,
    ):
        common = cluster.assert_hashes_equal()
    assert not lagging
    assert full_hash.call_count == 3
    assert common.state == cluster.full_hash(1).state


def test_shell_reports_the_difference(diverged: LocalCluster) -> None:
    driver = ShellDriver(diverged)
    try:
        assert "DIFFERENT state hashes" in driver.run_failing("hash")
    finally:
        driver.router.close()


def test_kv_client_prints_different_hashes(diverged: LocalCluster) -> None:
    hashes = {diverged.address(node): diverged.full_hash(node).state for node in diverged.ids}
    assert len(set(hashes.values())) == 2
    for address, state in hashes.items():
        program = find_binary("kv_client"), "--nodes", address
        assert capture(*program, "hash").stdout.endswith(f"\nstate: {state}\nkeys: 1\n")
        assert json.loads(capture(*program, "--json", "hash").stdout)["result"]["state"] == state


@pytest.mark.usefixtures("data_in_memory")
def test_demo_and_gate_fail(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    check_hashes = FailoverDemo.check_hashes

    def diverge_and_check(demo: FailoverDemo) -> str:
        diverge(demo.cluster)
        return check_hashes(demo)

    monkeypatch.setattr(FailoverDemo, "cluster_options", {"options": NO_SCRUB})
    monkeypatch.setattr(FailoverDemo, "check_hashes", diverge_and_check)
    verdict = Week12(tmp_path).run(lambda _: None)[6]
    assert not verdict.passed
    assert "step 3 failed: the state hashes differ" in str(verdict)


@pytest.mark.usefixtures("data_in_memory")
def test_election_test_fails(tmp_path: Path, repository: Path) -> None:
    wrapper, kvstore = tmp_path / "kvstore", str(find_binary("kvstore"))
    wrapper.write_text(
        KVSTORE_WRAPPER.format(python=sys.executable, repository=str(repository), kvstore=kvstore)
    )
    wrapper.chmod(0o755)
    result = capture(find_binary("election_test"), "--kvstore", wrapper, timeout=100)
    assert result.returncode == 1
    assert "differ at index" in result.stdout.splitlines()[-1]
