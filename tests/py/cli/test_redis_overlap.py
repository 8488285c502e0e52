"""What a node reports at its start, and when another server still uses its volume."""

import json
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.py.support.machine import COMMAND, Machine, on_redis, stop
from tests.py.support.processes import HANG_SECONDS

READY = "* Ready to accept connections"
FETCH = """
import http.client, sys
connection = http.client.HTTPConnection("127.0.0.1", 9101)
connection.request("GET", sys.argv[1])
print(connection.getresponse().read().decode())
"""


@pytest.fixture
def machine() -> Iterator[Machine]:
    with ExitStack() as cleanup:
        yield Machine(Path(cleanup.enter_context(tempfile.TemporaryDirectory())), cleanup)


def start_beside_redis(
    machine: Machine, options: str, late: str = "set late 1"
) -> list[subprocess.Popen[bytes]]:
    """Starts a node on the volume of an idle Redis, as a rolling update does."""
    old = machine.spawn(["redis-server", "--port", "7000", *shlex.split(options)])
    machine.await_reply("-p 7000 set early 1", "OK")
    machine.await_reply("-p 7000 save", "OK")
    node = machine.start(options)
    machine.await_reply("get early", "1")
    assert machine.cli("save") == "OK"
    assert "redis_files_changed" not in machine.cli("kv.status")
    machine.cli(f"-p 7000 -e {late}")
    return [old, node]


def await_warning(machine: Machine, file: str) -> None:
    machine.wait_for(lambda: "redis_files_changed" in machine.cli("kv.status"), "the warning")
    assert re.search(f"has written to \\S+{file}, ", machine.cli("kv.status"))
    machine.await_log("strategy: Recreate")


def test_ready_line_appears_once_when_the_data_is_served(machine: Machine) -> None:
    assert on_redis(machine, "--logfile redis.log", "set key value") == "OK"
    node = machine.spawn(COMMAND)
    machine.await_log(READY)
    assert machine.cli("get key") == "value"
    stop(node)
    assert machine.log().splitlines().count(READY) == 1


def await_stop(machine: Machine, node: subprocess.Popen[bytes], file: str) -> None:
    assert node.wait(HANG_SECONDS) == 3
    assert re.search(f"has written to \\S+{file}\\. .*Recreate", machine.log().splitlines()[-1])


def assert_start_is_refused(machine: Machine, options: str) -> None:
    assert machine.spawn([*COMMAND, *shlex.split(options)]).wait(HANG_SECONDS) != 0
    assert machine.log().count("listening on") == 1


def test_late_dump_of_redis_stops_the_node_and_can_be_merged(machine: Machine) -> None:
    old, node = start_beside_redis(machine, "")
    stop(old)
    assert machine.cli("save") != "OK"  # That would move Redis's dump aside.
    await_stop(machine, node, "/dump.rdb")
    assert_start_is_refused(machine, "")
    (machine.directory / "dump.rdb").rename(machine.directory / "redis.rdb")
    machine.start("")
    machine.await_reply("get early", "1")
    machine.kvcluster("import redis.rdb --merge --nodes 127.0.0.1:6379")
    assert machine.cli("get late") == "1"


@pytest.mark.parametrize("keeps_redis_data", [True, False])
def test_late_append_of_redis_stops_the_node_until_its_files_are_gone(
    machine: Machine, keeps_redis_data: bool
) -> None:
    options = "--appendonly yes --save ''"
    old, node = start_beside_redis(machine, options)
    await_stop(machine, node, "/imported/appendonlydir/appendonly.aof.1.incr.aof")
    stop(old)
    assert_start_is_refused(machine, options)
    if keeps_redis_data:
        machine.kvcluster("restore imported/appendonlydir --replace --data-dir kvcluster")
    else:
        (machine.directory / "imported").rename(machine.directory / "redis")
    machine.start(options)
    machine.await_reply("exists early late", "2" if keeps_redis_data else "1")
    assert "redis_files_changed" not in machine.cli("kv.status")


def test_append_after_a_load_of_version_0_7_stays_a_warning(machine: Machine) -> None:
    options = "--appendonly yes --save ''"
    old, node = start_beside_redis(machine, options)
    await_stop(machine, node, "/imported/appendonlydir/appendonly.aof.1.incr.aof")
    stop(old)
    (machine.directory / "kvcluster/loaded-at").unlink()
    machine.start(options)
    machine.await_reply("get early", "1")
    await_warning(machine, "/imported/appendonlydir/appendonly.aof.1.incr.aof")


def test_copy_of_an_older_dump_is_a_warning(machine: Machine) -> None:
    assert on_redis(machine, "", "set key value") == "OK"
    machine.start("")
    machine.await_reply("set key newer", "OK")
    shutil.copy(machine.directory / "imported/dump.rdb", machine.directory)
    await_warning(machine, "/dump.rdb")
    assert machine.cli("save") == "OK"  # The node moves that dump aside.
    assert machine.cli("get key") == "newer"


def test_dump_of_redis_in_a_later_run_is_a_warning(machine: Machine) -> None:
    old, node = start_beside_redis(machine, "")
    stop(node)
    machine.start("")
    stop(old)
    await_warning(machine, "/dump.rdb")
    assert machine.cli("get early") == "1"


def test_late_rewrite_of_redis_is_a_warning(machine: Machine) -> None:
    start_beside_redis(machine, "--appendonly yes --save ''", late="bgrewriteaof")
    await_warning(machine, "/appendonlydir")


def test_second_node_on_a_volume_names_the_strategy(machine: Machine) -> None:
    machine.start("")
    assert machine.spawn([*COMMAND, "--port", "7000"]).wait(HANG_SECONDS) == 4
    assert re.search("is in use by .*strategy: Recreate", machine.log())


def test_http_responses_name_no_user_key_or_client(machine: Machine) -> None:
    node = machine.start("")
    machine.await_reply("acl setuser private-user on >private-password +@all ~private-*", "OK")
    stop(node)
    machine.start("--requirepass secret", KVSTORE_HTTP_PORT="9101")
    commands = (
        "client setname private-client",
        "set private-key private-value",
        "setrange private-key 1073741824 x",
        "get forbidden-private-key",
        "acl setuser default >private-extra",
    )
    machine.await_log("private-user")
    machine.await_reply("--pass secret acl setuser private-user on", "OK")
    machine.cli("--user private-user --pass private-password", stdin="\n".join(commands))
    paths = "/status", "/", "/metrics", "/readyz", "/healthz"
    pages = [machine.run(sys.executable, "-c", FETCH, path) for path in paths]
    assert {*json.loads(pages[0])["warnings"]} >= {
        "first_password",
        "limits_hit",
        "extra_passwords",
    }
    assert not re.findall(r"private-\w+", "".join(pages))
