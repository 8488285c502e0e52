"""Which directories keep nothing under `--save "" --appendonly no`."""

import shlex
import shutil
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.py.support.machine import COMMAND, Machine, on_node, on_redis, stop
from tests.py.support.processes import HANG_SECONDS

OFF = "--save '' --appendonly no"


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with ExitStack() as cleanup:
        yield Machine(tmp_path, cleanup)


def incr_and_kill(machine: Machine, options: str, commands: str = "") -> str:
    node = machine.start(options)
    reply = machine.cli("", f"{commands}\nincr n").split()[-1]
    node.kill()
    node.wait()
    return reply


def test_new_node_keeps_nothing(machine: Machine) -> None:
    assert incr_and_kill(machine, OFF) == "1"
    node = machine.start(OFF)
    assert machine.cli("", "incr n\nconfig get appendonly").split() == ["1", "appendonly", "no"]
    second = machine.spawn([*COMMAND, *shlex.split(OFF), "--port", "6380"])
    assert second.wait(HANG_SECONDS) == 3
    assert machine.cli("incr n") == "2"
    stop(node)
    assert not list(machine.directory.glob("kvcluster/*"))
    assert "writes all data to disk" not in machine.log()


def test_every_start_loads_the_dump(machine: Machine) -> None:
    on_redis(machine, "", "incr n")
    assert on_node(machine, OFF, "incr n") == "2"
    assert incr_and_kill(machine, OFF, "incr n\nsave") == "3"
    assert on_node(machine, OFF, "incr n") == "3"
    assert [path.name for path in machine.directory.glob("dump*")] == ["dump.rdb"]
    assert on_node(machine, "", "get n") == "2"


def test_one_start_with_persistence_makes_the_directory_durable(machine: Machine) -> None:
    replies = [incr_and_kill(machine, options) for options in (OFF, "--save ''", OFF)]
    assert replies == ["1", "2", "3"]
    assert [on_node(machine, OFF, "incr n") for _ in range(2)] == ["4", "5"]
    assert f"delete {machine.directory / 'kvcluster'}" in machine.log()


@pytest.mark.parametrize("setting", ["appendonly yes", "save '3600 1'"])
def test_config_set_makes_the_directory_durable(machine: Machine, setting: str) -> None:
    incr_and_kill(machine, OFF, f"config set {setting}")
    assert on_node(machine, OFF, "get n") == "1"


def test_restored_and_copied_data_is_durable(machine: Machine) -> None:
    incr_and_kill(machine, OFF)
    data_dir = machine.directory / "kvcluster"
    mark = (data_dir / "TEMPORARY").read_bytes()
    assert "1 key" in machine.kvcluster("backup ./saved --data-dir kvcluster")
    assert "1 key" in machine.kvcluster("restore saved --replace")
    (data_dir / "TEMPORARY").write_bytes(mark)  # As after a copy over the old directory.
    assert [on_node(machine, OFF, "incr n") for _ in range(2)] == ["2", "3"]
    shutil.rmtree(data_dir)
    assert [on_node(machine, OFF, "incr n") for _ in range(2)] == ["1", "1"]


def test_node_that_had_a_peer_is_durable(machine: Machine) -> None:
    options = f"{OFF} --bind 127.0.0.1 --requirepass x"
    secret = machine.secret("secret", 0o600)
    node = machine.start(options, KVSTORE_PEER_SECRET_FILE=secret)
    assert machine.cli("-a x incr n") == "1"
    (machine.directory / "second").mkdir()
    machine.start(
        f"{options} --port 6380 --dir second",
        KVSTORE_PEER_SECRET_FILE=secret,
        KVSTORE_ID="2",
        KVSTORE_JOIN="6379",
    )
    machine.await_reply("-a x -p 6380 get n", "1")
    machine.wait_for(lambda: "will be 1" in machine.cli("-a x kv.member remove 2"), "the removal")
    machine.wait_for(lambda: "6380" not in machine.cli("-a x kv.member list"), "one member")
    stop(node)
    assert on_node(machine, options, "-a x get n") == "1"
