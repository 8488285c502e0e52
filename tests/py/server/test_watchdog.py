"""A script that cannot be interrupted costs one restart of a node."""

import hashlib

import pytest
import redis

from tests.py.support.clusters import StartCluster

# One call of math.max converts 7,000 numbers of 4 MiB each, which takes about a minute. The
# script must reach that call within its time limit.
STUCK = "local t = {} for i = 1, 7000 do t[i] = ARGV[1] end return math.max(unpack(t))"
NUMBER = "0" * (4 << 20)


@pytest.mark.parametrize("command", ["EVAL", pytest.param("EVAL_RO", marks=pytest.mark.full)])
@pytest.mark.usefixtures("data_in_memory")
def test_stuck_script_restarts_node(start_cluster: StartCluster, command: str) -> None:
    options = {"max-execution-time-ms": 500, "min-watchdog-time-ms": 1000}
    cluster = start_cluster(nodes=1, faults=False, options=options)
    with cluster.client() as client:
        client.execute_command("ACL", "SETUSER", "alice", "on", ">secret", "~*", "+@all")
        client.set("k", "v")
    with (
        cluster.node_client(1, username="alice", password="secret", socket_timeout=60) as alice,
        pytest.raises(redis.ConnectionError),
    ):
        alice.execute_command(command, STUCK, 0, NUMBER)
    assert cluster.wait_for_exit(1) == 6
    sha = hashlib.sha1(STUCK.encode()).hexdigest()
    last_line = cluster.log(1).read_text().splitlines()[-1]
    assert f"cannot be interrupted (command {command.lower()} {sha}, user alice)" in last_line

    cluster.restart(1)
    with cluster.client() as client:
        assert client.getset("k", "w") == b"v"
