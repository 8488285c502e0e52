"""Tests shell commands against a real cluster."""

import io
from concurrent.futures import ThreadPoolExecutor

import pytest

from kvcluster import LocalCluster
from kvcluster.cli.shell.prompt import (
    run_lines,
)
from tests.py.support.clusters import StartCluster
from tests.py.support.shell_driver import ShellDriver

PERSON = '{"name": "Ada", "langs": ["C++"]}'


def test_commands_are_case_insensitive(repl: ShellDriver) -> None:
    assert repl.run("SET greeting hello") == "OK"
    assert repl.run("get greeting") == '"hello"'
    assert repl.run("DELETE greeting") == "(integer) 1"
    assert repl.run("Get greeting") == "(nil)"
    assert repl.run("delete greeting") == "(integer) 0"


def test_command_aliases(repl: ShellDriver) -> None:
    assert repl.run("put greeting hello") == "OK"
    assert repl.run("get greeting") == '"hello"'
    assert repl.run("del greeting") == "(integer) 1"
    assert repl.run("help put").startswith("PUT key value")
    assert "the same as SET" in repl.run("help put")
    assert "arguments for 'put' command" in repl.run_failing("put a")
    assert "PUT is SET" in repl.run("help")


def test_json_is_stored_verbatim(repl: ShellDriver) -> None:
    assert repl.run(f"SET person {PERSON}") == "OK"
    assert repl.run("GET person") == r'"{\"name\": \"Ada\", \"langs\": [\"C++\"]}"'
    assert repl.run("STRLEN person") == f"(integer) {len(PERSON)}"


def test_non_utf8_input_is_accepted(repl: ShellDriver) -> None:
    stdin = io.TextIOWrapper(io.BytesIO(b'SET a \xff\nSET b {"c":"\xfe"}\nMGET a b\n'), "utf-8")
    assert run_lines(repl.shell, stdin)
    assert repl.take_output().splitlines()[2:] == ['1) "\\xff"', '2) "{\\"c\\":\\"\\xfe\\"}"']


def test_errors_do_not_exit_shell(repl: ShellDriver) -> None:
    assert "unknown command 'frob'; type help for a list" in repl.run_failing("frob")
    assert "has no modules" in repl.run_failing("json.get k")
    for command in "FAILOVER", "failover to host 1":
        assert "`kvcluster transfer`" in repl.run_failing(command)
    assert "usage: status" in repl.run_failing("status now")
    assert "wrong number of arguments" in repl.run_failing("get")
    assert "not closed" in repl.run_failing('set k "v')
    assert repl.run("") == ""


def test_huge_block_timeout_is_accepted(repl: ShellDriver) -> None:
    repl.run("XADD s 0-* a 1")
    assert '"0-1"' in repl.run("XREAD BLOCK 99999999999999 STREAMS s 0")


def test_transaction_stays_on_one_connection(repl: ShellDriver) -> None:
    assert repl.run("MULTI") == "OK"
    assert repl.shell.prompt == "kvcluster(tx)> "
    assert repl.run("SET t 41") == "QUEUED"
    assert repl.run("INCR t") == "QUEUED"
    assert repl.run("GET t") == "QUEUED"
    assert repl.run("EXEC") == '1) OK\n2) (integer) 42\n3) "42"'
    assert repl.shell.prompt == "kvcluster> "
    repl.run("WATCH t")
    assert repl.run("SET t 0") == "OK"
    repl.run("MULTI")
    repl.run("SET t 1")
    assert repl.run("EXEC") == "(nil)", "the watched key has changed"
    assert repl.run("GET t") == '"0"'


def test_repeated_kv_once_returns_cached_reply(repl: ShellDriver) -> None:
    assert repl.run("kv.once till 1 INCR sold") == "(integer) 1"
    assert repl.run("KV.ONCE till 1 INCR sold") == "(integer) 1"
    assert repl.run("GET sold") == '"1"'


def test_scan_returns_all_keys(repl: ShellDriver) -> None:
    for number in range(25):
        repl.run(f"SET key:{number:02} v")
    found, cursor = "", "0"
    while True:
        output = repl.run(f"SCAN {cursor} COUNT 10")
        found += output
        cursor = output.split('"')[1]
        if cursor == "0":
            break
    assert found.count("key:") == 25


def test_use_binds_shell_to_one_node(repl: ShellDriver, shared_cluster: LocalCluster) -> None:
    repl.run("SET k v")
    shared_cluster.wait_for_convergence()
    follower = shared_cluster.followers()[0]
    assert shared_cluster.address(follower) in repl.run(f"use {follower}")
    assert repl.shell.prompt == f"{shared_cluster.address(follower)}> "
    assert "raft_role:follower" in repl.run("INFO kvcluster")
    assert repl.run("READONLY") == "OK"
    assert repl.run("GET k") == '"v"'
    repl.run("use any")
    assert "raft_role:leader" in repl.run("INFO kvcluster")
    assert "there is no node 9" in repl.run_failing("use 9")


def test_reject_mode_reports_leader(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False, follower_mode="reject")
    leader = cluster.wait_for_leader()
    follower = next(node for node in cluster.ids if node != leader)
    repl = ShellDriver(cluster, bound=cluster.address(follower))
    for line in ("SET k v", "GET k"):
        assert f"READONLY leader={leader} " in repl.run_failing(line)
    repl.run("use any")
    assert repl.run("SET k v") == "OK"
    repl.router.close()


def test_reset_reconnects(repl: ShellDriver) -> None:
    repl.run("MULTI")
    assert repl.run("RESET") == "RESET"
    assert repl.shell.prompt == "kvcluster> "
    repl.run("CLIENT SETNAME me")
    assert repl.run("CLIENT GETNAME") == '"me"'
    assert '1# "index" => (integer) ' in repl.run("KV.HASH"), "expected a RESP3 map"


def test_status_and_hash_show_every_node(repl: ShellDriver, shared_cluster: LocalCluster) -> None:
    repl.run("SET k v")
    status = repl.run("status")
    assert status.count("follower") == 2
    assert status.count("leader") == 1
    hashes = repl.run("hash")
    assert all(address in hashes for address in shared_cluster.nodes)
    assert "\nequal at index " in hashes


def test_help_lists_builtins_and_commands(repl: ShellDriver) -> None:
    repl.run("PING")  # Loads the command catalog.
    overview = repl.run("help")
    assert "status" in overview and "KV.CAS" in overview and "partition" not in overview
    assert "help [name]" in overview, "brackets must not be parsed as markup"
    assert "SET key value [NX|XX|IFEQ expected|IFNE value]" in repl.run("help set")
    assert "every node" in repl.run("help status")
    assert repl.run("help delete").startswith("DELETE key")
    assert "no command 'frob'" in repl.run_failing("help frob")


def test_misspelled_command_gets_suggestion(repl: ShellDriver) -> None:
    assert repl.run_failing("statsu").endswith("did you mean status?")
    assert repl.run_failing("INCRR k").endswith("did you mean INCR?")
    assert "did you mean" not in repl.run_failing("frobnicate k")
    assert repl.run_failing("kv.statsu").endswith("did you mean KV.STATUS?")
    assert repl.run_failing("EVALL f() 0 f()").endswith("did you mean EVAL?")


def test_fault_injection_requires_local_cluster(repl: ShellDriver) -> None:
    for line in ("kill leader", "restart 1", "pause 1", "partition 1 | 2 3", "heal"):
        assert "--cluster 3" in repl.run_failing(line)


def test_syntax_hints_come_from_server(repl: ShellDriver) -> None:
    repl.router.load_catalog()
    entries = repl.router.catalog
    assert entries["DBSIZE"].syntax == ""
    assert entries["MSET"].syntax == "key value [key value ...]"
    assert entries["XTRIM"].syntax == "key MAXLEN|MINID [=|~] threshold [KEEPREF|DELREF|ACKED]"
    assert [entry.name for entry in entries.values() if "argument" in entry.syntax] == ["KV.ONCE"]


def test_invalid_watch_prints_usage(repl: ShellDriver) -> None:
    assert "watch prefix [FROM revision]" in repl.run_failing("watch a FROM now")


def test_connection_loss_discards_transaction(managed: ShellDriver) -> None:
    managed.run("SET k before")
    managed.run("MULTI")
    managed.run("SET k after")
    managed.run("kill leader")
    assert "Start over" in managed.run_failing("EXEC")
    assert managed.shell.prompt == "kvcluster> "
    assert managed.run("GET k") == '"before"'


def test_blocking_pop_waits_in_selected_database(
    shared_cluster: LocalCluster, repl: ShellDriver
) -> None:
    repl.run("select 5")
    repl.run_failing("select 16")
    assert repl.shell.prompt == "kvcluster[5]> "
    leader = shared_cluster.wait_for_leader()
    with ThreadPoolExecutor() as pool, shared_cluster.node_client(leader, db=5) as client:
        output = pool.submit(repl.run, "blpop jobs 30")
        shared_cluster.wait_for(lambda: client.info()["blocked_clients"] > 0, what="BLPOP")
        client.rpush("jobs", "first", "second")
        assert "first" in output.result()
    assert "second" in repl.run("lpop jobs")
    repl.run("reset")
    assert repl.shell.prompt == "kvcluster> "


@pytest.mark.parametrize(("end", "db"), [("EXEC", "[6]"), ("DISCARD", "")])
def test_select_in_transaction_takes_effect_at_exec(repl: ShellDriver, end: str, db: str) -> None:
    for line in "MULTI", "SELECT 6", "SELECT 16", end:
        repl.run(line)
    assert repl.shell.prompt == f"kvcluster{db}> "


def test_replies_and_errors_are_not_converted(repl: ShellDriver) -> None:
    assert repl.run("HSET h f v") == repl.run("EXPIRE h 100") == "(integer) 1"
    assert repl.run("HGETALL h") == '1# "f" => "v"'
    assert repl.run_failing("GET h").startswith("(error) WRONGTYPE Operation")
    assert repl.run_failing("HINCRBY h f 1").startswith("(error) ERR hash value")
    assert repl.run_failing(f"EVALSHA {'0' * 40} 0").startswith("(error) NOSCRIPT No")


def test_script_error_reports_partial_write(repl: ShellDriver) -> None:
    script = """EVAL "redis.call('incr', 'n') error('late')" 0"""
    assert repl.run_failing(script).startswith("(error after writing) ERR")
    assert repl.run_failing("EVAL 'error(1)' 0").startswith("(error) ERR")
    repl.run("use 1")
    assert repl.run_failing(script).startswith("(unknown) ERR")
    repl.run("MULTI")
    repl.run(script)
    assert repl.run("EXEC").startswith("1) (unknown) ERR")
    assert repl.run("GET n") == '"3"'
