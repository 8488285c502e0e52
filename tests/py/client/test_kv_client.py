"""`kv_client` on real nodes: outcomes, exit codes and status."""

import json
import re
import subprocess
from pathlib import Path

import pytest

from kvcluster import LocalCluster
from kvcluster.native.binaries import find_binary
from kvcluster.process.node import NodeProcess, plan_node
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.waiting import wait_until
from tests.py.support.clusters import StartCluster

WRITE_THEN_FAIL = "redis.call('INCR', 'n') return redis.error_reply(ARGV[1])"


def command(cluster: LocalCluster, *args: str) -> list[str]:
    return [str(find_binary("kv_client")), "--nodes", ",".join(cluster.nodes), *args]


def run_client(*args: str) -> tuple[int, str]:
    command = [str(find_binary("kv_client")), *args]
    result = subprocess.run(command, capture_output=True, text=True)
    return result.returncode, result.stdout + result.stderr


def run(cluster: LocalCluster, *args: str) -> tuple[int, str]:
    return run_client("--nodes", ",".join(cluster.nodes), *args)


@pytest.mark.parametrize("mode", ["proxy", "reject"])
def test_failed_script_reports_whether_it_wrote(start_cluster: StartCluster, mode: str) -> None:
    cluster = start_cluster(options={"follower-mode": mode})
    leader = cluster.wait_for_leader()
    follower = next(node for node in cluster.ids if node != leader)
    evaluate = ("--nodes", cluster.address(follower), "raw", "eval")
    errors = ("ERR x", "TRYAGAIN x", "MOVED 1 127.0.0.1:1", "UNCERTAIN x", "NOPERM 'kv.once'")
    for error in errors:
        assert run_client(*evaluate, WRITE_THEN_FAIL, "0", error) == (
            4,
            f"kv_client: applied: SCRIPTFAILED applied=1 {error}\n",
        )
        assert run_client(*evaluate, "return redis.error_reply(ARGV[1])", "0", error) == (
            2,
            f"kv_client: not applied: SCRIPTFAILED applied=0 {error}\n",
        )
    for _ in range(2):
        session = ("--client-id", "app1", "--seq", "1")
        assert run_client(*session, *evaluate, WRITE_THEN_FAIL, "0", "ERR x")[0] == 4
    assert run(cluster, "get", "n") == (0, f"{len(errors) + 1}\n")


def test_failed_script_has_unknown_outcome_without_session(
    start_cluster: StartCluster,
) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    run(cluster, "raw", "ACL", "SETUSER", "app", "on", "nopass", "~*", "+eval", "+incr")
    code, output = run(cluster, "--user", "app", "raw", "EVAL", WRITE_THEN_FAIL, "0", "TRYAGAIN x")
    assert (code, output.startswith("kv_client: outcome unknown: ")) == (4, True), output
    assert run(cluster, "get", "n") == (0, "1\n")


def test_node_that_is_down_does_not_hide_tls_error(start_cluster: StartCluster) -> None:
    cluster = start_cluster(tls=True)
    cluster.kill(3)
    code, output = run(cluster, "--tls", "--timeout-ms", "3000", "put", "k", "v")
    assert code == 3
    assert "certificate" in output
    assert f"{cluster.address(3)}: cannot connect" in output


def test_status_fits_screen_and_shows_all_fields_on_request(
    shared_cluster: LocalCluster,
) -> None:
    shared_cluster.wait_for_convergence()
    leader = shared_cluster.wait_for_leader()  # Only the leader reports cluster health.
    code, text = run_client("--nodes", shared_cluster.address(leader), "status")
    lines = text.splitlines()
    assert (code, len(lines) <= 23, max(map(len, lines)) <= 80) == (0, True, True), text
    assert lines[0].startswith("all is well")
    assert f"leader: {leader}" in lines
    assert sum(bool(re.match(r"\d+ +follower ", line)) for line in lines) == 2
    assert "wal_bytes" in run(shared_cluster, "status", "--all")[1]
    assert json.loads(run(shared_cluster, "--json", "status")[1])["result"]["storage"]["wal_bytes"]


def test_status_names_unresponsive_member(start_cluster: StartCluster) -> None:
    cluster = start_cluster()
    leader = cluster.wait_for_leader()
    paused = next(node for node in cluster.ids if node != leader)
    cluster.pause(paused)

    def lines() -> list[str]:
        return run_client("--nodes", cluster.address(leader), "status")[1].splitlines()

    cluster.wait_for(lambda: "not responding" in lines()[0], what="a warning")
    assert f"cannot reach node {paused}" in lines()[0]
    assert any(re.match(rf"{paused} +not responding", line) for line in lines())


def test_write_before_bootstrap_is_not_applied(
    tmp_path: Path,
) -> None:
    ports = {node: ReservedPort() for node in (1, 2, 3)}
    spec = plan_node(
        1,
        program=find_binary("kvstore"),
        directory=tmp_path,
        port=ports[1].number,
        peers={node: ("127.0.0.1", ports[node].number) for node in (2, 3)},
        flags={},
    )
    node = NodeProcess(spec)
    addresses = ",".join(f"127.0.0.1:{port.number}" for port in ports.values())
    targets = (("--port", str(ports[1].number)), ("--nodes", addresses))
    session = ("--client-id", "app1", "--seq", "1")
    try:
        wait_until(
            lambda: not node.running or "pong" in run_client(*targets[0], "ping")[1].lower(),
            "the node to start",
            logs=[spec.log],
        )
        assert node.running, spec.log.read_text()
        for args in ((*target, *extra) for target in targets for extra in ((), session)):
            code, output = run_client(*args, "--timeout-ms", "2000", "put", "k", "v")
            assert (code, output.startswith("kv_client: not applied: ")) == (3, True), output
            assert "bootstrapping" in output
    finally:
        node.kill()
        for port in ports.values():
            port.release()


def test_output_error_is_reported(shared_cluster: LocalCluster) -> None:
    assert run(shared_cluster, "put", "k", "v" * 100_000)[0] == 0
    with Path("/dev/full").open("w") as full:
        for args, code in ((("get", "k"), 3), (("incr", "n"), 4)):
            result = subprocess.run(
                command(shared_cluster, *args), stdout=full, stderr=subprocess.PIPE, text=True
            )
            assert result.returncode == code
            assert "cannot write the output: No space left" in result.stderr
    assert run(shared_cluster, "get", "n") == (0, "1\n")


def test_hash_works_on_every_node(shared_cluster: LocalCluster) -> None:
    for address in shared_cluster.nodes:
        code, output = run_client("--nodes", address, "hash")
        assert code == 0, output
        assert re.search(r"^index: \d+$", output, re.MULTILINE), output
