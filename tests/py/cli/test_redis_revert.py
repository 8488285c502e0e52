"""Going back to Redis on the same volume, and replacing the data of a stopped node."""

import os
import re
import shlex
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvcluster.admin.migration.redis_files import LINK_NAME
from kvcluster.testing.waiting import wait_until
from tests.py.support.machine import COMMAND, IS_ROOT, Machine, on_node, on_redis, stop
from tests.py.support.processes import HANG_SECONDS
from tests.py.support.redis_files import resp

AOF = "--appendonly yes"
CUSTOM = f"{AOF} --save '' --dir 'my dir' --dbfilename d --appenddirname a --appendfilename 'f g'"
KVCLUSTER = shlex.join(COMMAND[:-1])
# Runs a command, and kills it before it renames a path with the given name.
KILLED_COMMAND = """
import os, sys
from kvcluster.cli.dispatch import main
name = sys.argv.pop(1)
def hook(event, args):
    if event == "os.rename" and os.path.basename(args[0]) == name:
        os.kill(os.getpid(), 9)
sys.addaudithook(hook)
main()
"""


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> Iterator[Machine]:
    monkeypatch.setenv("KVCLUSTER_IN_IMAGE", "1")
    with ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        (directory / "my dir").mkdir()
        yield Machine(directory, cleanup)


def in_shell(machine: Machine, command: str) -> str:
    return machine.run("sh", "-c", f"{KVCLUSTER} {command}")


def follow_advice(machine: Machine, options: str) -> None:
    assert machine.spawn([*COMMAND, *shlex.split(options)]).wait(HANG_SECONDS) == 3
    (command,) = re.findall("`docker compose run --rm redis kvcluster (.*?)`", machine.log())
    assert "restored into" in machine.kvcluster(command)


@pytest.mark.parametrize(
    "options",
    [pytest.param("", marks=pytest.mark.full), pytest.param(AOF, marks=pytest.mark.full), CUSTOM],
)
def test_swaps_in_both_directions_keep_every_write(machine: Machine, options: str) -> None:
    assert on_redis(machine, options, "incr n") == "1"
    assert on_node(machine, options, "incr n") == "2"
    assert on_redis(machine, options, "incr n") == "3"
    follow_advice(machine, options)
    assert "Redis's data is newer" in machine.log()
    assert on_node(machine, options, "incr n") == "4"
    assert on_redis(machine, options, "incr n") == "5"


@pytest.mark.parametrize("options", [pytest.param("", marks=pytest.mark.full), AOF])
def test_check_of_the_stream_encoding_leaves_no_key(machine: Machine, options: str) -> None:
    assert on_node(machine, options, f"xadd stream 1-1 field {'x' * 16_378}") == "1-1"
    assert "restored into" in machine.kvcluster("restore dump.rdb --replace")
    assert on_node(machine, options, "keys '*'") == "stream"
    assert on_redis(machine, options, "keys '*'") == "stream"


@pytest.mark.parametrize(("options", "expected"), [("", "1"), (AOF, None)])
def test_after_a_kill_redis_has_the_last_dump_or_refuses(
    machine: Machine, options: str, expected: str | None
) -> None:
    on_redis(machine, options, "incr n")
    node = machine.start(options)
    assert machine.cli("incr n") == "2"
    node.kill()
    node.wait()
    assert on_redis(machine, f"{options} --save ''", "get n") == expected
    assert on_node(machine, options, "get n") == "2"


def test_start_that_fails_after_the_load_can_be_reverted(machine: Machine) -> None:
    on_redis(machine, AOF, "incr n")
    assert machine.spawn([*COMMAND, *AOF.split()], KVSTORE_HTTP_PORT="6379").wait(HANG_SECONDS)
    assert (machine.directory / "imported").exists()
    assert on_redis(machine, AOF, "get n") == "1"


@pytest.mark.parametrize(
    ("options", "commands", "expected"),
    [
        ("", "shutdown", "1"),
        ("", "shutdown force", "1"),
        ("", "shutdown nosave", ""),
        ("", "config set save ''\nshutdown", ""),
        ("--save ''", "shutdown", ""),
        ("--save ''", "config set save '3600 1'\nshutdown", "1"),
        (AOF, "config set save ''\nshutdown", "1"),
        (AOF, "shutdown nosave", None),
    ],
)
def test_stop_follows_the_settings(
    machine: Machine, options: str, commands: str, expected: str | None
) -> None:
    node = machine.start(options)
    machine.cli("", f"incr n\n{commands}")
    assert node.wait(HANG_SECONDS) == 0
    assert on_redis(machine, options, "get n") == expected


@pytest.mark.parametrize("options", ["", AOF, f"{AOF} --save ''"])
def test_one_setting_turns_all_automatic_dumps_off(machine: Machine, options: str) -> None:
    on_redis(machine, options, "incr n")
    for expected in ("2", "3"):
        assert on_node(machine, options, "incr n", KVSTORE_DUMP_INTERVAL_MS="never") == expected
        assert not (machine.directory / "dump.rdb").exists()
    assert on_node(machine, options, "config get save", KVSTORE_DUMP_INTERVAL_MS="never") == "save"
    on_node(machine, options, "save", KVSTORE_DUMP_INTERVAL_MS="never")
    assert (machine.directory / "dump.rdb").exists()


def test_run_without_appendonly_leaves_no_stale_link(machine: Machine) -> None:
    on_node(machine, AOF, "incr n")
    on_node(machine, "", "incr n")
    assert on_redis(machine, AOF, "get n") is None


def test_file_of_redis_6_becomes_one_that_it_refuses(machine: Machine) -> None:
    (machine.directory / "appendonly.aof").write_bytes(resp("SET n 1"))
    assert on_node(machine, AOF, "incr n") == "2"
    assert on_redis(machine, AOF, "get n") == "2"
    assert on_redis(machine, f"{AOF} --appenddirname unused", "get n") is None


def test_stop_leaves_a_changed_manifest_alone(machine: Machine) -> None:
    node = machine.start(AOF)
    with (machine.directory / "appendonlydir/appendonly.aof.manifest").open("a") as manifest:
        manifest.write("file appendonly.aof.1.incr.aof seq 1 type i\n")
    stop(node)
    assert "only with `appendonly no`" in machine.log()
    assert not (machine.directory / "appendonlydir" / LINK_NAME).exists()


def test_second_swap_can_keep_the_data_of_the_node(machine: Machine) -> None:
    on_node(machine, CUSTOM, "incr n")
    assert on_redis(machine, CUSTOM, "incr n") == "2"
    assert machine.spawn([*COMMAND, *shlex.split(CUSTOM)]).wait(HANG_SECONDS) == 3
    (command,) = re.findall("`docker compose run --rm redis (sh -c .*?)`", machine.log())
    assert machine.run(*shlex.split(command)) == ""
    assert on_node(machine, CUSTOM, "get n") == "1"
    assert on_redis(machine, f"{CUSTOM} --dir . --appenddirname unused", "get n") == "2"


def test_copied_dump_of_redis_is_not_called_newer(machine: Machine) -> None:
    on_redis(machine, "--dbfilename saved", "incr n")
    on_node(machine, "", "incr n")
    for file in (machine.directory / "kvcluster/wal").iterdir():
        os.utime(file, (time.time() + 10,) * 2)
    shutil.copyfile(machine.directory / "saved", machine.directory / "dump.rdb")
    os.utime(machine.directory / "dump.rdb", (time.time() + 20,) * 2)
    assert machine.spawn(COMMAND).wait(HANG_SECONDS) == 3
    assert "The node's data is newer" in machine.log()


@pytest.mark.parametrize("options", ["", AOF])
def test_files_of_another_server_are_left_alone(machine: Machine, options: str) -> None:
    other = f"{AOF} --dbfilename dump.rdb.2 --appendfilename appendonly.aof.2"
    on_redis(machine, other, "set n other")
    before = {file: file.read_bytes() for file in machine.directory.rglob("*.2*")}
    on_redis(machine, options, "incr n")
    assert on_node(machine, options, "incr n") == "2"
    assert on_redis(machine, options, "incr n") == "3"
    follow_advice(machine, options)
    assert on_node(machine, options, "incr n") == "4"
    assert {file: file.read_bytes() for file in machine.directory.rglob("*.2*")} == before
    assert on_redis(machine, other, "get n") == "other"


def test_link_that_another_server_needs_stops_the_start(machine: Machine) -> None:
    on_node(machine, AOF, "incr n")
    on_redis(machine, AOF, "incr n")
    start = [*COMMAND, *AOF.split(), "--appendfilename", "b", "--dbfilename", "b.rdb"]
    assert machine.spawn(start).wait(HANG_SECONDS) == 3
    assert "belongs to another server" in machine.log()
    assert on_redis(machine, AOF, "get n") == "2"


def test_repeated_sigterm_does_not_abort_the_last_dump(machine: Machine) -> None:
    node = machine.start(AOF)
    machine.cli("setrange big 20000000 x")

    def has_stopped() -> bool:
        node.terminate()
        return node.poll() is not None

    wait_until(has_stopped, "the stop", timeout=HANG_SECONDS, interval=0.001)
    assert node.returncode == 0
    assert on_redis(machine, AOF, "strlen big") == "20000001"


def test_copied_volume_starts(machine: Machine) -> None:
    on_node(machine, f"{AOF} --dir 'my dir'", "incr n")
    machine.run("cp", "-r", "my dir", "copy")
    assert on_node(machine, f"{AOF} --dir copy", "incr n") == "2"
    assert on_redis(machine, f"{AOF} --dir copy", "get n") == "2"


def test_linked_dump_changes_its_owner(machine: Machine) -> None:
    on_node(machine, AOF, "incr n")
    machine.start(AOF, KVCLUSTER_RUN_AS="999" if IS_ROOT else "0")
    assert (machine.directory / "dump.rdb").stat().st_uid == (999 if IS_ROOT else os.geteuid())


@pytest.mark.parametrize("when", ["running", pytest.param("stopped", marks=pytest.mark.full)])
def test_dump_that_was_copied_back_is_restored(machine: Machine, when: str) -> None:
    node = machine.start(AOF)
    machine.cli("incr n")
    machine.cli("--rdb saved")
    machine.cli("incr n")
    if when == "stopped":
        stop(node)
    shutil.copyfile(machine.directory / "saved", machine.directory / "dump.rdb")
    stop(node)
    follow_advice(machine, AOF)
    assert on_node(machine, AOF, "get n") == "1"
    assert on_node(machine, "--dir replaced --dbfilename '' --appenddirname x", "get n") == "2"


@pytest.mark.parametrize("save", ["backup take", pytest.param("export", marks=pytest.mark.full)])
def test_restore_reads_standard_input(machine: Machine, save: str) -> None:
    restore = "restore - --replace --data-dir 'my dir/kvcluster'"
    node = machine.start(CUSTOM, KVSTORE_ID="2", KVSTORE_ADVERTISE="localhost")
    machine.cli("incr n")
    machine.kvcluster(f"{save} saved")
    machine.cli("incr n")
    assert "is in use" in in_shell(machine, f"{restore} <saved")
    stop(node)
    before = set(machine.directory.glob("my dir/*"))
    (machine.directory / "cut").write_bytes((machine.directory / "saved").read_bytes()[:-10])
    assert "truncated" in in_shell(machine, f"{restore} <cut")
    assert set(machine.directory.glob("my dir/*")) == before
    assert "1 key" in in_shell(machine, f"{restore} <saved")
    assert on_redis(machine, CUSTOM, "get n") is None
    assert on_node(machine, CUSTOM, "get n", KVSTORE_ID="2") == "1"


@pytest.mark.parametrize(
    ("name", "expected"), [("kvcluster", "old"), ("kvcluster.restored", "new")]
)
def test_killed_restore_leaves_old_or_new_data(machine: Machine, name: str, expected: str) -> None:
    on_redis(machine, "--dbfilename saved", "set k new")
    on_node(machine, AOF, "set k old")
    command = [sys.executable, "-c", KILLED_COMMAND, name, "restore", "saved", "--replace"]
    assert machine.spawn(command).wait(HANG_SECONDS) == -signal.SIGKILL
    assert on_node(machine, AOF, "get k") == expected
    assert not list(machine.directory.glob("kvcluster.*"))


@pytest.mark.parametrize("default", ["off", "resetkeys ~a resetchannels", "-@all >other"])
def test_restored_dump_keeps_users_and_settings(machine: Machine, default: str) -> None:
    app = "--user app --pass secret"
    node = machine.start()
    machine.cli("", "incr n\nconfig set maxmemory 1gb notify-keyspace-events KEA")
    machine.cli("--rdb saved")
    machine.cli("acl setuser app on >secret ~* &* +@all -flushall '(+get %R~a:*)'")
    machine.cli(f"{app} acl setuser default {default}")
    machine.cli(f"{app} incr n")
    queries = "acl list\nconfig get maxmemory\nconfig get notify-keyspace-events"
    before = machine.cli(app, queries)
    assert all(text in before for text in ("user app on", "1073741824", "AKE"))
    node.kill()
    node.wait()
    output = machine.kvcluster("restore saved --replace")
    assert "Users kept: app, default\n" in output
    assert "settings kept: max-data-bytes, notify-keyspace-events\n" in output
    machine.start()
    assert machine.cli("get n").startswith(("NOAUTH", "NOPERM"))
    assert (machine.cli(f"{app} get n"), machine.cli(app, queries)) == ("1", before)


def test_restore_warns_of_a_kept_quota_that_is_too_small(machine: Machine) -> None:
    on_redis(machine, "--dbfilename saved", "set k v")
    on_node(machine, "", "config set maxmemory 1")
    assert "the stored maxmemory is 1." in machine.kvcluster("restore saved --replace")
    assert on_node(machine, "", "get k") == "v"


def test_unreadable_users_need_a_flag(machine: Machine) -> None:
    on_redis(machine, "", "set k v")  # After a load, the log cannot replace the checkpoint.
    on_node(machine, "", "acl setuser app")
    for file in machine.directory.glob("kvcluster/checkpoint-*/data.mdb"):
        file.write_bytes(b"damaged")
    assert machine.spawn(COMMAND).wait(HANG_SECONDS) == 3
    assert "`docker compose run --rm SERVICE` before each command" in machine.log()
    before = set(machine.directory.iterdir())
    assert "add --discard-users" in machine.kvcluster("restore dump.rdb --replace")
    assert set(machine.directory.iterdir()) == before
    assert "Users kept: none" in machine.kvcluster("restore dump.rdb --replace --discard-users")
    assert on_node(machine, "", "acl users") == "default"


def test_restore_moves_only_a_data_directory(machine: Machine) -> None:
    assert "not a data directory" in machine.kvcluster("restore saved --replace --data-dir .")


def test_restore_does_not_guess_the_data_directory(machine: Machine) -> None:
    on_node(machine, "", "incr n")
    (machine.directory / "kvcluster").rename(machine.directory / "my dir/kvcluster")
    assert "name the stopped node's directory" in machine.kvcluster("restore dump.rdb --replace")


def test_node_starts_after_recover(machine: Machine) -> None:
    on_node(machine, AOF, "incr n", KVSTORE_ADVERTISE="localhost")
    (machine.directory / "kvcluster").rename(machine.directory / "damaged")
    assert "next: " in machine.kvcluster("recover damaged --data-dir kvcluster --yes")
    assert on_node(machine, AOF, "get n") == "1"
