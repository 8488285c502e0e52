"""Differential tests against Redis. docs/reference/differences.md lists the exceptions."""

import os
import random
import re
import time
from collections.abc import Iterator
from typing import Any

import hiredis
import pytest

from kvcluster.testing.waiting import wait_until
from tests.harness.differential import replies_match
from tests.harness.resp import Connection
from tests.harness.servers import redis_server
from tests.py.support.clusters import StartCluster
from tests.py.support.differential_bitmap_hll_geo_sort import (
    COMPUTED_ACL_COMMANDS,
    computed_command,
)
from tests.py.support.differential_collections import (
    UNORDERED,
    bylex_key,
    normalize_score,
    without_negative_zero,
    without_order,
)
from tests.py.support.differential_commands import COLLECTIONS, KEYS, STREAMS, Commands
from tests.py.support.differential_databases import database_commands
from tests.py.support.differential_functions import dumped_values
from tests.py.support.differential_json import json_setting_scripts
from tests.py.support.differential_notifications import (
    ALL_WRITES,
    Event,
    Step,
    without_known_differences,
)
from tests.py.support.differential_sequences import ACL_SCRIPT, SCRIPT, SUBSCRIBER_SCRIPT
from tests.py.support.differential_streams import TIMED, stream_commands, without_times
from tests.py.support.effort import sized

SEEDS = range(int(os.environ.get("KVCLUSTER_SEEDS", sized(brief="3", full="20"))))
COMMANDS_PER_SEED = 400


class Server(Connection):
    """A connection whose `call` normalizes the reply."""

    def call(self, command: list[str]) -> Any:
        return normalize(command, super().call(command))


def normalize(command: list[str], reply: Any) -> Any:
    if isinstance(reply, hiredis.ReplyError):
        # OBJECT FREQ fails on both servers, but for different reasons.
        return "error: ERR no frequency" if "access frequenc" in str(reply) else f"error: {reply}"
    if command[:1] and command[0] in TIMED:
        return without_times(reply)
    if isinstance(reply, list):
        items = [normalize([], item) for item in reply]
        if command[:1] and command[0] in UNORDERED:
            return without_order(command, items)
        if command[:1] == ["SCAN"]:
            return [items[0], sorted(items[1])]
        return sorted(items) if command[:1] == ["KEYS"] else items
    return normalize_score(reply)


@pytest.fixture(scope="module")
def redis_port() -> Iterator[int]:
    with redis_server() as server:
        yield server.port


def is_defined(command: list[str], redis: Server) -> bool:
    """A BYLEX range is defined only if the members ascend with their scores."""
    key = bylex_key(command)
    if key is None:
        return True
    members = redis.call(["ZRANGE", key, "0", "-1"])
    return not isinstance(members, list) or members == sorted(members)


def round_ttls(reply: Any, age: int) -> Any:
    """Adds back up to `age` seconds to the TTLs, which all start as multiples of 100 seconds."""
    if isinstance(reply, list):
        return [round_ttls(item, age) for item in reply]
    if isinstance(reply, bytes):  # A script may return a number as text.
        return re.sub(rb"-?\d+", lambda number: b"%d" % round_ttls(int(number[0]), age), reply)
    if isinstance(reply, int) and reply > 10 and -reply % 100 <= age:
        return reply + -reply % 100
    return reply


def run_seed(seed: int, cluster: Server, redis: Server) -> list[str]:
    """Runs the commands of one seed. Returns one line per difference."""
    commands, start = Commands(seed), time.monotonic()
    differences = []
    for server in (cluster, redis):
        server.call(["FLUSHALL"])
    for _ in range(COMMANDS_PER_SEED):
        batch = [command for command in commands.draw() if is_defined(command, redis)]
        returns_scores = any(word.startswith("Z") for command in batch for word in command)
        for command in batch:
            actual, expected = cluster.call(command), redis.call(command)
            if any("TTL" in each for each in batch):
                age = round(time.monotonic() - start + 0.2)  # The cluster's clock may lag.
                actual, expected = round_ttls([actual, expected], age)
            if returns_scores:
                actual, expected = without_negative_zero([actual, expected])
            if not replies_match(actual, expected):
                differences.append(f"{seed}: {command}: Redis {expected!r}, kvcluster {actual!r}")
    return differences


@pytest.fixture
def cluster_port(data_in_memory: None, start_cluster: StartCluster) -> int:
    """The tests wait for tens of thousands of syncs, one at a time."""
    cluster = start_cluster(faults=False)
    return cluster.port(cluster.wait_for_leader())


def flush(server: Server) -> None:
    for command in (["FLUSHALL"], ["FUNCTION", "FLUSH"], ["SCRIPT", "FLUSH"]):
        server.call(command)


ServerPair = tuple[Server, Server]


@pytest.fixture
def servers(cluster_port: int, redis_port: int) -> Iterator[ServerPair]:
    """Connections to the cluster and to Redis, both flushed."""
    pair = Server(cluster_port), Server(redis_port)
    for server in pair:
        flush(server)
    yield pair
    for server in pair:
        server.close()


def test_random_commands_match_redis(servers: ServerPair) -> None:
    differences = [line for seed in SEEDS for line in run_seed(seed, *servers)]
    assert not differences, "\n".join(differences)


@pytest.mark.parametrize("protocol", ["2", "3"])
def test_computed_commands_match_redis(servers: ServerPair, protocol: str) -> None:
    for seed in SEEDS:
        rng = random.Random(f"{seed} {protocol}")
        for server in servers:
            server.call(["HELLO", protocol])
            server.call(["FLUSHALL"])
        for _ in range(COMMANDS_PER_SEED // 2):
            command = computed_command(rng)
            actual, expected = (server.call(command) for server in servers)
            assert replies_match(actual, expected), (
                f"{seed}: {command}: Redis {expected!r}, kvcluster {actual!r}"
            )


@pytest.mark.parametrize("count", [0, 10, 1000, 50_000])
def test_hyperloglog_encoding_matches_redis(servers: ServerPair, count: int) -> None:
    commands = [["PFADD", "h", *map(str, range(count))], ["GET", "h"], ["PFCOUNT", "h"], ["PING"]]
    actual, expected = (server.call_raw(commands) for server in servers)
    assert actual == expected


@pytest.mark.parametrize("protocol", ["2", "3"])
def test_stream_commands_match_redis(servers: ServerPair, protocol: str) -> None:
    for seed in SEEDS:
        rng = random.Random(f"{seed} {protocol}")
        commands = [rng.choice(stream_commands(rng, STREAMS)) for _ in range(COMMANDS_PER_SEED)]
        # After XSETID, Redis may keep entries that MINID should trim.
        excluded = rng.choice(["XSETID", "MINID"])
        commands = [command for command in commands if excluded not in command]
        commands.insert(
            COMMANDS_PER_SEED // 2,
            rng.choice([["RENAME", *STREAMS], ["COPY", *STREAMS, "REPLACE"]]),
        )
        for server in servers:
            server.call(["HELLO", protocol])
            server.call(["FLUSHALL"])
            server.send(commands)
        for command in commands:
            actual, expected = (normalize(command, server.receive()) for server in servers)
            assert actual == expected, f"seed {seed}: {command}"


def test_lag_at_level_2_matches_redis_7_0(start_cluster: StartCluster, redis_port: int) -> None:
    cluster = start_cluster(options={"newest-feature-level": 2})
    with (
        Connection(cluster.port(cluster.wait_for_leader())) as ours,
        Connection(redis_port) as redis,
    ):
        for seed in SEEDS:
            rng = random.Random(seed)
            excluded = rng.choice(["XSETID", "MINID"])
            commands = [["FLUSHALL"], ["XGROUP", "CREATE", "s", "g", "0", "MKSTREAM"]]
            for _ in range(COMMANDS_PER_SEED):
                if excluded not in (command := rng.choice(stream_commands(rng, ["s"]))):
                    commands += [command, ["XINFO", "GROUPS", "s"]]
            actual, expected = (
                [group[-4:] for groups in server.pipeline(commands)[3::2] for group in groups]
                for server in (ours, redis)
            )
            assert actual == expected, f"seed {seed}"


def test_seeded_random_numbers_match_redis(servers: ServerPair) -> None:
    script = "math.randomseed(ARGV[1]) return {tostring(math.random()), math.random(-5, 1e6)}"
    for seed in ("0", "7", "-1", "2.5", "1700000000123"):
        actual, expected = (server.call(["EVAL", script, "0", seed]) for server in servers)
        assert actual == expected, seed


def test_json_settings_match_redis(servers: ServerPair) -> None:
    for script in json_setting_scripts():
        # Redis keeps the settings until SCRIPT FLUSH.
        commands = [["EVAL", script, "0"], ["SCRIPT", "FLUSH"]]
        actual, expected = (server.pipeline(commands) for server in servers)
        assert actual == expected, script


@pytest.mark.parametrize("protocol", ["2", "3"])
def test_databases_and_blocking_pops_match_redis(servers: ServerPair, protocol: str) -> None:
    differences = []
    for seed in SEEDS:
        rng = random.Random(f"{seed} {protocol}")
        commands = [
            command for _ in range(COMMANDS_PER_SEED // 4) for command in database_commands(rng)
        ]
        for server in servers:
            server.call(["HELLO", protocol])
            server.call(["FLUSHALL"])
            server.send(commands)
        for command in commands:
            actual, expected = (normalize(command, server.receive()) for server in servers)
            if not replies_match(actual, expected):
                differences.append(f"{seed}: {command}: Redis {expected!r}, kvcluster {actual!r}")
    assert not differences, "\n".join(differences)


def notifications(port: int, classes: str, steps: list[Step]) -> list[list[Event]]:
    """Returns the keyspace notifications of each step."""
    with Server(port) as writer, Server(port) as listener:
        flush(writer)
        writer.call(["CONFIG", "SET", "notify-keyspace-events", classes])
        listener.call(["PSUBSCRIBE", "*"])
        commands = [command for step in steps for command in [*step, ["PUBLISH", "step", "done"]]]
        writer.send(commands)
        for _ in commands:
            writer.receive()
        writer.call(["CONFIG", "SET", "notify-keyspace-events", ""])
        return [
            list(iter(lambda: tuple(listener.receive()[2:]), (b"step", b"done"))) for _ in steps
        ]


def test_notifications_for_each_write_match_redis(cluster_port: int, redis_port: int) -> None:
    events = (notifications(port, "KEA", ALL_WRITES) for port in (cluster_port, redis_port))
    differences = [
        f"{step}: Redis {expected}, kvcluster {actual}"
        for step, actual, expected in zip(ALL_WRITES, *events, strict=True)
        if actual != expected
    ]
    assert not differences, "\n".join(differences)


def defined_steps(commands: Commands, redis: Server) -> list[Step]:
    """Generates steps, and runs them on Redis to drop those with an undefined result."""
    flush(redis)
    steps = []
    for _ in range(COMMANDS_PER_SEED):
        steps.append([command for command in commands.draw() if is_defined(command, redis)])
        for command in steps[-1]:
            redis.call(command)
    return steps


def test_notifications_for_random_commands_match_redis(
    servers: ServerPair, cluster_port: int, redis_port: int
) -> None:
    differences = []
    for seed in SEEDS:
        rng = random.Random(seed)
        steps = defined_steps(Commands(seed), servers[1])
        steps += [
            [rng.choice(stream_commands(rng, STREAMS))] for _ in range(COMMANDS_PER_SEED // 8)
        ]
        steps += [database_commands(rng) for _ in range(COMMANDS_PER_SEED // 8)]
        events = (notifications(port, "KAn", steps) for port in (cluster_port, redis_port))
        for step, actual, expected in zip(steps, *events, strict=True):
            if without_known_differences(step, actual) != without_known_differences(step, expected):
                differences.append(f"{seed}: {step!s:.200}: Redis {expected}, kvcluster {actual}")
    assert not differences, "\n".join(differences)


@pytest.mark.parametrize("protocol", ["2", "3"])
def test_subscriber_replies_match_redis(servers: ServerPair, protocol: str) -> None:
    commands = [line.split() for line in SUBSCRIBER_SCRIPT.strip().splitlines()]
    for server in servers:
        server.call(["HELLO", protocol])
    actual, expected = (server.call_raw(commands).decode() for server in servers)
    assert actual == expected


def test_fixed_commands_match_redis(servers: ServerPair) -> None:
    differences = []
    for line in SCRIPT.strip().splitlines():
        actual, expected = (server.call(line.split()) for server in servers)
        if actual != expected:
            differences.append(f"{line}: Redis {expected!r}, kvcluster {actual!r}")
    assert not differences, "\n".join(differences)


def test_dump_payloads_are_interchangeable(servers: ServerPair) -> None:
    for source, target in (servers, servers[::-1]):
        for write, read in dumped_values():
            source.call(["DEL", "k"])
            source.call(write)
            payload = source.call(["DUMP", "k"])
            assert target.call(["RESTORE", "k", "0", payload, "REPLACE"]) == b"OK", write[:4]
            assert target.call(read) == source.call(read)


def test_stream_payloads_are_interchangeable(servers: ServerPair) -> None:
    rng = random.Random(0)
    commands = [rng.choice(stream_commands(rng, ["s"])) for _ in range(COMMANDS_PER_SEED)]
    sizes = [*range(150), *range(16_375, 16_382)]  # Covers the listpack length boundaries.
    commands += [["XADD", "s", f"{9 + size}-{size % 7}", "f", "v" * size] for size in sizes]
    commands += [
        ["XGROUP", "CREATE", "s", "all", "0"],
        ["XREADGROUP", "GROUP", "all", "ann", "STREAMS", "s", ">"],
        ["XDEL", "s", "10-1"],
    ]
    checks = [
        "XINFO STREAM s FULL COUNT 0",
        "XADD s 99999-* f v",
        "XTRIM s MAXLEN 140",
        "XREVRANGE s + -",
    ]
    assert servers[1].call(["CONFIG", "SET", "sanitize-dump-payload", "yes"]) == b"OK"
    for source, target in (servers, servers[::-1]):
        for command in [["DEL", "s"], *commands]:
            source.call(command)
        assert target.call(["RESTORE", "s", "0", source.call(["DUMP", "s"]), "REPLACE"]) == b"OK"
        for check in checks:
            assert target.call(check.split()) == source.call(check.split())


def test_function_payloads_are_interchangeable(servers: ServerPair) -> None:
    for name, (source, target) in {"ours": servers, "theirs": servers[::-1]}.items():
        code = f"redis.register_function('{name}', function() return '{name * 50}' end)"
        source.call(["FUNCTION", "LOAD", f"#!lua name={name}\n{code}"])
        payload = source.call(["FUNCTION", "DUMP"])
        assert target.call(["FUNCTION", "RESTORE", payload, "REPLACE"]) == b"OK"
        assert target.call(["FCALL", name, "0"]) == name.encode() * 50


def test_nil_inside_exec_matches_redis(servers: ServerPair) -> None:
    commands = [
        ["MULTI"],
        ["XREAD", "STREAMS", "nothing", "0"],
        ["GET", "nothing"],
        ["EXEC"],
        ["XREAD", "STREAMS", "nothing", "0"],
        ["PING"],
    ]
    actual, expected = (server.call_raw(commands) for server in servers)
    assert actual == expected


@pytest.mark.parametrize("removal", ["DEL lock", "RENAME lock other", "PEXPIRE lock 1"])
def test_watch_detects_created_and_removed_key(
    servers: ServerPair,
    cluster_port: int,
    redis_port: int,
    removal: str,
) -> None:
    def is_removed() -> bool:
        return bool(other.call(["EXISTS", "lock"]) == 0)

    for server, port in zip(servers, (cluster_port, redis_port), strict=True):
        server.call(["WATCH", "lock"])
        other = Server(port)
        other.call(["SET", "lock", "1"])
        other.call(removal.split())
        wait_until(is_removed, "the removal of the key", timeout=20)
        other.close()
        server.call(["MULTI"])
        server.call(["SET", "lock", "2"])
        assert server.call(["EXEC"]) is None


def aborts_transaction(server: Server, key: str, command: list[str]) -> bool:
    server.send([["WATCH", key], command, ["MULTI"], ["EXEC"]])
    return [server.receive() for _ in range(4)][-1] is None


def test_random_commands_abort_transactions_as_in_redis(servers: ServerPair) -> None:
    differences = []
    for seed in SEEDS:
        commands, rng = Commands(seed), random.Random(seed)
        for server in servers:
            flush(server)
        for _ in range(COMMANDS_PER_SEED):
            command, *transaction = commands.draw()
            if transaction or not is_defined(command, servers[1]):
                continue
            key = rng.choice([w for w in command if w in KEYS + STREAMS + COLLECTIONS] or KEYS)
            actual, expected = (aborts_transaction(server, key, command) for server in servers)
            # Redis overlooks that XSETID changes a stream.
            if actual != expected and not (actual and "XSETID" in command):
                differences.append(f"{seed}: {key}: {command}: aborts in Redis: {expected}")
    assert not differences, "\n".join(differences)


# --- ACLs ---

ACL_COMMANDS = [
    "GET k1", "SET k1 v", "SET k1 v GET", "GETDEL k1", "GETSET k1 v", "GETEX k1", "APPEND k1 v",
    "STRLEN k1", "SETRANGE k1 0 v", "GETRANGE k1 0 1", "INCR k1", "DECRBY k1 1", "INCRBYFLOAT k1 1",
    "MGET k1 a1", "MSET k1 v a1 v", "MSETNX a1 v", "SETNX k1 v", "SETEX k1 9 v", "DEL k1 a1",
    "UNLINK a1", "EXISTS k1", "TYPE k1", "TOUCH k1", "EXPIRE k1 9", "PEXPIREAT k1 9", "PERSIST k1",
    "TTL k1", "EXPIRETIME k1", "RENAME k1 a1", "RENAME a1 k1", "RENAMENX k1 a1", "COPY k1 a1",
    "COPY a1 k1", "GETBIT k1 1", "SETBIT k1 1 1", "BITCOUNT a1", "OBJECT ENCODING k1",
    "OBJECT FREQ a1", "MEMORY USAGE k1", "XADD k1 * f v", "XLEN k1", "XRANGE a1 - +",
    "XREVRANGE k1 + -", "XTRIM k1 MAXLEN 1", "XINFO STREAM k1", "XREAD STREAMS k1 a1 0 0",
    "DUMP k1", "RESTORE k1 0 x", "FUNCTION LOAD x", "FUNCTION LIST", "FCALL f 0",
    "FCALL_RO f 0", "EVAL_RO x 0", "EVALSHA_RO x 0", "EVAL x 0", "SCRIPT EXISTS x",
    "XDEL k1 1", "XSETID a1 1", "XGROUP CREATE k1 g 0", "XACK k1 g 1", "XPENDING a1 g",
    "WATCH k1", "MULTI", "EXEC", "PING", "ECHO x", "SELECT 0", "SELECT 1", "DBSIZE", "CLIENT ID",
    "CLIENT LIST", "CLIENT KILL ID 1", "CLIENT GETNAME", "CONFIG GET x", "ACL WHOAMI", "ACL LIST",
    "ACL SETUSER x", "INFO", "COMMAND", "AUTH x", "NOSUCH", "GET", "TIME", "ROLE", "READONLY",
]  # fmt: skip
RULES = [
    "on", "off", "nopass", "resetpass", ">one", ">two", "<one", "<three", "allkeys", "resetkeys",
    "~k*", "~a*", "%R~k*", "%W~k*", "%RW~a1", "%R~*", "~k[0-9]", "~?1", "%X~a", "&news",
    "allchannels", "resetchannels", "allcommands", "nocommands", "+@all", "-@all", "+@read",
    "-@read", "+@write", "-@write", "+@string", "-@string", "+@stream", "+@keyspace", "-@keyspace",
    "+@fast", "-@slow", "+@dangerous", "-@dangerous", "-@admin", "+@connection", "-@connection",
    "+@transaction", "+@hash", "+@nosuch", "+get", "-get", "+set", "-set", "+client", "-client",
    "+client|id", "-client|kill", "+client|nosuch", "+select|0", "-select|0", "+nosuch", "-del",
    "(+@all ~a*)", "(%R~k* +get)", "(+nosuch)", "clearselectors", "reset", "zz", "",
    "+@geo", "-@geo", "+@hyperloglog", "+@bitmap", "+@list", "-@set", "+@sortedset",
]  # fmt: skip


def test_acl_permissions_match_redis(servers: ServerPair) -> None:
    differences = []
    for seed in SEEDS:
        rng = random.Random(seed)
        for _ in range(8):
            rules = rng.choices(RULES, k=rng.randint(1, 5))
            lines = [["ACL", "SETUSER", "bob", *rules], ["ACL", "GETUSER", "bob"]]
            sample = rng.sample(ACL_COMMANDS + COMPUTED_ACL_COMMANDS, 25)
            lines += [["ACL", "DRYRUN", "bob", *args.split()] for args in sample]
            for line in lines:
                actual, expected = (normalize_acl(line, server.call(line)) for server in servers)
                if actual != expected:
                    differences.append(
                        f"{seed}: {line} after {rules}: Redis {expected!r}, kvcluster {actual!r}"
                    )
    assert not differences, "\n".join(differences)


def normalize_acl(line: list[str], reply: Any) -> Any:
    """Drops the command rules from ACL GETUSER, because the servers format them differently."""
    if line[1] != "GETUSER" or not isinstance(reply, list):
        return reply
    fields = dict(zip(reply[::2], reply[1::2], strict=True))
    flags = [flag for flag in fields[b"flags"] if flag != b"sanitize-payload"]
    return flags, fields[b"passwords"], fields[b"keys"], fields[b"channels"]


def test_acl_replies_match_redis(servers: ServerPair) -> None:
    for server in servers:
        server.call(["ACL", "DELUSER", "bob"])
    differences = []
    for line in ACL_SCRIPT.strip().splitlines():
        actual, expected = (server.call(line.split()) for server in servers)
        if line.startswith("ACL CAT"):
            actual, expected = (
                sorted(reply) if isinstance(reply, list) else reply for reply in (actual, expected)
            )
        if actual != expected:
            differences.append(f"{line}: Redis {expected!r}, kvcluster {actual!r}")
    assert not differences, "\n".join(differences)
