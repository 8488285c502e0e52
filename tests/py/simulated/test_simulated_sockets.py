"""Tests clients that use or poll their sockets themselves."""

import resource
import select
import selectors
import socket

import pytest
import redis
import redis.asyncio
import valkey

from kvcluster.testing import SimulationError


def connect(cluster):
    return socket.create_connection(cluster.address(cluster.wait_for_leader()).split(":"))


@pytest.mark.parametrize("kind", ["Epoll", "Poll", "Select"])
def test_selector_waits_in_virtual_time(kv_sim, kind):
    with connect(kv_sim) as sock, getattr(selectors, f"{kind}Selector")() as selector:
        sock.sendall(b"BLPOP jobs 100\r\n")
        selector.register(sock, selectors.EVENT_WRITE)
        assert [events for _, events in selector.select()] == [selectors.EVENT_WRITE]
        selector.modify(sock, selectors.EVENT_READ)
        assert selector.select(50) == []
        assert [key.fileobj for key, _ in selector.select()] == [sock]
        selector.unregister(sock)
        assert selector.select(50) == []
        with sock.makefile("rb") as replies:
            assert replies.readline() == b"*-1\r\n"
    assert 150 < kv_sim.now < 151


def test_real_and_simulated_sockets_are_polled_together(kv_sim):
    left, right = socket.socketpair()
    with left, right, connect(kv_sim) as sock:
        kv_sim.spawn(left.send, b"x")
        assert select.select([sock, right], [], []) == ([right], [], [])


def test_loop_that_polls_without_a_timeout_lets_time_pass(kv_sim):
    with connect(kv_sim) as sock:
        sock.sendall(b"SET k v\r\n")
        while not select.select([sock], [], [], 0)[0]:
            pass


def test_faults_reach_valkey_py(kv_sim):
    client = valkey.from_url(kv_sim.url)
    kv_sim.on_command("INCRBY").lose_reply()
    with pytest.raises(valkey.ConnectionError):
        client.incr("n")
    assert client.get("n") == b"1"


def test_connections_use_no_real_files(kv_sim):
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    with socket.socket() as probe:
        resource.setrlimit(resource.RLIMIT_NOFILE, (probe.fileno() + 10, limits[1]))
    try:
        assert len({connect(kv_sim) for _ in range(50)}) == 50
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


async def test_tls_is_pointed_to_kv_cluster(kv_sim):
    url = kv_sim.url.replace("redis:", "rediss:")
    with pytest.raises(SimulationError, match="kv_cluster"):
        redis.from_url(url).ping()
    with pytest.raises(SimulationError, match="kv_cluster"):
        await redis.asyncio.from_url(url).ping()
