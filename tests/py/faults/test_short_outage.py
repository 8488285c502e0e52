"""Who waits for a leader, and for how long. The outages here never end by themselves."""

import asyncio
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvcluster import Unavailable
from kvcluster.asyncio import Client as AsyncClient
from kvcluster.client.sync import Client
from kvcluster.native.binaries import find_binary
from tests.harness.commands import capture
from tests.harness.resp import Connection
from tests.py.support.clusters import StartCluster
from tests.py.support.outages import (
    ENDLESS,
    LONG_ABSENCE_MS,
    cut_all_links,
    outlast_an_election,
    serve_without,
)
from tests.py.support.timing import SHORT_ELECTION_MS

pytestmark = pytest.mark.usefixtures("data_in_memory")

NEW_USER = ["ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all"]


@pytest.mark.parametrize("on_leader", [True, False])
def test_redis_clients_see_only_a_pause(start_cluster: StartCluster, on_leader: bool) -> None:
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS, options=ENDLESS)
    node = cluster.wait_for_leader() if on_leader else cluster.followers()[0]
    expected: dict[str, list[object]] = {
        "INCR a, GET a, INCR a": [1, b"1", 2],
        "WATCH b, MULTI, INCR b, EXEC": [b"OK", b"OK", b"QUEUED", [1]],
        "EVAL return(1) 0": [1],
        "AUTH app secret, GET c": [b"OK", None],
        "SUBSCRIBE news": [[b"subscribe", b"news", 1]],
        "BLPOP later 0": [[b"later", b"job"]],
        "RPUSH later job, RPUSH earlier job": [1, 1],
    }
    with ExitStack() as stack:
        worker, *clients = (
            stack.enter_context(Connection(cluster.port(node))) for _ in range(1 + len(expected))
        )
        assert worker.call(NEW_USER) == b"OK"
        worker.send([["BLPOP", "earlier", 0]])
        cut_all_links(cluster)
        for client, pipeline in zip(clients, expected, strict=True):
            client.send(command.split() for command in pipeline.split(", "))
        outlast_an_election(cluster, node)
        cluster.heal()
        for client, replies in zip(clients, expected.values(), strict=True):
            assert [client.receive() for _ in replies] == replies
        assert worker.receive() == [b"earlier", b"job"]


@pytest.mark.parametrize("fault", ["kill the leader", "pause the leader", "cut all links"])
def test_remaining_nodes_close_no_connection(start_cluster: StartCluster, fault: str) -> None:
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS, options=ENDLESS)
    leader = cluster.wait_for_leader()
    nodes = cluster.ids if fault == "cut all links" else set(cluster.ids) - {leader}
    with ExitStack() as stack:
        clients = [stack.enter_context(Connection(cluster.port(node))) for node in nodes]
        assert [client.call(["SET", "k", "v"]) for client in clients] == [b"OK"] * len(nodes)
        if fault == "cut all links":
            cut_all_links(cluster)
            for _ in range(2):  # An absence of this length would close the connections.
                outlast_an_election(cluster, leader)
            cluster.heal()
        else:
            (cluster.kill if fault == "kill the leader" else cluster.pause)(leader)
            serve_without(cluster, leader, LONG_ABSENCE_MS)
        cluster.wait_for_leader(among=nodes)
        assert [client.call(["INCR", "n"]) for client in clients] == [*range(1, len(nodes) + 1)]


@pytest.mark.parametrize(
    "first",
    [
        "INCR n",
        "AUTH app secret",
        pytest.param("WATCH n", marks=pytest.mark.full),
        pytest.param("CONFIG GET maxmemory", marks=pytest.mark.full),
    ],
)
def test_pipeline_is_dropped_after_a_hang_up(start_cluster: StartCluster, first: str) -> None:
    cluster = start_cluster(
        election_timeout_ms=SHORT_ELECTION_MS, options={**ENDLESS, "max-pipeline-depth": 20}
    )
    node = cluster.followers()[0]
    with Connection(cluster.port(node)) as client:
        assert client.call(NEW_USER) == b"OK"
        cut_all_links(cluster)
        client.send([first.split(), *[["INCR", "n"]] * 100])
    outlast_an_election(cluster, node)
    cluster.heal()
    with Connection(cluster.port(node)) as client:
        assert client.call(["INCR", "n"]) == 1


def test_stopping_node_fails_the_waiting_commands(start_cluster: StartCluster) -> None:
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS, options=ENDLESS)
    node = cluster.followers()[0]
    cut_all_links(cluster)
    with Connection(cluster.port(node)) as writer, Connection(cluster.port(node)) as reader:
        writer.send([["SET", "k", "v"]])
        reader.send([["GET", "k"]])
        outlast_an_election(cluster, node)
        assert cluster.stop(node) == 0
        assert [str(each.receive())[:7] for each in (writer, reader)] == ["LOADING"] * 2


@pytest.mark.parametrize("user", [pytest.param("default", marks=pytest.mark.full), "app"])
def test_own_clients_and_health_checks_do_not_wait(
    start_cluster: StartCluster, tmp_path: Path, user: str
) -> None:
    password = tmp_path / "password"
    password.write_text("secret")
    cluster = start_cluster(
        election_timeout_ms=SHORT_ELECTION_MS,
        options={**ENDLESS, "requirepass-file": str(password)},
    )
    node = cluster.followers()[0]
    with cluster.node_client(node) as admin:
        admin.execute_command(*NEW_USER)
    for other in set(cluster.ids) - {node}:
        cluster.kill(other)
    cluster.wait_for(lambda: not cluster.status(node).leader, what="the outage")
    address = cluster.address(node)
    with Connection(cluster.port(node)) as check:
        commands = [["AUTH", "secret"], ["PING"], ["CONFIG", "GET", "maxmemory"]]
        assert check.pipeline(commands) == [b"OK", b"PONG", [b"maxmemory", b"0"]]

    url = f"redis://{user}:secret@{address}"
    flags = ["--nodes", address, "--user", user, "--password-file", str(password)]

    def read() -> None:
        with Client.from_url(url, timeout=3, attempt_timeout=3) as client:
            client.get("k")

    async def read_async() -> None:
        async with AsyncClient.from_url(url, timeout=3, attempt_timeout=3) as client:
            await client.get("k")

    with ThreadPoolExecutor(4) as pool:  # Each client retries until its own timeout.
        reads = [pool.submit(read), pool.submit(asyncio.run, read_async())]
        programs = [
            pool.submit(capture, sys.executable, "-m", "kvcluster", "status", *flags, timeout=60),
            pool.submit(capture, find_binary("kv_client"), *flags, "get", "k", timeout=60),
        ]
    for each in reads:
        with pytest.raises(Unavailable, match="no leader"):
            each.result()
    for program in programs:
        assert "no leader" in program.result().stdout + program.result().stderr
