"""Every limit that a request hits appears in the log, in INFO and in /metrics."""

import hashlib
import json
import re
import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest

from kvcluster import LocalCluster
from tests.py.support.clusters import PatientCluster

MIB = 1 << 20
Command = tuple[str | int, ...]
LOGIN: Command = ("AUTH", "alice", "secret")


def encode(*commands: Command) -> bytes:
    lines = []
    for command in commands:
        lines.append(f"*{len(command)}")
        for arg in map(str, command):
            lines += [f"${len(arg)}", arg]
    return "\r\n".join([*lines, ""]).encode()


@dataclass
class Target:
    """One node of a cluster. Its connections ignore their replies unless they call `run`."""

    cluster: LocalCluster
    node: int
    sockets: ExitStack

    def send(self, data: bytes, *, source: str = "127.0.0.1") -> socket.socket:
        address = ("127.0.0.1", self.cluster.port(self.node))
        connection = self.sockets.enter_context(socket.create_connection(address, 60, (source, 0)))
        with suppress(ConnectionError):  # The limit may close the connection.
            connection.sendall(data)
        return connection

    def run(self, *commands: Command) -> None:
        """Runs the commands as alice, and waits for the replies."""
        connection = self.send(encode(LOGIN, *commands, ("ECHO", "the end")))
        tail = b""
        while not tail.endswith(b"the end\r\n"):
            received = connection.recv(MIB)
            assert received, tail
            tail = tail[-16:] + received

    def logged_hits(self, limit: str) -> list[dict[str, Any]]:
        lines = self.cluster.log(self.node).read_text().split("\n")[:-1]
        events = [json.loads(line) for line in lines if '"limit_hit"' in line]
        return [event for event in events if event["limit"] == limit]

    def metrics(self) -> dict[str, int]:
        port = re.findall(r"HTTP port (\d+)", self.cluster.log(self.node).read_text())[-1]
        with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as response:
            samples = re.findall(r'limit_hits_total{limit="(\w+)"} (\d+)', response.read().decode())
        return {limit: int(count) for limit, count in samples}


@dataclass
class Case:
    limit: str
    setting: str
    command: str
    provoke: Callable[[Target], object]
    options: dict[str, str | int] = field(default_factory=dict)  # These need their own cluster.
    user: str = "alice"
    nodes: int = 1  # of its own cluster


def run(*commands: Command) -> Callable[[Target], None]:
    return lambda target: target.run(*commands)


def sha(source: str) -> str:
    return hashlib.sha1(source.encode()).hexdigest()


def script(limit: str, setting: str, source: str, **options: Any) -> Case:
    return Case(limit, setting, f"eval {sha(source)}", run(("EVAL", source, 0)), **options)


def connect_anonymously(data: bytes) -> Callable[[Target], None]:
    def provoke(target: Target) -> None:
        target.run(("ACL", "SETUSER", "default", "off"))
        target.send(data)

    return provoke


def exceed_connections(source: str) -> Callable[[Target], None]:
    def provoke(target: Target) -> None:
        for _ in range(3):
            target.run()
        target.run(("CONFIG", "SET", "maxclients", 3))
        target.send(encode(("PING",)), source=source)

    return provoke


def fill(target: Target) -> None:
    for key in range(20):
        target.run(("SET", key, "v" * MIB))


def write_to_full_disk(target: Target) -> None:
    target.cluster.stop(target.node)
    target.cluster.restart(target.node, options={"min-free-disk-bytes": 1 << 40})
    target.cluster.wait_for_leader()
    target.run(("SET", "k", "v"))


def overfill_scripts(target: Target) -> None:
    with target.cluster.client() as admin:
        admin.config_set("max-script-bytes", 10)
    target.run(("SCRIPT", "LOAD", "return 'a script of more than ten bytes'"))


def ignore_messages(target: Target) -> None:
    subscriber = target.send(encode(LOGIN, ("SUBSCRIBE", "c")))
    with subscriber.makefile("rb") as replies:
        while replies.readline() != b":1\r\n":
            pass
    target.run(*[("PUBLISH", "c", "m" * MIB)] * 30)


def send_large_commands(target: Target) -> None:
    for _ in range(3):
        target.send(encode(LOGIN, ("SET", "k", "v" * 20 * MIB))[:-2])


def list_long_names(target: Target) -> None:
    other = Target(target.cluster, target.cluster.wait_for_leader(), target.sockets)
    for _ in range(135):
        other.run(("CLIENT", "SETNAME", "n" * MIB))

    # CLIENT LIST omits a node that is not connected yet.
    def is_refused() -> bool:
        target.run(("CLIENT", "LIST"))
        return target.metrics()["client_list"] > 0

    target.cluster.wait_for(is_refused, what="a refused CLIENT LIST")


def write_without_leader(target: Target) -> None:
    connection = target.send(encode(LOGIN, ("SET", "k", "v")))
    with connection.makefile("rb") as replies:
        assert [replies.readline(), replies.readline()] == [b"+OK\r\n"] * 2
    for other in set(target.cluster.ids) - {target.node}:
        target.cluster.kill(other)
    target.cluster.wait_for(
        lambda: target.cluster.info(target.node)["leader"] == "0", what="no leader"
    )
    connection.sendall(encode(("SET", "k", "v")) * 200_001)


LOOP = "while true do pcall(function() while true do end end) end"
RECURSION = "local function f() return 1 + f() end return f()"
LARGE_REPLY = "return string.rep('x', 2^21)"
LIBRARY = "#!lua name=l\nredis.register_function('deep', function() " + RECURSION + " end)"
SMALL: dict[str, str | int] = {"max-request-bytes": MIB, "max-request-memory-bytes": 32 * MIB}
LARGE: dict[str, str | int] = {
    "max-request-bytes": 128 * MIB,
    "request-timeout-ms": 60_000,
    "max-execution-time-ms": 60_000,
}
SET: Command = ("SET", "k", "v")

# fmt: off
CASES = [
    script("execution_time", "max-execution-time-ms", LOOP, options={"max-execution-time-ms": 50}),
    script("request_memory", "max-request-memory-bytes", "pcall(string.rep, 'x', 2^26)"),
    Case("request_size", "max-request-bytes", "set", run(("SET", "k", "v" * 2 * MIB))),
    script("script_output", "max-request-bytes", LARGE_REPLY),
    Case("script_output", "max-request-bytes", f"exec {sha(LARGE_REPLY)}",
         run(("MULTI",), SET, ("EVAL", LARGE_REPLY, 0), ("EXEC",))),
    Case("script_output", "max-request-bytes", f"evalsha {sha(LARGE_REPLY)}",
         run(("SCRIPT", "LOAD", LARGE_REPLY),
             ("KV.ONCE", "a", 1, "EVALSHA", sha(LARGE_REPLY), 0, "x" * 100_000))),
    script("script_total", "",
           "local s = string.rep(string.rep('x', 2^20), 65) redis.call('SET', 'k', s) return s",
           options=LARGE | {"max-request-memory-bytes": 2048 * MIB}),
    Case("data_size", "max-data-bytes", "set", fill, options={"max-data-bytes": 4 * MIB}),
    Case("stored_scripts", "max-script-bytes", "script", overfill_scripts, options=SMALL),
    Case("disk_space", "min-free-disk-bytes", "set", write_to_full_disk, options=SMALL),
    Case("string_size", "", "setrange", run(("KV.ONCE", "b", 1, "SETRANGE", "k", 512 * MIB, "x"))),
    Case("string_size", "", "exec", run(("MULTI",), ("SETRANGE", "k", 512 * MIB, "x"), ("EXEC",))),
    script("string_size", "", "redis.call('SETRANGE', 'k', 2^29, 'x')"),
    script("databases", "", "return {redis.pcall('SELECT', 16)}"),
    Case("databases", "", "exec", run(("MULTI",), ("SELECT", 16), ("KV.ONCE", "d", 1, "EXEC"))),
    Case("lua_stack", "", "function", run(("FUNCTION", "LOAD", "#!lua name=r\n" + RECURSION))),
    Case("inline_size", "", "",
         lambda target: target.send(encode(LOGIN) + b"x" * 70_000)),
    Case("databases", "", "select", run(("SELECT", 16))),
    Case("lua_stack", "", "fcall deep", run(("FUNCTION", "LOAD", LIBRARY), ("FCALL", "deep", 0))),
    script("lua_stack", "", "return unpack({}, 1, 10000)"),
    script("lua_stack", "", "local t = {} t[1] = t return t"),
    script("lua_stack", "", "local t = {} t[1] = t return cjson.encode(t)"),
    script("lua_stack", "", "return cjson.decode(string.rep('[', 2000))"),
    script("lua_stack", "", "return string.find('', string.rep('()', 40))"),
    script("lua_stack", "", "return string.find(string.rep('a', 300), string.rep('a?', 300))"),
    script("lua_stack", "", "return " + "(" * 300),
    script("lua_source", "", "assert(loadstring(string.rep(string.rep(' ', 2^20), 65)))",
           options=LARGE),
    Case("library_load", "", "function",
         run(("FUNCTION", "LOAD", "#!lua name=m\nrepeat until nil")),
         options={"max-execution-time-ms": 60_000}),
    Case("saved_reply", "", "getdel",
         run(("SETRANGE", "k", 33 * MIB, "x"), *[("KV.ONCE", "c", 1, "GETDEL", "k")] * 2),
         options=LARGE),
    Case("acl_size", "", "acl",
         run(("ACL", "SETUSER", "u", *(f">hidden{n}" for n in range(1001))))),
    Case("watches", "", "kv.watch", run(("HELLO", 3), *(("KV.WATCH", n) for n in range(65)))),
    Case("watch_history", "memory-bytes", "kv.watch",
         run(*[("SET", "k", "v" * 1000)] * 2000, ("HELLO", 3), ("KV.WATCH", "k", "FROM", 1)),
         options={"memory-bytes": 16 * MIB}),
    Case("tracked_keys", "max-tracked-keys", "",
         run(("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("MGET", 1, 2, 3)),
         options={"max-tracked-keys": 1}),
    Case("waiting_requests", "", "set", write_without_leader, nodes=3,
         options={"max-pipeline-depth": 300_000, "leader-wait-ms": 60_000,
                  "memory-bytes": "8GiB"}),
    Case("backups", "", "kv.backup", run(*[("KV.BACKUP", "BEGIN")] * 9), options=SMALL),
    Case("client_list", "", "client", list_long_names, options=LARGE, nodes=3),
    Case("unauthenticated_size", "", "",
         connect_anonymously(encode(("AUTH", "x" * 5000))), options=SMALL, user=""),
    Case("unauthenticated_args", "", "",
         connect_anonymously(encode(("x",) * 17)), options=SMALL, user=""),
    Case("handshake_time", "", "", connect_anonymously(b"*"),
         options=SMALL, user=""),
    Case("connections", "max-connections", "", exceed_connections("127.0.0.1"),
         options=SMALL, user=""),
    Case("connection_share", "max-connections", "", exceed_connections("127.0.0.2"),
         options=SMALL, user="default"),
    Case("client_memory", "memory-bytes", "", send_large_commands,
         options={"memory-bytes": 32 * MIB}),
    Case("unread_messages", "max-output-bytes", "", ignore_messages,
         options={"max-output-bytes": MIB}),
]
# fmt: on


@contextmanager
def cluster_with_alice(nodes: int, options: dict[str, str | int]) -> Iterator[LocalCluster]:
    with PatientCluster(nodes, faults=False, options=options | {"http-port": 0}) as cluster:
        with cluster.client() as client:
            client.execute_command("ACL", "SETUSER", "alice", "on", ">secret", "~*", "&*", "+@all")
        yield cluster


@pytest.fixture(scope="module")
def small_cluster() -> Iterator[LocalCluster]:
    with cluster_with_alice(3, SMALL) as cluster:
        yield cluster


@pytest.fixture
def follower(small_cluster: LocalCluster) -> Iterator[Target]:
    with ExitStack() as stack:
        yield Target(small_cluster, small_cluster.wait_for_leader() % 3 + 1, stack)


# The handshake time is 10 s, and no setting changes it.
@pytest.mark.parametrize(
    "case",
    [
        pytest.param(
            case, id=case.limit, marks=[pytest.mark.full] if case.limit == "handshake_time" else []
        )
        for case in CASES
    ],
)
@pytest.mark.usefixtures("data_in_memory")
def test_limit_is_logged_and_counted(follower: Target, case: Case) -> None:
    with ExitStack() as stack:
        target = follower
        if case.options:
            cluster = stack.enter_context(cluster_with_alice(case.nodes, case.options))
            target = Target(cluster, cluster.wait_for_leader() % case.nodes + 1, stack)
        before = target.metrics()[case.limit]
        case.provoke(target)
        [hit, *_] = target.cluster.wait_for(
            lambda: [
                hit for hit in target.logged_hits(case.limit) if hit["command"] == case.command
            ],
            what=f"a log line for {case.command!r}",
        )
        assert (hit["user"], hit["setting"]) == (case.user, case.setting)
        for part in (case.limit, case.user, case.setting, case.command):
            assert part in hit["message"]
        assert "hidden" not in hit["message"]
        assert target.metrics()[case.limit] > before


def test_every_limit_is_provoked_and_documented(follower: Target, repository: Path) -> None:
    limits = set(follower.metrics())
    assert {case.limit for case in CASES} == limits
    page = (repository / "docs/reference/limits.md").read_text()
    assert limits <= set(re.findall(r"`(\w+)`", page))


def test_repeated_hits_are_counted_but_logged_once(follower: Target) -> None:
    before = follower.metrics()["databases"]
    follower.run(*[("MOVE", "k", 16)] * 5, ("SWAPDB", 0, 16))
    assert follower.cluster.info(follower.node)["limit_hits_databases"] == str(before + 6)

    def logged() -> list[str]:
        return [hit["command"] for hit in follower.logged_hits("databases")]

    follower.cluster.wait_for(lambda: "swapdb" in logged(), what="a log line")
    assert logged().count("move") == 1


def test_other_errors_are_not_counted(follower: Target) -> None:
    before = follower.metrics()
    follower.run(("NOSUCH",), SET, ("INCR", "k"), ("EVAL", "error('disk')", 0))
    assert follower.metrics() == before


@pytest.mark.parametrize(
    "text",
    [
        "user_script:1: stack overflow",
        "chunk has too many syntax levels",
        "ERR DB index is out of range",
        "OOM disk full on node 1",
        "ERR the execution time exceeded max-execution-time-ms (50).",
    ],
)
def test_text_of_a_limit_is_not_counted(follower: Target, text: str) -> None:
    sources = [
        "error(ARGV[1], 0)",
        "return error(ARGV[1], 0)",
        "assert(false, ARGV[1])",
        "return redis.error_reply(ARGV[1])",
        "return {{err = ARGV[1]}}",
        "return _G[ARGV[1]]",
        "coroutine.wrap(function() error(ARGV[1], 0) end)()",
        "assert(loadstring('(', '=' .. ARGV[1]))",
        f"({{}})['{text}']()",
        f"return 1 '{text}",
    ]
    before = follower.metrics()
    follower.run(("NOSUCH", text), ("CLIENT", text), ("ACL", "SETUSER", "u", text))
    follower.run(*[(name, source, 0, text) for source in sources for name in ("EVAL", "EVAL_RO")])
    assert follower.metrics() == before
