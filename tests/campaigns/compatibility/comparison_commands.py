"""Generators of the commands and options that are newer than Redis 7.0."""

from __future__ import annotations

import random
from typing import Any

from tests.campaigns.compatibility.comparison import Command, Comparison
from tests.campaigns.compatibility.comparison_fields import field_commands, normalize_fields
from tests.harness.packages import REDIS, VALKEY

_KEYS = ["a", "b", "c"]
_VALUES = ["", "1", "01", "GET", "v" * 70_000, "v" * 69_999 + "w"]
_FAR_FUTURE_S = 4_000_000_000
_HOUR_MS = 3_600_000
_SET_OPTIONS = ["NX", "XX", "KEEPTTL", "EX 1000", "PX 1000000", f"EXAT {_FAR_FUTURE_S}"]
_INVALID_OPTIONS = ["EX 0", "PX x", "EXAT", "PERSIST"]


def _set_options(rng: random.Random, *others: Command) -> Command:
    options = [option.split() for option in _SET_OPTIONS * 3 + _INVALID_OPTIONS]
    chosen = [*rng.choices(options, k=rng.choice([0, 0, 1, 1, 2])), *others]
    rng.shuffle(chosen)
    return [word for option in chosen for word in option]


def _string_commands(
    rng: random.Random, condition: str = "IFEQ", excluded: tuple[str, ...] = ()
) -> list[Command]:
    key, value = rng.choice(_KEYS), rng.choice(_VALUES)
    get = rng.choice([[], ["GET"]])
    options = _set_options(rng, [condition, rng.choice(_VALUES)], get)
    return [
        ["SET", key, value],
        *[["SET", key, value, *(word for word in options if word not in excluded)]] * 4,
        ["GET", key],
        ["EXPIRETIME", key],
        rng.choice([["DEL", key], ["RPUSH", key, "x"], ["SET", key, value, condition]]),
    ]


def _redis_string_commands(rng: random.Random) -> list[Command]:
    pick = rng.choice
    count = rng.randint(1, 3)
    pairs = [word for key in rng.sample(_KEYS, count) for word in (key, pick(_VALUES))]
    numkeys = pick([str(count)] * 12 + ["0", "-1", "x", "9", str(2**62)])
    condition = [pick(["IFEQ", "ifeq", "IFNE"]), pick(_VALUES)]
    return [
        # Redis accepts NX or XX after IFEQ and IFNE. Valkey and kvcluster reject them.
        *_string_commands(rng, condition[0], excluded=("NX", "XX")),
        ["SET", pick(_KEYS), "1", *condition, pick(["IFEQ", "IFNE"]), pick(_VALUES)],
        *[["MSETEX", numkeys, *pairs, *_set_options(rng)]] * 3,
        *[["DELEX", pick(_KEYS), *pick([condition] * 6 + [[], ["IFEQ"], [*condition, "x"]])]] * 2,
    ]


def _valkey_string_commands(rng: random.Random) -> list[Command]:
    return [*_string_commands(rng), *[["DELIFEQ", rng.choice(_KEYS), rng.choice(_VALUES)]] * 3]


def _counter_commands(rng: random.Random) -> list[Command]:
    pick = rng.choice
    key, kind = pick(_KEYS), pick(["BYINT", "BYINT", "byfloat"])
    numbers = ["0", "1", "-1", "7", "-20", "100", str(2**63 - 1), str(-(2**63))] * 3 + ["x", ""]
    if kind == "byfloat":
        numbers += ["0.1", "-2.5", "-0", "1e-20", "1e300", "-1e300", "inf", "-inf"] * 2
    expiries = ["EX 1000", "PX 1000000 ENX", f"EXAT {_FAR_FUTURE_S}", "PXAT 1", "ENX EXAT 1"]
    options = [
        *([name, pick(numbers)] for name in (kind, "LBOUND", "UBOUND")),
        ["SATURATE"],
        pick([*expiries, "PERSIST"]).split(),
    ]
    chosen = rng.sample(options, rng.randint(0, len(options)))
    if rng.random() < 0.15:
        chosen.append(pick([*options, ["ENX"], ["UBOUND"], *map(str.split, _INVALID_OPTIONS)]))
        rng.shuffle(chosen)
    return [
        *[["INCREX", key, *(word for option in chosen for word in option)]] * 8,
        *[["SET", key, pick(numbers)]] * 2,
        ["GET", key],
        ["EXPIRETIME", key],
        pick([["DEL", key], ["RPUSH", key, "x"]]),
    ]


def _without_relative_expiry(command: Command, reply: Any) -> Any:
    return "relative" if command[0] == "EXPIRETIME" and 0 < reply < _FAR_FUTURE_S else reply


def _rank_commands(rng: random.Random) -> list[Command]:
    pick = rng.choice
    key, member = pick(_KEYS), pick("uvwxyz")
    option = pick([["WITHSCORE"]] * 4 + [[], ["WITHSCORES"], ["WITHSCORE", "x"]])
    return [
        *[["ZADD", key, pick(["0", "1", "-2.5", "0.1", "inf"]), member]] * 3,
        *[[pick(["ZRANK", "ZREVRANK"]), key, member, *option]] * 6,
        pick([["DEL", key], ["ZREM", key, member], ["SETNX", key, "v"]]),
    ]


def _stream_commands(rng: random.Random) -> list[Command]:
    pick = rng.choice
    key, consumer, entry_id = pick(_KEYS), pick("uvwxyz"), f"0-{rng.randint(1, 8)}"
    read = ["XREADGROUP", "GROUP", "g", consumer, *pick([[], ["COUNT", "1"], ["NOACK"]])]
    count = pick([[], ["COUNT", "2"]])
    return [
        *[["XADD", key, "0-*", "field", "value"]] * 2,
        ["XDEL", key, entry_id],
        ["XREAD", *count, "STREAMS", key, pick(_KEYS), pick(["0", "$", "+"]), "+"],
        ["XGROUP", "CREATE", key, "g", "0", "MKSTREAM"],
        ["XGROUP", pick(["CREATECONSUMER", "DELCONSUMER"]), key, "g", consumer],
        [*read, "STREAMS", key, pick([">", ">", "0"])],
        ["XCLAIM", key, "g", consumer, "0", entry_id],
        ["XAUTOCLAIM", key, "g", consumer, "0", entry_id],
        ["XINFO", "CONSUMERS", key, "g"],
    ]


def _lag_commands(rng: random.Random) -> list[Command]:
    pick = rng.choice
    key, group, entry_id = pick(_KEYS), pick("gh"), f"0-{rng.randint(1, 25)}"
    start = [pick(["0", "$", entry_id]), *pick([[], [], ["ENTRIESREAD", pick(["0", "3", "99"])]])]
    return [
        *[["XADD", key, "0-*", "field", "value"]] * 4,
        ["XDEL", key, entry_id],
        ["XTRIM", key, *pick([["MAXLEN", pick("0259")], ["MINID", entry_id]])],
        ["XGROUP", "CREATE", key, group, *start, "MKSTREAM"],
        ["XGROUP", "SETID", key, group, *start],
        *[["XREADGROUP", "GROUP", group, "c", "COUNT", pick("129"), "STREAMS", key, ">"]] * 3,
        *[["XINFO", "GROUPS", key]] * 4,
    ]


def _stream_reference_commands(rng: random.Random) -> list[Command]:
    pick = rng.choice
    key, group = pick(_KEYS), pick("gh")
    ids = [f"0-{rng.randint(1, 12)}" for _ in range(3)]
    policy = pick([[], ["KEEPREF"], ["DELREF"], ["ACKED"], ["acked"]])
    options = pick([[*policy, "IDS", "3", *ids]] * 6 + [["IDS", "1", ids[0], *policy]])
    trim = pick([["MAXLEN", pick("0259")], ["MINID", ids[0]]])
    return [
        *[["XADD", key, "0-*", "field", "value"]] * 4,
        ["XADD", key, *policy, *trim, "0-*", "field", "value"],
        ["XTRIM", key, *trim, *policy],
        ["XGROUP", "CREATE", key, group, "0", "MKSTREAM"],
        *[["XREADGROUP", "GROUP", group, "c", "COUNT", "3", "STREAMS", key, ">"]] * 2,
        ["XACK", key, group, *ids],
        ["XDELEX", key, *options],
        *[["XACKDEL", key, group, *options]] * 2,
        ["XDELEX", key, *pick([policy * 2, []]), "IDS", pick("0123x"), *ids[:2]],
        ["XPENDING", key, group],
        ["XRANGE", key, "-", "+"],
        pick([["DEL", key], ["XGROUP", "DESTROY", key, group], *[["XLEN", key]] * 4]),
    ]


def _without_consumer_times(command: Command, reply: Any) -> Any:
    """Replaces each time with 0, but keeps the -1 of a consumer that was never active."""
    if command[0] != "XINFO" or not isinstance(reply, list):
        return reply
    rows = (
        row.items() if isinstance(row, dict) else zip(row[::2], row[1::2], strict=True)
        for row in reply
    )
    times = (b"idle", b"inactive")
    return [[(name, min(n, 0) if name in times else n) for name, n in row] for row in rows]


def _claim_commands(rng: random.Random) -> list[Command]:
    """Entries are idle for distinct numbers of hours, so that timing does not affect the order."""
    pick = rng.choice
    key, consumer, number = pick("ab"), pick("uvw"), rng.randint(1, 9)
    idle_ms = (10 * rng.randrange(3) + number) * _HOUR_MS
    min_idle = pick([str(hours * _HOUR_MS) for hours in (1, 1, 5, 20)] * 4 + ["-1", "x"])
    options = [*pick([[], ["COUNT", pick("0123")]]), "CLAIM", min_idle, *pick([[], [], ["NOACK"]])]
    streams = pick([[key, ">"]] * 4 + [[key, "0"], [key, pick(_KEYS), ">", pick(">0")]])
    return [
        *[["XADD", key, "0-*", "field", "value"]] * 3,
        ["XGROUP", "CREATE", key, "g", "0", "MKSTREAM"],
        *[["XCLAIM", key, "g", consumer, "0", f"0-{number}", "IDLE", str(idle_ms)]] * 8,
        *[["XREADGROUP", "GROUP", "g", consumer, *options, "STREAMS", *streams]] * 4,
        pick([["XDEL", key, f"0-{number}"], ["XACK", key, "g", f"0-{number}"]]),
        pick([["XGROUP", "DELCONSUMER", key, "g", consumer], ["XGROUP", "SETID", key, "g", "$"]]),
        pick([["XINFO", "CONSUMERS", key, "g"], ["XREAD", *options, "STREAMS", key, "0"]]),
        ["XPENDING", key, "g", "-", "+", "100"],
    ]


def _with_idle_hours(command: Command, reply: Any) -> Any:
    if command[0] == "XINFO":
        return _without_consumer_times(command, reply)
    match reply:
        case [entry, details, int(idle_ms), deliveries]:
            return [entry, details, idle_ms // _HOUR_MS, deliveries]
        case list():
            return [_with_idle_hours(command, item) for item in reply]
        case dict():
            return {key: _with_idle_hours(command, item) for key, item in reply.items()}
    return reply


COMPARISONS = {
    "strings": Comparison(REDIS, _redis_string_commands, _without_relative_expiry),
    "valkey-strings": Comparison(VALKEY, _valkey_string_commands, _without_relative_expiry),
    "counters": Comparison(REDIS, _counter_commands, _without_relative_expiry),
    "fields": Comparison(REDIS, field_commands, normalize_fields),
    "ranks": Comparison(REDIS, _rank_commands),
    # An implicitly created consumer sends no notification. See docs/reference/differences.md.
    "streams": Comparison(REDIS, _stream_commands, _without_consumer_times, events="g"),
    "stream-claims": Comparison(REDIS, _claim_commands, _with_idle_hours, events="g"),
    "stream-lag": Comparison(REDIS, _lag_commands, events="g"),
    "stream-references": Comparison(REDIS, _stream_reference_commands, events="g"),
}
