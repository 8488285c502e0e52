"""A password stops working when --requirepass changes, even if a rotation has stored it."""

import shlex
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvcluster.testing.waiting import wait_until
from tests.py.support.machine import COMMAND, Machine, stop
from tests.py.support.processes import HANG_SECONDS

NODES = (1, 2, 3)
REMOVED = "removed this node's previous password"


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with ExitStack() as cleanup:
        yield Machine(tmp_path, cleanup)


def start_member(machine: Machine, node: int, password: str) -> subprocess.Popen[bytes]:
    (machine.directory / str(node)).mkdir(exist_ok=True)
    return machine.start(
        f"--dir {node} --bind 127.0.0.1 --port 700{node} --requirepass {password}",
        KVSTORE_ID=str(node),
        KVSTORE_PEERS=",".join(f"{n}@127.0.0.1:700{n}" for n in NODES if n != node),
        KVSTORE_PEER_SECRET_FILE=machine.secret("peer", 0o600),
    )


def accepting(machine: Machine, password: str) -> list[int]:
    return [node for node in NODES if machine.cli(f"-p 700{node} auth {password}") == "OK"]


def await_service(machine: Machine, password: str) -> None:
    for node in NODES:
        machine.await_reply(f"-p 700{node} -a {password} set k v", "OK")


@pytest.mark.parametrize("level", ["2", "3"])
def test_single_node_follows_its_setting(machine: Machine, level: str) -> None:
    node = machine.start("--requirepass hunter1", KVSTORE_NEWEST_FEATURE_LEVEL=level)
    assert machine.cli("-a hunter1 acl setuser default >hunter1 >hunter2") == "OK"
    assert "has 1 password besides" in machine.cli("-a hunter1 kv.status")
    stop(node)
    node = machine.start("--requirepass hunter2")
    assert machine.cli("auth hunter1").startswith("WRONGPASS")
    machine.await_log(REMOVED)
    assert "extra_passwords" not in machine.cli("-a hunter2 kv.status")
    stop(node)
    files = [path for path in machine.directory.rglob("*") if path.is_file()]
    assert not any(b"hunter" in file.read_bytes() for file in files)
    node = machine.start(KVSTORE_UNLOCK_DEFAULT_USER="true")
    assert machine.cli("acl setuser default nopass") == "OK"
    stop(node)
    machine.start()
    machine.await_reply("set k v", "OK")


@pytest.mark.parametrize(
    "command", ["restore old --replace", pytest.param("recover old --yes", marks=pytest.mark.full)]
)
def test_password_that_changes_with_a_restore_is_retired(machine: Machine, command: str) -> None:
    node = machine.start("--bind 127.0.0.1 --requirepass old")
    assert machine.cli("-a old acl setuser default >old") == "OK"
    assert machine.cli("-a old set k v") == "OK"
    stop(node)
    if command.startswith("recover"):
        (machine.directory / "kvcluster").rename(machine.directory / "old")
    else:
        assert "1 key" in machine.kvcluster("backup ./old --data-dir kvcluster")
    rebuild = machine.spawn([*COMMAND[:-1], *command.split(), "--data-dir", "kvcluster"])
    assert rebuild.wait(HANG_SECONDS) == 0, machine.log()
    machine.start("--requirepass new")
    assert machine.cli("auth old").startswith("WRONGPASS")
    machine.await_log(REMOVED)
    assert machine.cli("-a new get k") == "v"


def test_rotation_of_three_nodes_keeps_logins_working(machine: Machine) -> None:
    """Follows docs/runbooks/rotating-secrets.md, after an earlier rotation has stored `old`."""
    nodes = {node: start_member(machine, node, "old") for node in NODES}
    await_service(machine, "old")
    assert machine.cli("-p 7001 -a old acl setuser default >old >new") == "OK"
    assert accepting(machine, "old") == accepting(machine, "new") == [1, 2, 3]
    for node, process in nodes.items():
        stop(process)
        start_member(machine, node, "new")
        await_service(machine, "new")
        assert accepting(machine, "old") == [n for n in NODES if n > node]
    assert "extra_passwords" not in machine.cli("-p 7003 -a new kv.status")


def test_removal_survives_a_crash_without_quorum(machine: Machine) -> None:
    nodes = [start_member(machine, node, "first") for node in NODES]
    await_service(machine, "first")
    assert machine.cli("-p 7001 -a first acl setuser default >second >other") == "OK"
    for process in nodes:
        process.kill()
        process.wait()
    for password, reply in (("second", "OK"), ("third", "LOADING this node cannot check")):
        process = start_member(machine, 1, password)
        assert machine.cli("-p 7001", "kv.hello\nauth second\n").startswith(f"OK\n{reply}")
        process.kill()
        process.wait()
    for node in NODES:
        start_member(machine, node, "third")
    await_service(machine, "third")
    machine.wait_for(
        lambda: "has 1 password besides" in machine.cli("-p 7002 -a third kv.status"), "the warning"
    )
    assert (accepting(machine, "second"), accepting(machine, "other")) == ([], [1, 2, 3])


@pytest.mark.parametrize("rule", [">secret", "off"])
def test_locking_the_default_user_names_earlier_users_once(machine: Machine, rule: str) -> None:
    login = "--user spy --pass any"
    node = machine.start("")
    machine.await_reply("acl setuser spy on nopass +@all ~*", "OK")
    assert machine.cli(f"acl setuser default {rule}") == "OK"
    named = 'Users from before: "spy".'
    wait_until(lambda: named in (machine.directory / "log").read_text(), "the warning")
    assert "Users from before: 1." in machine.cli(f"{login} kv.status")
    node.kill()  # The next start applies the change again.
    node.wait()
    machine.start("")
    machine.await_reply(f"{login} set k v", "OK")
    assert "first_password" not in machine.cli(f"{login} kv.status")


def test_first_password_names_what_strangers_may_have_left(machine: Machine) -> None:
    node = machine.start("")
    machine.await_reply("acl setuser spy on nopass +@all ~*", "OK")
    assert machine.cli("config set maxmemory 1gb") == "OK"
    stop(node)
    node = machine.start("--requirepass secret")
    named = 'Users from before: "spy". Stored settings from before: "max-data-bytes".'
    wait_until(lambda: named in (machine.directory / "log").read_text(), "the warning")
    assert named.replace('"spy"', "1") in machine.cli("-a secret kv.status")
    assert machine.cli("auth spy any").startswith("WRONGPASS")
    machine.await_log('turned off the users "spy"')
    assert machine.cli("-a secret acl setuser spy on") == "OK"
    stop(node)
    machine.start("--requirepass secret")
    machine.await_reply("-a secret set k v", "OK")
    assert "first_password" not in machine.cli("-a secret kv.status")
    assert machine.cli("auth spy any") == "OK"


@pytest.mark.parametrize("password", [" #a b ", "\ufeffa"], ids=ascii)
def test_value_of_requirepass_is_not_checked(machine: Machine, password: str) -> None:
    machine.start(shlex.join(["--requirepass", password]))
    assert machine.cli(shlex.join(["-a", password, "set", "k", "v"])) == "OK"
    assert "NOAUTH" in machine.cli("get k")
    assert machine.run("env", "KVCLUSTER_IN_IMAGE=1", *COMMAND[:-1], "get", "k") == "v"
