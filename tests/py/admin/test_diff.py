"""`kvcluster diff`, between Redis and a cluster."""

import tracemalloc
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
import redis

from kvcluster import LocalCluster, admin
from kvcluster.certificates import Authority
from kvcluster.errors import Unavailable
from kvcluster.process.ports import ReservedPort
from tests.harness.servers import redis_server
from tests.py.support.processes import kvcluster

FAR = 4_000_000_000_000
NUMBERS = " ".join(map(str, range(3000)))
GROUP = "XADD k 1 a b; XADD k 2 a b; XGROUP CREATE k g 0; XREADGROUP GROUP g c STREAMS k >"
LONG_STREAM = ";".join(f"XADD k {n} a b" for n in range(1, 100))
LONG_GROUP = f"{LONG_STREAM}; XGROUP CREATE k g 0; XREADGROUP GROUP g c STREAMS k >"

Urls = tuple[str, str]


@pytest.fixture(scope="module")
def redis_url() -> Iterator[str]:
    with redis_server(options=["--databases", "20"]) as server:
        yield f"redis://127.0.0.1:{server.port}"


@pytest.fixture
def urls(redis_url: str, shared_cluster: LocalCluster) -> Urls:
    urls = redis_url, f"redis://{shared_cluster.nodes[0]}"
    run("FLUSHALL; FUNCTION FLUSH", *urls)
    return urls


def run(commands: str, *urls: str) -> None:
    for url in urls:
        with redis.Redis.from_url(url) as client:
            pipeline = client.pipeline(transaction=False)
            for command in commands.split(";"):
                pipeline.execute_command(*command.encode().split())
            pipeline.execute()


def kinds(source: str, target: str, **options: Any) -> list[str]:
    return [difference.kind for difference in admin.diff(source, target, **options)]


@pytest.mark.parametrize(
    ("data", "change", "kind"),
    [
        ("SET k a", "DEL k; SADD k a", "type"),
        ("SET k a", "SET k b", "value"),
        ("SETRANGE k 200000 a", "SETRANGE k 150000 b", "value"),
        ("SETRANGE k 65535 a", "APPEND k b", "value"),
        ("PFADD k a b; PFCOUNT k", "PFADD k c", "value"),
        (f"PFADD k {NUMBERS}; PFCOUNT k", "PFADD k a b c", "value"),
        (f"RPUSH k {NUMBERS}", "LSET k -1 x", "value"),
        ("RPUSH k" + " a" * 16, "RPUSH k a", "value"),
        (f"SADD k {NUMBERS}", "SADD k x", "value"),
        ("SADD k a b", "SREM k a; SADD k c", "value"),
        (f"HSET k {NUMBERS}", "HSET k 2000 x", "value"),
        (f"HSET k {NUMBERS}", "HDEL k 2000", "value"),
        (f"ZADD k 0.1 a inf b {NUMBERS}", "ZINCRBY k 1e-9 2999", "value"),
        ("SET k a", "EXPIRE k 100", "ttl"),
        (f"SET k a PXAT {FAR}", f"PEXPIREAT k {FAR + 1001}", "ttl"),
        (f"HSET k {NUMBERS}", "HEXPIRE k 100 FIELDS 1 2000", "field-ttl"),
        (f"{LONG_STREAM}; XADD k 100 a b", f"DEL k; {LONG_STREAM}; XADD k 100 a c", "value"),
        (GROUP, "XSETID k 9", "value"),
        (GROUP, "XGROUP CREATE k h 0", "group"),
        (GROUP, "XGROUP SETID k g 1", "group"),
        (LONG_GROUP, "XACK k g 99", "group"),
        (f"{GROUP}; XGROUP CREATECONSUMER k g d", "XCLAIM k g d 0 1 JUSTID", "group"),
        (GROUP, "XGROUP CREATECONSUMER k g d", "consumer"),
        (GROUP, "XCLAIM k g c 0 1", "consumer"),
    ],
    ids=lambda text: text[:24],
)
def test_one_change_is_found_in_both_directions(
    urls: Urls, data: str, change: str, kind: str
) -> None:
    run(data, *urls)
    assert kinds(*urls) == []
    run(change, urls[1])
    assert kinds(*urls) == kinds(*reversed(urls)) == [kind]


def test_all_databases_are_compared(urls: Urls) -> None:
    run(f"MSET {NUMBERS}", *urls)
    run("DEL 2000; SELECT 15; SET k v; SELECT 19; SET k v", urls[0])
    found = [(each.kind.value, each.db, each.key) for each in admin.diff(*urls)]
    assert found == [("extra", 0, b"2000"), ("missing", 15, b"k"), ("missing", 19, None)]


def test_a_field_ttl_does_not_hide_a_value(urls: Urls) -> None:
    run(f"HSET k {NUMBERS}", *urls)
    run("HEXPIRE k 100 FIELDS 2 0 2998; HSET k 2000 x", urls[1])
    assert sorted(kinds(*urls)) == ["field-ttl", "value"]


def test_missing_data_is_accepted_only_if_it_is_about_to_expire(
    urls: Urls, monkeypatch: pytest.MonkeyPatch
) -> None:
    one, two = f"{urls[1]}/1", f"{urls[1]}/2"
    run("SET a v EX 200; SET b v EX 1000; HSET h f v g v; HEXPIRE h 200 FIELDS 1 g", one)
    run("SET b v EX 1200; HSET h f v", two)
    assert sorted(kinds(one, two)) == ["missing", "ttl", "value"]
    assert sorted(kinds(one, two, ttl_tolerance=300)) == ["missing", "value"]
    monkeypatch.setattr("kvcluster.admin.migration.diff.key._MAX_EXPIRING_MS", 300_000)
    assert kinds(one, two, ttl_tolerance=300) == []


@pytest.mark.parametrize("rest", [":secret/x@h:1", "u:secret,a?x@h", "secret:1#x@h", "u:secret"])
def test_a_malformed_url_is_not_echoed(rest: str) -> None:
    with pytest.raises(ValueError, match="the source URL must be") as error:
        kinds(f"redis://{rest}", "redis://unused")
    assert "secret" not in str(error.value)


def test_a_key_that_is_replaced_during_the_run_is_compared_again(urls: Urls) -> None:
    run("RPUSH k a", *urls)
    assert kinds(*urls, progress=lambda *_: run("SET k v", *urls)) == []


def test_sparse_and_dense_sketches_are_equal(urls: Urls) -> None:
    run("PFADD k " + NUMBERS[:2000], *urls)
    run("PFDEBUG TODENSE k", urls[0])
    assert kinds(*urls) == []


def test_function_libraries_are_compared(urls: Urls) -> None:
    code = "#!lua name=lib\nredis.register_function('f', function() return %d end)"
    for number, detail in enumerate(["only in the source", "the code differs"]):
        with redis.Redis.from_url(urls[number]) as client:
            client.function_load(code % number)
        assert [(each.key, each.detail) for each in admin.diff(*urls)] == [(b"lib", detail)]


def test_large_values_are_not_held_in_memory(urls: Urls) -> None:
    run("SETRANGE s 20000000 x; RPUSH l" + f" {'x' * 20_000}" * 500, urls[0])
    tracemalloc.start()
    try:
        assert kinds(urls[0], urls[0]) == []
        assert tracemalloc.get_traced_memory()[1] < 4 << 20
    finally:
        tracemalloc.stop()


def test_a_refused_command_is_an_error(urls: Urls) -> None:
    run("SET k v; ACL SETUSER limited on >pw ~* +@all -getrange", urls[0])
    url = urls[0].replace("//", "//limited:pw@")
    with pytest.raises(Unavailable, match=r"the source .* refused a command.*getrange"):
        kinds(url, url)


def test_an_unreachable_address_is_skipped_or_reported(urls: Urls) -> None:
    with ExitStack() as stack:
        port = ReservedPort()
        stack.callback(port.release)
        assert kinds(urls[0], urls[1].replace("//", f"//127.0.0.1:{port.number},")) == []
        result = kvcluster("diff", urls[0], f"redis://:secret@127.0.0.1:{port.number}")
    assert result.returncode == 3
    assert "cannot read from the target" in result.stderr
    assert "secret" not in result.stderr


def test_the_command_lists_counts_and_ignores_differences(urls: Urls) -> None:
    run("MSET a 1 b 2 c 3", urls[0])
    result = kvcluster("diff", *urls, "--limit", "2")
    assert (result.returncode, result.stdout.count("only in the source")) == (1, 2)
    assert "3 missing" in result.stdout
    result = kvcluster("diff", *urls, "--ignore", "missing")
    assert result.returncode == 0
    assert "Ignored: 3 missing" in result.stdout


def test_each_server_has_its_own_password_and_tls(urls: Urls, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    certificate = authority.issue("redis")
    (password := tmp_path / "password").write_text("secret\n")
    with ExitStack() as stack:
        port = ReservedPort()
        stack.callback(port.release)
        options = ["--tls-port", str(port.number), "--tls-auth-clients", "no"]
        options += [
            "--tls-cert-file",
            str(certificate.file),
            "--tls-key-file",
            str(certificate.key),
        ]
        server = stack.enter_context(redis_server(options=options))
        run("CONFIG SET requirepass secret", f"redis://127.0.0.1:{server.port}")
        url, ca = f"rediss://127.0.0.1:{port.number}", authority.file
        assert (
            "cannot log in to the source"
            in kvcluster("diff", url, urls[1], "--source-cacert", ca).stderr
        )
        as_source = kvcluster(
            "diff", url, urls[1], "--source-cacert", ca, "--source-password-file", password
        )
        as_target = kvcluster("diff", urls[1], url, "--cacert", ca, "--password-file", password)
    assert (as_source.returncode, as_target.returncode) == (0, 0)
