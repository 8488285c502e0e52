"""A node that cannot serve sends its Redis clients away, and keeps those that have chosen it."""

import shutil
import time
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from kvcluster import LocalCluster
from tests.harness.resp import Connection
from tests.harness.servers import redis_server
from tests.py.support.clusters import PatientCluster, StartCluster
from tests.py.support.http import get
from tests.py.support.outages import replies_until_closed
from tests.py.support.timing import SHORT_ELECTION_MS

NODE = 1
LOGIN = ["AUTH", "secret"]


@pytest.fixture(scope="module", params=["no leader", "no disk"])
def unavailable(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[LocalCluster]:
    """A cluster in which NODE cannot serve."""
    password = tmp_path_factory.mktemp("secrets") / "password"
    password.write_text("secret")
    options = {
        "requirepass-file": str(password),
        "http-port": 0,
        "leader-wait-ms": 500,
        "replace-lost-disk-seconds": 3600,
    }
    with PatientCluster(faults=False, options=options) as cluster:
        if request.param == "no leader":
            cluster.kill(2)
            cluster.kill(3)
        else:
            cluster.kill(NODE)
            shutil.rmtree(cluster.data_dir(NODE))
            cluster.restart(NODE)
        cluster.status(NODE)
        cluster.wait_for(lambda: "LOADING" in str(ask(cluster, ["PING"])), what="the outage")
        yield cluster


def ask(cluster: LocalCluster, *commands: list[str]) -> list[Any]:
    """Logs in on a new connection, and returns the replies to the commands."""
    with Connection(cluster.port(NODE), encoding="utf-8") as client:
        login, *replies = client.pipeline([LOGIN, *commands])
    assert login == "OK"
    return replies


def commands_accepted_while_loading() -> list[list[str]]:
    """Returns a call of each command and subcommand that has the flag `loading` in Redis."""
    with redis_server() as server, Connection(server.port, encoding="utf-8") as client:
        table = client.call(["COMMAND"])
    rows = [row for command in table for row in command[9] or [command] if "loading" in row[2]]
    return [(row[0].split("|") + ["1"] * abs(row[1]))[: abs(row[1])] for row in rows]


def test_ping_fails_and_info_reports_loading(unavailable: LocalCluster) -> None:
    ping, info = ask(unavailable, ["PING"], ["INFO"])
    assert str(ping).startswith("LOADING ")
    assert "loading:1" in info.splitlines()


def test_node_is_alive_but_not_ready(unavailable: LocalCluster) -> None:
    assert get(unavailable, NODE, "/healthz")[0] == 200
    assert get(unavailable, NODE, "/readyz")[0] == 503


def test_idle_redis_client_is_closed_within_two_seconds(unavailable: LocalCluster) -> None:
    def is_closed_in_time() -> bool:  # A stall of the machine may spoil one measurement.
        with Connection(unavailable.port(NODE)) as client:
            opened_at = time.monotonic()
            client.send([LOGIN])
            assert replies_until_closed(client) == [b"OK"]
            return time.monotonic() - opened_at < 2

    unavailable.wait_for(is_closed_in_time, what="a close in time")


def test_no_command_that_redis_accepts_while_loading_gets_loading(
    unavailable: LocalCluster,
) -> None:
    commands = commands_accepted_while_loading()
    assert ["subscribe", "1"] in commands and ["config", "get", "1"] in commands
    # These commands would exempt the connection, or change the node for the other commands.
    excluded = (["readonly"], ["client", "pause", "1"])
    with ExitStack() as stack:
        clients = {}
        for command in (each for each in commands if each not in excluded):
            client = clients[" ".join(command)] = Connection(unavailable.port(NODE))
            stack.enter_context(client).send([LOGIN, command])
        replies = {line: replies_until_closed(client)[1:] for line, client in clients.items()}
    refusals = {
        line: reply
        for line, received in replies.items()
        for reply in received
        if str(reply).startswith(("LOADING", "TRYAGAIN", "CLUSTERDOWN"))
    }
    assert refusals == {}


def test_connections_that_chose_the_node_stay(unavailable: LocalCluster) -> None:
    choices = (["KV.HELLO"], ["READONLY"], ["SENTINEL", "MASTERS"])
    with ExitStack() as stack:
        clients = []
        for choice in choices:
            clients.append(stack.enter_context(Connection(unavailable.port(NODE))))
            clients[-1].pipeline([LOGIN, choice, ["SET", "k", "v"]])
        assert replies_until_closed(stack.enter_context(Connection(unavailable.port(NODE)))) == []
        assert [client.call(["PING"]) for client in clients] == [b"PONG"] * len(choices)


async def test_node_clients_of_kvcluster_stay(unavailable: LocalCluster) -> None:
    address = unavailable.address(NODE)
    with unavailable.client() as client, client.node_client(address) as node:
        assert node.ping()
    async with unavailable.async_client() as other, other.node_client(address) as async_node:
        assert await async_node.ping()


def test_waiting_commands_get_the_reason_before_the_close(start_cluster: StartCluster) -> None:
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS, options={"leader-wait-ms": 2000})
    node = cluster.followers()[0]
    with ExitStack() as stack:
        clients = [stack.enter_context(Connection(cluster.port(node))) for _ in range(3)]
        cluster.partition()
        cluster.wait_for(lambda: not cluster.status(node).leader, what="the outage")
        for client, command in zip(clients, ("GET k", "SET k v", "BLPOP k 0"), strict=True):
            client.send([command.split()])
        for client in clients:
            [reason] = map(str, replies_until_closed(client))
            assert reason.startswith("LOADING ") and "no leader" in reason
