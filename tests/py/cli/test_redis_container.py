"""The steps after a swap. No slip lets a node serve empty or stale data without an error."""

import os
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from tests.py.support.machine import COMMAND, IS_ROOT, REMOTE, Machine, stop
from tests.py.support.processes import HANG_SECONDS

LOGIN = "--requirepass x"


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> Iterator[Machine]:
    monkeypatch.setenv("KVCLUSTER_IN_IMAGE", "1")
    with ExitStack() as cleanup:
        yield Machine(Path(cleanup.enter_context(tempfile.TemporaryDirectory())), cleanup)


def kvcluster(machine: Machine, command: str, *variables: str) -> str:
    """Runs a command like `docker exec`, whose root cannot inspect other users' processes."""
    # The other capabilities survive the change of user, because Python may be in root's home.
    limits = ["setpriv", "--bounding-set=-sys_ptrace", "--securebits=+no_setuid_fixup"]
    if not IS_ROOT:  # The node cannot change its user, and so keeps all capabilities.
        limits = []
    return machine.run(*limits, "env", *variables, *COMMAND[:-1], *shlex.split(command))


def member(machine: Machine, node: int, setting: str = "PEERS") -> dict[str, str]:
    """Returns the variables of a node in three-nodes.yaml, which had JOIN in version 0.4.0."""
    others = [f"{n}@" * (setting == "PEERS") + f"{REMOTE}:{6378 + n}" for n in {1, 2, 3} - {node}]
    secret = machine.directory / "peer"
    return {
        "KVSTORE_ID": str(node),
        "KVSTORE_ADVERTISE": REMOTE,
        f"KVSTORE_{setting}": ",".join(others),
        "KVSTORE_PEER_SECRET_FILE": str(secret)
        if secret.exists()
        else machine.secret("peer", 0o444),
    }


def start_others(machine: Machine, login: str = LOGIN) -> list[subprocess.Popen[bytes]]:
    for node in "23":
        (machine.directory / node).mkdir(exist_ok=True)
    return [
        machine.start(f"{login} --dir {n} --port {6378 + n}", **member(machine, n)) for n in (2, 3)
    ]


def await_three_voters(machine: Machine) -> None:
    def serves(port: int) -> bool:
        voters = machine.cli(f"-p {port} -a x kv.member list").split().count("voter")
        return voters == 3 and machine.cli(f"-p {port} -a x dbsize").isdigit()

    for port in (6379, 6380, 6381):
        machine.wait_for(partial(serves, port), f"three voters at port {port}")


def start_alone_and_grow(machine: Machine) -> subprocess.Popen[bytes]:
    alone = machine.start(LOGIN)
    assert machine.cli("-a x dbsize").isdigit()
    stop(alone)
    first = machine.start(LOGIN, **member(machine, 1))
    await_three_voters(machine)
    return first


def write_with_redis(machine: Machine, value: str, *options: str) -> None:
    server = machine.spawn(["redis-server", *options])
    machine.await_reply(f"set k {value}", "OK")
    stop(server)


def refusal(machine: Machine, **variables: str) -> str:
    before = len(machine.log())
    assert machine.spawn([*COMMAND, *LOGIN.split()], **variables).wait(HANG_SECONDS) in (2, 3)
    return machine.log()[before:]


@pytest.mark.parametrize(
    "options",
    [pytest.param("", marks=pytest.mark.full), f"--port 7000 --bind {REMOTE} --requirepass 'a b'"],
)
def test_commands_default_to_the_local_node(machine: Machine, options: str) -> None:
    machine.start(options, KVCLUSTER_RUN_AS="999" if IS_ROOT else "", KVSTORE_ADVERTISE=REMOTE)
    kvcluster(machine, "put k v")
    assert kvcluster(machine, "get k", "REDISCLI_AUTH=a b") == "v"
    assert "leader" in kvcluster(machine, "status").lower()
    assert REMOTE in kvcluster(machine, "member list")
    assert "1 key" in kvcluster(machine, "backup my.kvbackup")
    assert "1 key" in kvcluster(machine, "export my.rdb")
    owners = {(machine.directory / name).stat().st_uid for name in ("kvcluster", "my.kvbackup")}
    assert len(owners) == 1


def test_explicit_password_overrides_that_of_the_node(machine: Machine) -> None:
    assert "127.0.0.1:6379" in kvcluster(machine, "status")
    file = machine.secret("password", 0o600)
    machine.start(KVSTORE_REQUIREPASS_FILE=file, KVSTORE_ADVERTISE=REMOTE)
    kvcluster(machine, "put k v", f"KVSTORE_REQUIREPASS_FILE={file}")
    assert kvcluster(machine, "get k", f"REDISCLI_AUTH={'password' * 8}") == "v"
    assert "REDISCLI_AUTH" in kvcluster(machine, "get k", "REDISCLI_AUTH=wrong")
    assert kvcluster(machine, f"get k --password-file {file}", "REDISCLI_AUTH=wrong") == "v"
    assert "kvcluster up" in kvcluster(machine, "get k", "KVCLUSTER_IN_IMAGE=")


@pytest.mark.parametrize("http", [{}, {"KVSTORE_HTTP_PORT": "9101"}])
def test_node_that_waits_to_join_is_neither_healthy_nor_newer_than_redis(
    machine: Machine, repository: Path, http: dict[str, str]
) -> None:
    def is_healthy() -> bool:
        check = [str(repository / "deploy/docker/healthcheck.sh")]
        return machine.spawn(check, **http).wait(HANG_SECONDS) == 0

    node = machine.start(LOGIN, **member(machine, 1, "JOIN"), **http)
    assert "set 'peers' instead of 'join'" in machine.cli("-a x get k")
    assert not is_healthy()
    assert "The node waits to join" in machine.log()
    stop(node)
    write_with_redis(machine, "v")
    os.utime(machine.directory / "dump.rdb", (0, 0))
    node = machine.start(LOGIN, **http)
    assert machine.cli("-a x get k") == "v"
    assert is_healthy()
    stop(node)
    (machine.directory / "kvcluster/FENCED").write_text(f"{REMOTE}:6380")
    machine.start(LOGIN, **http)
    assert not is_healthy()
    assert "The node serves nothing" in machine.log()


def test_three_nodes_first_stop_with_advice_that_works(machine: Machine) -> None:
    write_with_redis(machine, "v")
    start_others(machine)
    assert "set KVSTORE_PEERS instead" in refusal(machine, **member(machine, 1, "JOIN"))
    assert machine.cli("-p 6380 -a x get k").startswith("LOADING")
    machine.start(LOGIN, **member(machine, 1))
    await_three_voters(machine)
    assert machine.cli("-p 6380 -a x get k") == "v"


def test_two_loaded_nodes_stop_with_advice(machine: Machine) -> None:
    write_with_redis(machine, "v")
    (machine.directory / "2").mkdir()
    shutil.copy(machine.directory / "dump.rdb", machine.directory / "2")
    first = machine.start(LOGIN, **member(machine, 1))
    command = [*COMMAND, *f"{LOGIN} --dir 2 --port 6380".split()]
    second = machine.spawn(command, **member(machine, 2))
    assert [node.wait(HANG_SECONDS) for node in (first, second)] == [3, 3]
    assert "Keep the data of one node" in machine.log()


def test_node_that_lost_its_volume_reports_the_reason_to_clients(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KVSTORE_REPLACE_LOST_DISK_SECONDS", "86400")
    start_others(machine)
    first = machine.start(LOGIN, **member(machine, 1))
    await_three_voters(machine)
    for setting in ("PEERS", "JOIN"):
        stop(first)
        (machine.directory / setting).mkdir()
        first = machine.start(f"{LOGIN} --dir {setting}", **member(machine, 1, setting))
        reply = machine.wait_for(
            lambda: text if "has lost its disk" in (text := machine.cli("-a x set k v")) else "",
            "the reason",
            first,
        )
        assert reply.startswith("LOADING")
        assert not [advice for advice in ("'peers'", "--id", "recover") if advice in reply]


def test_node_without_a_leader_stays_healthy(machine: Machine, repository: Path) -> None:
    """With a password, the health check would get NOAUTH instead of LOADING."""
    machine.start("--protected-mode no", **member(machine, 1), KVSTORE_LEADER_WAIT_MS="500")
    others = start_others(machine, "--protected-mode no")
    machine.await_reply("dbsize", "0")
    for node in others:
        node.kill()
    machine.wait_for(lambda: machine.cli("ping").startswith("LOADING"), "the outage")
    assert machine.spawn([str(repository / "deploy/docker/healthcheck.sh")]).wait(HANG_SECONDS) == 0


def test_node_never_returns_to_members_that_ran_beside_redis(machine: Machine) -> None:
    start_others(machine)
    first = start_alone_and_grow(machine)
    assert machine.cli("-a x", "set k old\nsave").split() == ["OK"] * 2
    stop(first)
    write_with_redis(machine, "new")
    assert "has its own data" in refusal(machine)
    assert "must start with empty volumes" in refusal(machine, **member(machine, 1))
    shutil.rmtree(machine.directory / "kvcluster")
    loaded = machine.start(LOGIN, **member(machine, 1))
    machine.await_log("still has the data of another cluster")
    assert machine.cli("-a x get k").startswith("LOADING")
    stop(loaded)
    machine.start(LOGIN)
    assert machine.cli("-a x get k") == "new"


@pytest.mark.parametrize(
    "options", ["", pytest.param("--appendonly yes --save ''", marks=pytest.mark.full)]
)
def test_repeated_swap_does_not_serve_the_data_of_the_first(machine: Machine, options: str) -> None:
    write_with_redis(machine, "old")
    node = machine.start()
    assert machine.cli("save") == "OK"
    stop(node)
    write_with_redis(machine, "new", *shlex.split(options))
    assert "has its own data" in refusal(machine)
    shutil.rmtree(machine.directory / "kvcluster")
    machine.start(options)
    assert machine.cli("get k") == "new"


def test_restore_onto_a_used_volume_is_an_error(machine: Machine) -> None:
    dump = machine.directory / "dump.rdb"
    node = machine.start(KVSTORE_ADVERTISE=REMOTE)
    assert machine.cli("set k wanted") == "OK"
    assert "1 key" in kvcluster(machine, "backup my.kvbackup")
    machine.cli("--rdb my.rdb")
    assert machine.cli("", "set k unwanted\nsave").split() == ["OK"] * 2
    stop(node)
    shutil.copyfile(machine.directory / "my.rdb", dump)
    assert "has its own data" in refusal(machine)
    assert "add --replace" in kvcluster(machine, "restore my.kvbackup")
    assert "not empty" in kvcluster(machine, "restore my.kvbackup --data-dir kvcluster")
    assert "restored into" in kvcluster(machine, "restore my.kvbackup --replace")
    assert "cannot join" in refusal(machine, **member(machine, 1, "JOIN"))
    machine.start()
    assert machine.cli("get k") == "wanted"
