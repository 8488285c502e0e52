"""Clients that use the features whose entries or peer messages differ between feature levels.

Each workload checks what both versions guarantee. It also leaves its results in keys of its own, so
that the state hashes differ for good if two versions apply an entry differently.
"""

import itertools
import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

from hiredis import ReplyError

from kvcluster import LocalCluster, Timeout
from kvcluster.testing.waiting import wait_until
from tests.campaigns.porcupine.workload import FORMS, NOT_APPLIED, Client, History
from tests.harness import HarnessError
from tests.harness.processes import in_background
from tests.harness.resp import Command, Connection

TIMEOUT_SECONDS = 60
HOUR_MS = 3_600_000
_PAUSE_SECONDS = 0.05
_ROUNDS_PER_WAIT = 3  # Of each workload on each node.
_LIST_POPS = ("LPOP {}", "RPOP {} 1", "LMPOP 1 {} LEFT", "BRPOP {} 0.05", "BLMPOP 0.05 1 {} LEFT")
_ZSET_POPS = ("ZPOPMIN {}", "ZMPOP 1 {} MAX", "BZPOPMIN {} 0.05", "BZMPOP 0.05 1 {} MAX")


class _OutageError(ConnectionError):
    """A request failed in a way that a fault explains."""


def _replies(connection: Connection, *commands: str | Command) -> list[Any]:
    """Runs a pipeline. A string is split at spaces."""
    replies = connection.pipeline([c.split() if isinstance(c, str) else c for c in commands])
    if any(_error_code(reply) in {*NOT_APPLIED, "UNCERTAIN"} for reply in replies):
        raise _OutageError
    return replies


def _run(connection: Connection, *commands: str | Command) -> list[Any]:
    """Runs a pipeline of valid commands."""
    replies = _replies(connection, *commands)
    assert not any(map(_error_code, replies)), f"{commands} returned {replies}"
    return replies


def _error_code(reply: Any) -> str:
    return str(reply).split()[0] if isinstance(reply, ReplyError) else ""


def expiry(here: Connection, other: Connection, key: str, rng: random.Random) -> None:
    """A key or a field expires, not before its deadline, and then stays expired on every node."""
    ttl_ms, started_at = rng.randint(5, 80), time.monotonic()
    write, read = rng.choice(
        [
            (f"SET {key} v PX {ttl_ms}", f"GET {key}"),
            (f"HSETEX {key} PX {ttl_ms} FIELDS 1 f v", f"HGET {key} f"),
        ]
    )
    pipeline = rng.choice([[read], [read, f"COPY {key} {key}:copy", f"PERSIST {key}:copy"]])
    _run(other, write)
    wait_until(
        lambda: _run(here, *pipeline)[0] is None, f"the expiry of {key}", timeout=TIMEOUT_SECONDS
    )
    elapsed_ms = 1000 * (time.monotonic() - started_at)
    assert elapsed_ms >= ttl_ms - 1, f"{write} expired after {elapsed_ms:.1f} ms"
    assert _run(other, read) == [None], f"{key} came back after it had expired"


def pops(here: Connection, other: Connection, key: str, rng: random.Random) -> None:
    """Each kind of pop finds its element, unless the key expires. The last client hangs up."""
    push, commands = rng.choice([("RPUSH {} job", _LIST_POPS), ("ZADD {} 1 job", _ZSET_POPS)])
    ttl_ms = rng.choice([0, 20, HOUR_MS])
    fill = [push.format(key), f"PEXPIRE {key} {ttl_ms}" if ttl_ms else f"PERSIST {key}"]
    for pop in commands:
        _run(other, *fill)
        [popped] = _run(here, pop.format(key))
        # A blocking pop may time out during an election.
        may_be_empty = 0 < ttl_ms < HOUR_MS or pop.startswith("B")
        assert may_be_empty or "job" in str(popped), f"{pop.format(key)} returned {popped}"
    _run(other, *fill)
    here.send([rng.choice(commands).format(key).split()])


def users(here: Connection, other: Connection, key: str, rng: random.Random) -> None:
    """A grant or a revocation meets requests in flight, and governs those that are sent later."""
    user, write = key, ("INCR", key)
    script = ("EVAL", "return redis.call('INCR', KEYS[1])", 1, key)
    _run(other, f"ACL SETUSER {user} on >secret ~{key} +incr +exists +eval +@transaction")
    _run(here, f"AUTH {user} secret")
    for rule in (
        ">second",
        "-incr",
        "+incr",
        rng.choice(["+get", "~more:*", "&news", "(+set ~more:*)"]),
    ):
        requests: list[Command] = [write, script, ["MULTI"], write, ["EXEC"]]
        other.send([("ACL", "SETUSER", user, rule)])
        here.pipeline(requests)
        if other.receive() != "OK":
            raise _OutageError
        if rule != "-incr":  # A node may refuse commands until it has applied the grant.
            _replies(here, f"EXISTS {key}")
        [reply] = _replies(here, write)
        expected = "NOPERM" if rule == "-incr" else ""
        assert _error_code(reply) == expected, f"INCR returned {reply!r} after {rule}"
    if rng.random() < 0.9:  # Every change rewrites all users, so most of them are deleted.
        _run(other, f"ACL DELUSER {user}")


def additions(here: Connection, other: Connection, key: str, rng: random.Random) -> None:
    """A command of a later level is either refused, or applied on every node."""
    _run(other, f"XADD {key}:s * f v", f"XGROUP CREATE {key}:s g 0")
    write, read = rng.choice(
        [
            (f"INCREX {key} BYFLOAT 0.5", f"EXISTS {key}"),
            (f"SET {key} a IFNE b", f"EXISTS {key}"),
            (f"XREADGROUP GROUP g c CLAIM 0 STREAMS {key}:s >", f"XPENDING {key}:s g - + 1"),
        ]
    )
    script = ("EVAL", "return redis.call(unpack(ARGV))", "0", *write.split())
    forms: list[list[str | Command]] = [[write], ["MULTI", write, "EXEC"], [script]]
    reply = _replies(here, *rng.choice(forms))[-1]
    error = _error_code(reply[0] if isinstance(reply, list) else reply)
    [effect] = _run(other, read)
    assert bool(effect) != bool(error), f"{write} returned {reply!r}, left {effect}"


def limits(here: Connection, other: Connection, key: str, rng: random.Random) -> None:
    """A request above a limit fails. Its session saves the error, and repeats it on any node."""
    write = "redis.call('INCR', KEYS[1])"
    commands: list[Command] = [
        ("SETRANGE", key, 512 << 20, "x"),
        ("EVAL", f"{write} return unpack({{}}, 1, 10000)", 1, key),
        ("EVAL", f"{write} return string.rep('x', 2^30)", 1, key),
        ("EVAL", f"{write} return cjson.decode(string.rep('[', 2000))", 1, key),
        ("EVAL", f"{write} return redis.call('SETRANGE', KEYS[1], 2^29, 'x')", 1, key),
    ]
    command = rng.choice(commands)
    once = ("KV.ONCE", key, 1, *command)
    plain, first, *_, executed = _replies(here, command, once, "MULTI", command, "EXEC")
    errors = [plain, first, executed[0] if isinstance(executed, list) else executed]
    errors += _replies(here, ("ACL", "SETUSER", key, *(f">{n}" for n in range(1001))))
    assert all(map(_error_code, errors)), f"{command} and ACL SETUSER returned {errors}"
    [repeated] = _replies(other, once)
    assert str(repeated) == str(first), f"{once} returned {first!r}, and then {repeated!r}"


def changed_results(here: Connection, other: Connection, key: str, rng: random.Random) -> None:
    """All nodes agree on the results that depend on the level. A session stores the replies."""
    add = f"XADD {key} MAXLEN {rng.choice('=~')} 2 * f {'v' * 2100}"
    commands = [f"XGROUP CREATE {key} g 0 MKSTREAM ENTRIESREAD 1", *[add] * 4]
    commands += [f"XREADGROUP GROUP g c STREAMS {key} >", f"XINFO GROUPS {key}"]
    commands += [f"SADD {key}:s {' '.join(map(str, range(130)))}", f"SMEMBERS {key}:s"]
    commands += [f"SSCAN {key}:s 0", f"OBJECT FREQ {key}", "TIME", f"DEL {key} {key}:s"]
    first, repeated = (
        _run(node, "MULTI", *commands, f"KV.ONCE {key} 1 EXEC")[-1] for node in (here, other)
    )
    assert str(repeated) == str(first), f"EXEC returned {first!r}, and then {repeated!r}"


def deadlines(here: Connection, other: Connection, key: str, rng: random.Random) -> None:
    """From level 6, a session stores the deadline of a new key or a renewal beside its reply."""
    for sequence, write in enumerate([f"SET {key} v NX PX {HOUR_MS}", f"PEXPIRE {key} {HOUR_MS}"]):
        once = f"KV.ONCE {key} {sequence + 1} {write}"
        first, repeated = (_run(node, once) for node in (here, other))
        assert repeated == first, f"{once} returned {first}, and then {repeated}"
    _run(rng.choice([here, other]), f"DEL {key}")


def streams(here: Connection, other: Connection, key: str, rng: random.Random) -> None:
    """A group receives the entries that survive a cap and XDEL. Its lag depends on the level."""
    cap, unread = rng.randint(2, 5), list[str]()
    ids = (f"{number}-0" for number in itertools.count(1))
    save_lag = (
        "local groups = redis.call('XINFO', 'GROUPS', KEYS[1]) "
        "return redis.call('RPUSH', KEYS[2], cjson.encode(groups))"
    )
    _run(other, f"XGROUP CREATE {key} g 0 MKSTREAM")
    for _ in range(3):
        added = list(itertools.islice(ids, rng.randint(2, 2 * cap)))
        _run(other, *(f"XADD {key} MAXLEN {cap} {each} f v" for each in added))
        unread = (unread + added)[-cap:]
        if rng.random() < 0.5:
            _run(other, f"XDEL {key} {unread.pop(rng.randrange(len(unread)))}")
        count = rng.randint(1, cap)
        read = f"XREADGROUP GROUP g c COUNT {count} STREAMS {key} >"
        [[_, entries]], _ = _run(here, read, ("EVAL", save_lag, 2, key, f"{key}:lag"))
        assert [entry[0] for entry in entries] == unread[:count], f"{read} returned {entries}"
        del unread[:count]
    _run(here, "MULTI", f"XINFO GROUPS {key}", f"XTRIM {key} MAXLEN 1", "EXEC")


def clock(here: Connection, other: Connection, key: str, rng: random.Random) -> None:
    """Every node stores the result of TIME that the script saw."""
    source = (
        "local t = table.concat(redis.call('TIME'), ' ') redis.call('SET', KEYS[1], t) return t"
    )
    script = ("EVAL", source, 1, key)
    forms: list[Command] = [script, ("KV.ONCE", key, 1, *script)]
    seen = _run(here, rng.choice(forms))
    stored = _run(other, f"GET {key}")
    assert stored == seen, f"the script saw the time {seen}, but stored {stored}"


def diagnosis(here: Connection, other: Connection, key: str, rng: random.Random) -> None:
    """The commands that cover all nodes succeed, even if a member is old or down."""
    setting = f"CONFIG SET slowlog-log-slower-than {rng.choice([0, 10_000])}"
    assert _run(here, setting) == ["OK"]
    _, entries, _ = _run(here, f"INCR {key}", "SLOWLOG GET 5", "SLOWLOG LEN")
    assert len(entries) <= 5, f"SLOWLOG GET 5 returned {entries}"
    if rng.random() < 0.1:
        _run(other, "SLOWLOG RESET")


Workload = Callable[[Connection, Connection, str, random.Random], None]
_WORKLOADS: tuple[Workload, ...] = (
    expiry,
    pops,
    users,
    additions,
    limits,
    deadlines,
    streams,
    clock,
    diagnosis,
    changed_results,
)


class Load:
    """Runs every workload on every node, beside clients that record a history for Porcupine."""

    def __init__(self, cluster: LocalCluster, seed: int) -> None:
        self.history = History()
        self.clients = [
            Client(number, node, cluster.port(node), self.history, readonly=False)
            for number, node in enumerate(cluster.ids)
        ]
        self.rounds = Counter({(n, load.__name__): 0 for n in cluster.ids for load in _WORKLOADS})
        self._cluster, self._seed, self._numbers = cluster, seed, itertools.count()

    @contextmanager
    def running(self) -> Iterator[None]:
        """Runs the load during the block. All of it must make progress before and afterwards."""
        tasks = [partial(client.run, self._seed + next(self._numbers)) for client in self.clients]
        tasks += [partial(self._repeat, n, load) for n in self._cluster.ids for load in _WORKLOADS]
        with in_background(*tasks):
            self._wait_for_progress()
            yield
            self._wait_for_progress()
        self._raise_errors()

    def _wait_for_progress(self) -> None:
        forms = itertools.product(self._cluster.ids, FORMS)
        goal = self._completed() + Counter(dict.fromkeys([*self.rounds, *forms], _ROUNDS_PER_WAIT))

        def is_reached() -> bool:
            self._raise_errors()
            return not goal - self._completed()

        try:
            wait_until(is_reached, "progress", timeout=TIMEOUT_SECONDS, interval=0.2)
        except Timeout as error:
            missing = sorted(goal - self._completed())
            raise HarnessError(f"no progress of these nodes and workloads: {missing}") from error

    def _completed(self) -> Counter[tuple[int, str]]:
        return self.rounds + self.history.completed()

    def _raise_errors(self) -> None:
        if self.history.errors:
            raise HarnessError("; ".join(self.history.errors[:5]))

    def _repeat(self, node: int, workload: Workload, stop: threading.Event) -> None:
        while not stop.wait(_PAUSE_SECONDS):
            key = f"{workload.__name__}:{next(self._numbers)}"
            rng = random.Random(f"{self._seed}/{key}")
            try:
                with (
                    suppress(OSError),
                    self._connect(node) as here,
                    self._connect(rng.choice(self._cluster.ids)) as other,
                ):
                    workload(here, other, key, rng)
                    self.rounds[node, workload.__name__] += 1
            except Exception as error:
                self.history.errors.append(f"{key} on node {node}: {error!r}")

    def _connect(self, node: int) -> Connection:
        return Connection(self._cluster.port(node), encoding="utf-8")
