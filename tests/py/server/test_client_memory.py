"""Commands and connections are charged for their memory before they exhaust it."""

import re
import socket
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest
import redis

from kvcluster import LocalCluster
from tests.harness.resp import pack
from tests.py.support.clusters import StartCluster
from tests.py.support.effort import sized

MIB = 1 << 20
BUDGET = 32 * MIB
WORKING_MEMORY = 32 * MIB
OPTIONS = {"memory-bytes": BUDGET, "max-request-memory-bytes": WORKING_MEMORY}
# The largest local or blocking command, and the largest data command, that WORKING_MEMORY admits.
LOCAL_ARGUMENTS = 54_000
DATA_ARGUMENTS = 258_000
# Local, blocking, writing and reading commands that accept any number of arguments.
TYPICAL_COMMANDS = {"subscribe", "blpop", "watch", "mset", "pubsub|numsub", "mget"}

Command = Sequence[str | bytes | int]


def memory(cluster: LocalCluster, node: int, field: str) -> int:
    match = re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{cluster.pid(node)}/status").read_text())
    assert match
    return int(match[1]) << 10


def peak(cluster: LocalCluster, node: int = 1) -> int:
    return memory(cluster, node, "VmHWM")


def connect(cluster: LocalCluster, node: int = 1) -> redis.Redis:
    return redis.Redis(port=cluster.port(node), socket_timeout=None)


@contextmanager
def dial(cluster: LocalCluster, node: int = 1) -> Iterator[socket.socket]:
    with socket.create_connection(("127.0.0.1", cluster.port(node))) as connection:
        yield connection


def run_to_end(cluster: LocalCluster, request: bytes) -> None:
    """Sends a request, and discards the replies until the node closes the connection."""
    with dial(cluster) as connection, suppress(ConnectionError):
        connection.sendall(request)
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(MIB):
            pass


def run_until_marker(connection: socket.socket, commands: Sequence[Command]) -> bool:
    """Runs commands and discards their replies. Returns False if the node closes the connection."""
    tail = b""
    with suppress(ConnectionError):
        connection.sendall(pack([*commands, ["PING", "marker"]]))
        while received := connection.recv(MIB):
            tail = (tail + received)[-8:]
            if tail == b"marker\r\n":
                return True
    return False


def with_syntax(count: int) -> list[Command]:
    """Returns long commands that are valid only with certain keywords."""
    words = [f"{number:06}" for number in range(count - 12)]
    half = words[: len(words) // 2]
    return [
        ["COMMAND", "GETKEYSANDFLAGS", "DEL", *words],
        ["ACL", "DRYRUN", "default", "DEL", *words],
        ["ACL", "SETUSER", "user", *(f"~{word}" for word in words)],
        ["ACL", "SETUSER", "user", *["()"] * len(words)],
        ["CLIENT", "TRACKING", "ON", "BCAST", *(w for word in half for w in ("PREFIX", word))],
        ["CLIENT", "LIST", "ID", *range(1, len(words))],
        ["BLMPOP", 0, len(words), *words, "LEFT"],
        ["XREAD", "BLOCK", 0, "STREAMS", *half, *["$"] * len(half)],
        ["BITFIELD", "bits", *["GET", "u8", "0"] * (len(words) // 3)],
        ["SORT", "list", *["GET", "#"] * len(half)],
        ["EVAL", "return KEYS", len(words), *words],
    ]


@pytest.mark.parametrize("count", [LOCAL_ARGUMENTS, DATA_ARGUMENTS])
@pytest.mark.usefixtures("data_in_memory")
def test_no_command_exceeds_the_budget_with_many_arguments(
    start_cluster: StartCluster, count: int
) -> None:
    cluster = start_cluster(nodes=1, faults=False, options=OPTIONS)
    limit = peak(cluster) + BUDGET + 2 * WORKING_MEMORY
    with connect(cluster) as client:
        arities = {
            name: abs(command["arity"]) for name, command in client.command().items()
        } | dict.fromkeys((name.decode() for name in client.command_list() if b"|" in name), 2)
        assert arities.keys() >= TYPICAL_COMMANDS
        numbers = b"".join(b"$6\r\n%d\r\n" % (100_000 + number) for number in range(count))
        for name in sized(brief=sorted(TYPICAL_COMMANDS), full=list(arities)):
            arity = arities[name]
            # The extra arguments form whole pairs and triples. The first one is also a key count.
            words = name.split("|")
            rest = count - 12 + arity - len(words) - 1
            head = pack([[*words, rest]]).split(b"\r\n", 1)[1]
            run_to_end(cluster, b"*%d\r\n" % (count - 12 + arity) + head + numbers[: 12 * rest])
            assert peak(cluster) < limit, name
            client.flushall()
        for command in with_syntax(count):
            run_to_end(cluster, pack([command]))
            assert peak(cluster) < limit, command[:4]


def test_command_with_too_many_arguments_fails_and_changes_nothing(
    start_cluster: StartCluster,
) -> None:
    cluster = start_cluster(nodes=1, faults=False, options=OPTIONS)
    with connect(cluster) as client:
        client.set("0", "value")
        for name, count in (("SUBSCRIBE", 100_000), ("BLPOP", 100_000), ("DEL", 300_000)):
            with pytest.raises(redis.ResponseError, match="max-request-memory-bytes"):
                client.execute_command(name, *range(count))
        with pytest.raises(redis.ResponseError, match="max-request-memory-bytes"):
            client.pipeline().delete("0").delete(*map(str, range(300_000))).execute()
        assert client.pubsub_channels() == []
        assert client.get("0") == b"value"


@pytest.mark.usefixtures("data_in_memory")
def test_data_commands_accept_a_million_elements(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False, options={"request-timeout-ms": 600_000})
    keys = [str(number) for number in range(1_000_000)]
    with connect(cluster) as client:
        client.config_set("max-execution-time-ms", 600_000)
        stored = sized(brief=keys[::100], full=keys)  # DEL always has a million arguments.
        assert client.mset(dict.fromkeys(stored, ""))
        assert client.delete(*keys) == len(stored)
        assert client.sadd("set", *stored) == len(stored)


KEYS = [f"{number:06}" for number in range(20_000)]
RELEASED: dict[str, list[Command]] = {
    "name": [["CLIENT", "SETNAME", "n" * 2 * MIB], ["CLIENT", "SETNAME", "n"]],
    "watched keys": [["WATCH", *KEYS], ["UNWATCH"]],
    "keys to track": [["CLIENT", "TRACKING", "ON"], ["MULTI"], *[["MGET", *[""] * 20_000]] * 4],
}


@pytest.mark.parametrize("kind", RELEASED)
def test_state_of_many_connections_is_charged(start_cluster: StartCluster, kind: str) -> None:
    cluster = start_cluster(nodes=1, faults=False, options=OPTIONS)
    limit = peak(cluster) + BUDGET + WORKING_MEMORY
    with ExitStack() as stack:
        request = pack(RELEASED[kind])
        for _ in range(sized(brief=60, full=100)):
            connection = stack.enter_context(dial(cluster))
            with suppress(ConnectionError), connection.makefile("rb") as replies:
                connection.sendall(request)
                for _ in RELEASED[kind]:
                    assert not replies.readline().startswith(b"-")
        assert peak(cluster) < limit


def test_subscriptions_cannot_exceed_client_memory(start_cluster: StartCluster) -> None:
    """Every other node stores the channels too, so they get no share of the working memory."""
    cluster = start_cluster(faults=False, options=OPTIONS)
    follower = cluster.wait_for_leader() % 3 + 1
    batches = 0
    with dial(cluster, follower) as connection:
        connection.sendall(pack([["HELLO", 3]]))
        while run_until_marker(
            connection, [["SUBSCRIBE", *(f"{batches}:{k}" for k in range(999))]]
        ):
            batches += 1
    assert 5 < batches < 15  # Each takes about 0.4 MiB of 4.75 MiB.
    assert cluster.info(follower)["evicted_clients"] == "1"


def test_redirected_invalidations_are_charged(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False, options={**OPTIONS, "memory-bytes": 256 * MIB})
    with ExitStack() as stack, connect(cluster) as writer, dial(cluster) as receiver:
        receiver.sendall(b"CLIENT ID\r\n")
        target = int(receiver.recv(64)[1:])
        for _ in range(300):
            tracker = stack.enter_context(dial(cluster))
            assert run_until_marker(
                tracker, [["CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", target]]
            )
        limit = peak(cluster) + WORKING_MEMORY
        writer.set("k" * MIB, "")
        assert writer.dbsize() == 1
        assert peak(cluster) < limit


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_readers_that_do_not_read_hold_two_replies_at_most(
    start_cluster: StartCluster, role: str
) -> None:
    size = 100 * MIB
    cluster = start_cluster(
        faults=False,
        options={**OPTIONS, "max-request-memory-bytes": size + MIB, "request-timeout-ms": 600_000},
    )
    node = cluster.wait_for_leader() if role == "leader" else cluster.wait_for_leader() % 3 + 1
    with connect(cluster, node) as client, ExitStack() as stack:
        client.setrange("sparse", size - 1, "x")
        limit = peak(cluster, node) + BUDGET + 2 * size
        for reader in [stack.enter_context(dial(cluster, node)) for _ in range(6)]:
            reader.sendall(b"GET sparse\r\n")
        cluster.wait_for(lambda: client.info()["evicted_clients"] == 5, what="evictions")
        assert peak(cluster, node) < limit


def test_requests_of_evicted_clients_are_charged(start_cluster: StartCluster) -> None:
    """Without a quorum, the requests stay in the node after their connections are closed."""
    options = {**OPTIONS, "request-timeout-ms": 60_000, "leader-wait-ms": 60_000}
    cluster = start_cluster(faults=False, options=options)
    cluster.wait_for_leader()
    cluster.kill(2)
    cluster.kill(3)
    limit = peak(cluster) + BUDGET + 2 * WORKING_MEMORY
    request = pack([["SET", "k", bytes(8 * MIB)]])
    with ExitStack() as stack:
        for _ in range(sized(brief=20, full=40)):
            connection = stack.enter_context(dial(cluster))
            connection.settimeout(0.2)  # The node may stop reading.
            with suppress(ConnectionError, TimeoutError):
                connection.sendall(request)
        with dial(cluster) as connection:
            assert run_until_marker(connection, [])
        assert peak(cluster) < limit


@pytest.mark.parametrize("command", ["INCR", "GET"])
@pytest.mark.usefixtures("data_in_memory")
def test_pipelines_wait_for_a_leader_within_the_client_memory(
    start_cluster: StartCluster, command: str
) -> None:
    options = {"memory-bytes": 1024 * MIB, "request-timeout-ms": 600_000, "leader-wait-ms": 600_000}
    cluster = start_cluster(faults=False, options=options)
    cluster.wait_for_leader()
    cluster.kill(2)
    cluster.kill(3)
    cluster.wait_for(lambda: not cluster.status(1).leader, what="the outage")
    with connect(cluster) as client:
        limit = peak(cluster) + int(client.config_get("maxmemory-clients")["maxmemory-clients"])
    pipeline = pack([[command, "k"]] * 2000)
    with ExitStack() as stack:
        # The usual limit is 1,024 open files.
        connections = [stack.enter_context(dial(cluster)) for _ in range(900)]
        for connection in connections:
            connection.sendall(pipeline)
        assert run_until_marker(stack.enter_context(dial(cluster)), [])
        assert peak(cluster) < limit
        assert cluster.info(1)["evicted_clients"] == "0"
        cluster.restart(2)
        assert all(connection.recv(1) in (b":", b"$") for connection in connections)
