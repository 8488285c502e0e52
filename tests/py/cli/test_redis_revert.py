"""Going back to Redis on the same volume, and replacing the data of a stopped node."""

import os
import re
import shlex
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvcluster.admin.migration.redis_files import LINK_NAME
from tests.py.support.machine import COMMAND, IS_ROOT, Machine, stop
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


def on_redis(machine: Machine, options: str, command: str) -> str | None:
    """Runs Redis for one command. Returns None if it refuses to start."""
    server = machine.spawn(["redis-server", *shlex.split(options)])
    machine.wait_for(lambda: server.poll() or machine.cli("dbsize").isdigit(), "Redis")
    if server.returncode:
        return None
    reply = machine.cli(command)
    stop(server)
    return reply


def on_node(machine: Machine, options: str, command: str, **variables: str) -> str:
    node = machine.start(options, **variables)
    reply = machine.cli(command)
    stop(node)
    return reply


def follow_advice(machine: Machine, options: str) -> None:
    assert machine.spawn([*COMMAND, *shlex.split(options)]).wait(HANG_SECONDS) == 3
    (command,) = re.findall("`kvcluster (.*?)`", machine.log())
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


def test_run_without_appendonly_leaves_no_stale_link(machine: Machine) -> None:
    on_node(machine, AOF, "incr n")
    on_node(machine, "", "incr n")
    assert on_redis(machine, AOF, "get n") is None


def test_file_of_redis_6_becomes_one_that_it_refuses(machine: Machine) -> None:
    (machine.directory / "appendonly.aof").write_bytes(resp("SET n 1"))
    assert on_node(machine, AOF, "incr n") == "2"
    assert on_redis(machine, AOF, "get n") == "2"
    assert on_redis(machine, f"{AOF} --appenddirname unused", "get n") is None


def test_stop_leaves_a_changed_directory_alone(machine: Machine) -> None:
    node = machine.start(AOF)
    (machine.directory / "appendonlydir/other").touch()
    stop(node)
    assert "only with `appendonly no`" in machine.log()
    assert not (machine.directory / "appendonlydir" / LINK_NAME).exists()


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
