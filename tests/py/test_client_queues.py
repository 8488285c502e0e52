"""Databases and blocking pops through the Python clients and the shell."""

import asyncio
import math
from concurrent.futures import ThreadPoolExecutor

import pytest

from kvcluster import Batch, Client, CommandError, LocalCluster, Timeout
from kvcluster.blocking import wait_seconds
from shell_desk import ShellDesk


def node_with_a_waiter(cluster: LocalCluster) -> int:
    def found() -> list[int]:
        return [node for node in cluster.running if cluster.info(node)["blocked_clients"] != "0"]

    return int(cluster.wait_for(found, what="a blocked client", timeout=10)[0])


@pytest.mark.parametrize(
    ("line", "seconds"),
    [
        ("blpop a b 1.5", 1.5),
        ("BLMPOP 0 1 a LEFT", math.inf),
        ("XREADGROUP GROUP block 5 NOACK BLOCK 20 STREAMS s >", 0.02),
        ("XREAD STREAMS block 0", 0),
        ("BLPOP a -1", 0),
        ("BLPOP a nan", 0),
        ("BLMPOP", 0),
        ("LPOP a 5", 0),
    ],
)
def test_the_wait_of_a_command_is_found(line: str, seconds: float) -> None:
    assert wait_seconds(line.split()) == seconds


def test_a_client_keeps_its_database_through_a_failover(
    cluster: LocalCluster, client: Client
) -> None:
    with cluster.client(db=3) as third, third.watch() as changes:
        client.put("elsewhere", 0)
        third.put("k", "v")
        assert next(changes).key == b"k"
        cluster.kill(cluster.wait_for_leader())
        assert (client.get("k"), third.get("k")) == (None, b"v")
        assert (third.move("k", 4), third.move("k", 4)) == (True, False)
    client.swapdb(0, 4)
    assert client.mget("k", "elsewhere") == [b"v", None]


def test_a_wrong_database_is_refused(calm_cluster: LocalCluster) -> None:
    with calm_cluster.client(db=16) as client, pytest.raises(CommandError, match="out of range"):
        client.put("k", "v")


@pytest.mark.parametrize("name", ["SELECT", "SUBSCRIBE"])
def test_a_pooled_connection_cannot_be_changed(calm_cluster: LocalCluster, name: str) -> None:
    with calm_cluster.client() as client, pytest.raises(CommandError, match="of its own"):
        client.execute(name, 1)


def test_pops_give_typed_values(calm_cluster: LocalCluster) -> None:
    with calm_cluster.client(db=1) as client:
        client.rpush("l", "a", "b", "c")
        client.zadd("z", {"low": 1, "high": 2.5})
        assert client.blpop("missing", "l") == (b"l", b"a")
        assert client.brpop("l") == (b"l", b"c")
        assert client.blmove("l", "mine") == b"b"
        assert client.bzpopmax("z") == (b"z", b"high", 2.5)
        assert client.bzpopmin("z") == (b"z", b"low", 1.0)
        assert client.bzpopmin("z", timeout=1e-6) is None
        assert client.transaction(Batch().blpop("l")) == [None]
        with pytest.raises(ValueError, match="above 0"):
            client.blpop("l", timeout=0)


def test_several_elements_are_popped_at_once(calm_cluster: LocalCluster) -> None:
    with calm_cluster.client(db=2) as client:
        client.rpush("l", "a", "b", "c")
        client.zadd("z", {"low": 1, "middle": 2, "high": 2.5})
        assert client.blmpop("missing", "l", end="RIGHT", count=2) == (b"l", [b"c", b"b"])
        assert client.lmpop("l", count=9) == (b"l", [b"a"])
        assert client.bzmpop("z", end="MAX", count=2) == (b"z", [(b"high", 2.5), (b"middle", 2)])
        assert client.zmpop("missing", "z") == (b"z", [(b"low", 1)])
        assert (client.lmpop("l"), client.zmpop("z")) == (None, None)
        assert client.blmpop("l", timeout=0.01) is None
        assert client.bzmpop("z", timeout=0.01) is None


def test_a_wait_may_exceed_the_timeout_of_the_client(calm_cluster: LocalCluster) -> None:
    with calm_cluster.client(timeout=2) as client:
        assert client.blpop("missing", timeout=2.2) is None


def test_a_pop_whose_node_dies_has_an_unknown_outcome(
    cluster: LocalCluster, client: Client
) -> None:
    with ThreadPoolExecutor() as pool:
        popped = pool.submit(client.execute, "BLPOP", "jobs", 30)
        cluster.kill(node_with_a_waiter(cluster))
        assert isinstance(popped.exception(), Timeout)


async def test_a_task_waits_while_another_pushes(calm_cluster: LocalCluster) -> None:
    async with calm_cluster.async_client(db=2) as client, client.watch() as changes:
        popped = asyncio.create_task(client.blpop("jobs"))
        await asyncio.to_thread(node_with_a_waiter, calm_cluster)
        with calm_cluster.client(db=2) as other:
            other.rpush("jobs", "a")
        assert await popped == (b"jobs", b"a")
        assert (await anext(changes)).key == b"jobs"


def test_the_shell_waits_in_its_database(calm_cluster: LocalCluster, desk: ShellDesk) -> None:
    desk.run("select 5")
    desk.refused("select 16")
    assert desk.shell.prompt == "kvcluster[5]> "
    with ThreadPoolExecutor() as pool, calm_cluster.client(db=5) as client:
        shown = pool.submit(desk.run, "blpop jobs 30")
        node_with_a_waiter(calm_cluster)
        client.rpush("jobs", "first", "second")
        assert "first" in shown.result()
    assert "second" in desk.run("lpop jobs")
    desk.run("reset")
    assert desk.shell.prompt == "kvcluster> "


@pytest.mark.parametrize(
    ("end", "prompt"), [("EXEC", "kvcluster[6]> "), ("DISCARD", "kvcluster> ")]
)
def test_the_shell_follows_select_in_a_transaction(desk: ShellDesk, end: str, prompt: str) -> None:
    for line in "MULTI", "SELECT 6", "SELECT 16", end:
        desk.run(line)
    assert desk.shell.prompt == prompt


def test_the_shell_says_how_to_subscribe(desk: ShellDesk) -> None:
    assert "redis-cli" in desk.refused("subscribe news")
