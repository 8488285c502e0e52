"""Unit tests for the shell's tokenizer, hints and reply formatting."""

import math

import pytest
from redis import Connection, ResponseError

from kvcluster import Timeout
from kvcluster.cli.shell.catalog import Catalog, read_catalog
from kvcluster.cli.shell.cluster_builtins import CLUSTER_BUILTINS, parse_node, parse_partition
from kvcluster.cli.shell.general_builtins import BUILTINS
from kvcluster.cli.shell.render import format_reply, format_transaction, quoted
from kvcluster.cli.shell.router import Router
from kvcluster.cli.shell.syntax import format_syntax, hint, items
from kvcluster.cli.shell.words import parse, split


@pytest.mark.parametrize(
    ("line", "args"),
    [
        ("", []),
        ("  get   k ", [b"get", b"k"]),
        ('set k "a b"', [b"set", b"k", b"a b"]),
        ("set k 'a b'", [b"set", b"k", b"a b"]),
        ('set k ""', [b"set", b"k", b""]),
        (r'set k "\x00\xff\n\t\"\\"', [b"set", b"k", b'\x00\xff\n\t"\\']),
        (r'set k "\xZZ"', [b"set", b"k", b"xZZ"]),
        (r"set k 'it\'s \n'", [b"set", b"k", rb"it's \n"]),
        ("set k Grüße", [b"set", b"k", "Grüße".encode()]),
        ('SET p {"name": "Ada", "n": [1, 2]}', [b"SET", b"p", b'{"name": "Ada", "n": [1, 2]}']),
        ('SET p {"a": {"b": null}} NX', [b"SET", b"p", b'{"a": {"b": null}}', b"NX"]),
        ('SET p [1, "two", 3]', [b"SET", b"p", b'[1, "two", 3]']),
        ("KV.RANGE [a [b", [b"KV.RANGE", b"[a", b"[b"]),
        ("SET p {not json", [b"SET", b"p", b"{not", b"json"]),
        ("SET p " + "[" * 100_000, [b"SET", b"p", b"[" * 100_000]),
    ],
)
def test_line_is_split_into_words(line: str, args: list[bytes]) -> None:
    assert split(line) == args


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ('set k "a b', "quote at column 7 is not closed"),
        ("set 'k", "quote at column 5 is not closed"),
        ('set "k"v', "expected a space after the quote at column 7"),
    ],
)
def test_malformed_quotes_are_rejected(line: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        split(line)


def test_parse_accepts_incomplete_line() -> None:
    assert [word.value for word in parse('set k "a b')] == [b"set", b"k", b"a b"]


def test_quoting_round_trip() -> None:
    value = bytes(range(256)) + "Grüße, \u2028 and \U0001f600".encode()
    assert split(quoted(value)) == [value]


PAIRS = "key value [key value ...]"
XREAD = "[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]"
ZUNION = "numkeys key [key ...] [AGGREGATE SUM|AGGREGATE MIN] [WITHSCORES]"
XADD = "key [NOMKSTREAM] [MAXLEN [=|~] count] *|id field value [field value ...]"


@pytest.mark.parametrize(
    ("syntax", "arguments", "expected"),
    [
        ("key", [], "key"),
        ("key", ["k"], ""),
        (PAIRS, ["a", "1"], "[key value ...]"),
        (PAIRS, ["a", "1", "b"], "value [key value ...]"),
        (PAIRS, ["a", "1", "b", "2"], "[key value ...]"),
        ("key [key ...]", ["a", "b", "c"], "[key ...]"),
        ("key seconds [NX|XX]", ["k", "10"], "[NX|XX]"),
        ("start end [LIMIT count]", ["a", "b", "LIMIT"], "count"),
        ("start end [LIMIT count]", ["a", "b", "limit", "3"], ""),
        ("cursor [MATCH pattern] [COUNT count]", ["0", "COUNT", "5"], "[MATCH pattern]"),
        ("key value [NX|XX] [GET] [EX s|KEEPTTL]", ["k", "v", "EX", "10", "NX"], "[GET]"),
        ("[username] password", ["pw"], ""),
        ("[message]", ["hello"], ""),
        ("GETNAME|SETNAME [value ...]", ["setname", "me"], "[value ...]"),
        (XADD, ["s", "MAXLEN"], "[=|~] count [NOMKSTREAM] *|id field value [field value ...]"),
        (XADD, ["s", "MAXLEN", "10", "*"], "field value [field value ...]"),
        (XADD, ["s", "MAXLEN", "~", "10", "*", "f"], "value [field value ...]"),
        (XADD, ["s", "*", "f", "v"], "[field value ...]"),
        (XREAD, ["BLOCK", "0"], "[COUNT count] STREAMS key [key ...] id [id ...]"),
        (XREAD, ["COUNT", "5", "STREAMS"], "key [key ...] id [id ...]"),
        ("key MAXLEN [=|~] count", ["s", "MAXLEN", "10"], ""),
        (ZUNION, ["2", "a"], "key [AGGREGATE SUM|AGGREGATE MIN] [WITHSCORES]"),
        (ZUNION, ["1", "a", "aggregate"], "SUM|MIN [WITHSCORES]"),
        (ZUNION, ["1", "a", "AGGREGATE", "MIN"], "[WITHSCORES]"),
    ],
)
def test_hint_shows_remaining_arguments(syntax: str, arguments: list[str], expected: str) -> None:
    assert hint(syntax, arguments) == expected


def test_format_syntax_from_command_docs() -> None:
    def argument(name: str, kind: str, **extra: object) -> dict[bytes, object]:
        fields = {"name": name.encode(), "type": kind.encode()} | extra
        return {part.encode(): value for part, value in fields.items()}

    nx, xx = (argument(name, "pure-token", token=name.upper().encode()) for name in ("nx", "xx"))
    pair = [argument("field", "string"), argument("value", "string")]
    docs = [
        argument("key", "key", flags=[b"multiple"]),
        argument("nx_or_xx", "oneof", flags=[b"optional"], arguments=[nx, xx]),
        argument("count", "integer", token=b"LIMIT", flags=[b"optional"]),
        argument("name", "string", flags=[b"optional", b"multiple"]),
        argument("pair", "block", token=b"WITH", flags=[b"multiple"], arguments=pair),
    ]
    resp2_docs = [[part for pair in argument.items() for part in pair] for argument in docs]
    for reply in (docs, resp2_docs):
        assert format_syntax(reply) == (
            "key [key ...] [NX|XX] [LIMIT count] [name ...] WITH field value [field value ...]"
        )


def test_builtin_syntax_round_trip() -> None:
    for builtin in (*BUILTINS, *CLUSTER_BUILTINS):
        assert " ".join(item.text for item in items(builtin.syntax)) == builtin.syntax


@pytest.mark.parametrize(
    ("reply", "args", "expected"),
    [
        (None, ["GET", "k"], "(nil)"),
        (b"hello", ["GET", "k"], '"hello"'),
        (b"OK", ["SET", "k", "v"], "OK"),
        (b"OK", ["GET", "k"], '"OK"'),
        (b"PONG", ["PING"], "PONG"),
        (b"string", ["TYPE", "k"], "string"),
        (7, ["INCR", "k"], "(integer) 7"),
        (True, ["KV.STATUS"], "(true)"),
        (b"OK", ["HGET", "h", "f"], '"OK"'),
        (1.5, ["ZSCORE", "z", "m"], "(double) 1.5"),
        (1234567.0, ["ZSCORE", "z", "m"], "(double) 1234567"),
        ([[b"m", -math.inf]], ["ZRANGE"], '1) 1) "m"\n   2) (double) -inf'),
        (ResponseError("ERR no"), ["X"], "(error) ERR no"),
        ([], ["KEYS", "*"], "(empty array)"),
        ({}, ["X"], "(empty hash)"),
        ([b"a", [1, None]], ["X"], '1) "a"\n2) 1) (integer) 1\n   2) (nil)'),
        ({b"n": 1, b"m": 2}, ["X"], '1# "n" => (integer) 1\n2# "m" => (integer) 2'),
        ({b"m": {b"x": b"y"}}, ["X"], '1# "m" => \n      1# "x" => "y"'),
        ([b"x"] * 10, ["X"], "\n".join(f'{number:>2}) "x"' for number in range(1, 11))),
        (b"# Server\r\na:1\r\n", ["INFO"], "# Server\na:1"),
        (b"a b\n", ["cluster", "nodes"], "a b"),
    ],
)
def test_reply_format_matches_redis_cli(reply: object, args: list[str], expected: str) -> None:
    assert format_reply(reply, args).plain == expected


def test_transaction_replies_are_formatted_per_command() -> None:
    replies = [b"OK", b"OK", ResponseError("ERR x")]
    text = format_transaction(replies, [["SET", "k", "OK"], ["GET", "k"], ["INCR", "k"]])
    assert text.plain == '1) OK\n2) "OK"\n3) (error) ERR x'


def test_replies_are_styled() -> None:
    for reply in (None, b"v", 1, [1], {b"a": 1}, ResponseError("ERR")):
        assert format_reply(reply, ["X"]).spans or format_reply(reply, ["X"]).style


def test_read_catalog() -> None:
    def execute(*args: str) -> object:
        if args == ("COMMAND", "DOCS"):
            key = {b"name": b"key", b"type": b"key"}
            return {b"get": {b"summary": b"The value.", b"group": b"string", b"arguments": [key]}}
        return [
            [b"get", 2, [b"readonly"], 1, 1, 1, [], [], [], []],
            [b"mset", -3, [b"write"], 1, -1, 2, [], [], [], []],
            [b"custom", -2, [b"stale"], 0, 0, 0, [], [], [], []],
        ]

    catalog = read_catalog(execute)
    get, mset, custom = (catalog.find(name) for name in ("Get", "mset", "CUSTOM"))
    assert get is not None and mset is not None and custom is not None
    assert (get.summary, get.group, get.syntax) == ("The value.", "string", "key")
    assert [mset.is_key(position) for position in (1, 2, 3, 4)] == [True, False, True, False]
    assert [get.is_key(position) for position in (1, 2)] == [True, False]
    assert custom.is_local and custom.syntax == ""
    assert Catalog().find("get") is None


def test_uncertain_reply_raises_timeout(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def read_response(*_: object, **__: object) -> None:
        raise ResponseError("UNCERTAIN 17 the outcome is not known")

    monkeypatch.setattr(Connection, "connect", lambda *_: None)
    monkeypatch.setattr(Connection, "send_command", lambda *_: None)
    monkeypatch.setattr("kvcluster.cli.node_connection.read_response", read_response)
    router = Router(["a:1"], bound="a:1")
    with pytest.raises(Timeout, match="UNCERTAIN 17"):
        router.send("INCR", b"k")
    router.close()


class FakeCluster:
    """A cluster stub that provides only node ids and the leader."""

    ids = (1, 2, 3)

    def __init__(self, leader: int | None = None) -> None:
        self._leader = leader

    def leader(self) -> int | None:
        return self._leader


def test_parse_node() -> None:
    assert parse_node(FakeCluster(), "2") == 2
    assert parse_node(FakeCluster(leader=3), "leader") == 3
    with pytest.raises(ValueError, match=r"there is no node 4\. The nodes are 1, 2, 3"):
        parse_node(FakeCluster(), "4")
    with pytest.raises(ValueError, match="no leader"):
        parse_node(FakeCluster(), "leader")


@pytest.mark.parametrize("args", ["1 | 2 3", "1|2 3", "leader | 2 3"])
def test_parse_partition(args: str) -> None:
    assert parse_partition(FakeCluster(leader=1), args.split(" ")) == [[1], [2, 3]]


@pytest.mark.parametrize(
    ("args", "message"),
    [
        ("1 2 3", "two sides"),
        ("1 |", "two sides"),
        ("1 | 2", "node 3 must be on exactly one side"),
        ("1 | 1 2 3", "node 1 must be on exactly one side"),
        ("1 | 2 9", "there is no node 9"),
    ],
)
def test_invalid_partition_is_rejected(args: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        parse_partition(FakeCluster(), args.split(" "))
