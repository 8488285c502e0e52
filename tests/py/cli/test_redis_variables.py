"""A password in a variable that `kvcluster redis-server` does not read never opens it to others."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvcluster.cli.redis_server.variables import naming_passwords
from tests.py.support.machine import COMMAND, Machine, on_node, on_redis
from tests.py.support.processes import HANG_SECONDS


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with ExitStack() as cleanup:
        yield Machine(tmp_path, cleanup)


@pytest.mark.parametrize(
    "assignment",
    [
        "REDIS_PASSWORD=x",
        "REDIS_PASSWORD=tcp://x",
        "REDIS_PASSWORD_FILE=/run/secrets/x",
        "VALKEY_PASSWORD=x",
        "VALKEY_PRIMARY_PASSWORD_FILE=x",
        "REDIS_HOST_PASSWORD=x",
        "REDIS_PASS=x",
        "REDIS_AUTH=x",
        "REDIS_ACLFILE=users.acl",
        "REDISPASSWORD=x",
        "redis_password=x",
        "REQUIREPASS=x",
        "DFLY_requirepass=x",
        "KVSTORE_REQUIREPASS=x",
        "KVSTORE_PASSWORD_FILE=x",
        "REDIS_ARGS=--save 60 1 --requirepass x",
        "REDIS_ARGS=--user default on >x",
        "REDIS_EXTRA_FLAGS=--REQUIREPASS 'x'",
    ],
)
def test_variable_names_a_password(assignment: str) -> None:
    name, value = assignment.split("=", 1)
    assert naming_passwords({name: value}) == [name]


def test_other_variables_name_no_password() -> None:
    environment = {
        "REDIS_PASSWORD": "",
        "ALLOW_EMPTY_PASSWORD": "yes",
        "POSTGRES_PASSWORD": "x",
        "REDISCLI_AUTH": "x",
        "REDIS_TLS_AUTH": "no",
        "KVCLUSTER_PASSWORD_FILE": "x",
        "KVSTORE_ALLOW_NO_PASSWORD": "yes",
        "REDIS_TLS_KEY_FILE_PASS": "x",
        "REDIS_ARGS": "--requirepass '' --save 60 1",
        "REDIS_SERVICE_PORT_AUTH": "6379",
    }
    for service in ("REDIS_PASSWORD", "KVSTORE_REQUIREPASS", "PASSWORD"):
        environment |= {
            f"{service}_SERVICE_HOST": "10.0.0.1",
            f"{service}_SERVICE_PORT": "80",
            f"{service}_SERVICE_PORT_PASSWORD": "80",
            f"{service}_PORT": "tcp://10.0.0.1:80",
            f"{service}_PORT_80_TCP_ADDR": "10.0.0.1",
        }
    assert naming_passwords(environment) == []


def test_start_stops_before_it_changes_a_file(machine: Machine) -> None:
    on_redis(machine, "", "set k v")
    files = set(machine.directory.iterdir())
    assert machine.spawn(COMMAND, REDIS_PASSWORD="hunter2").wait(HANG_SECONDS) == 2
    assert "does not read REDIS_PASSWORD" in machine.log()
    assert "hunter2" not in machine.log()
    assert set(machine.directory.iterdir()) == files


def test_variable_stops_a_node_on_loopback_only_in_the_image(machine: Machine) -> None:
    assert on_node(machine, "--bind 127.0.0.1", "ping", REDIS_PASSWORD="null") == "PONG"
    assert "does not read REDIS_PASSWORD" in machine.log()
    command = [*COMMAND, "--bind", "127.0.0.1"]
    assert (
        machine.spawn(command, REDIS_PASSWORD="x", KVCLUSTER_IN_IMAGE="1").wait(HANG_SECONDS) == 2
    )


@pytest.mark.parametrize(("password", "reply"), [("''", "PONG"), ("x", "NOAUTH")])
def test_requirepass_decides(machine: Machine, password: str, reply: str) -> None:
    variables = {"REDIS_PASSWORD": "x", "KVSTORE_REQUIREPASS": "x"}
    assert on_node(machine, f"--requirepass {password}", "ping", **variables).startswith(reply)


def test_stored_password_keeps_a_node_starting(machine: Machine) -> None:
    assert on_node(machine, "", "acl setuser default >x") == "OK"
    assert on_node(machine, "", "ping", REDIS_PASSWORD="x").startswith("NOAUTH")


def test_removed_requirepass_is_no_stored_password(machine: Machine) -> None:
    assert on_node(machine, "--requirepass x", "-a x acl setuser default -flushall") == "OK"
    assert machine.spawn(COMMAND, REDIS_PASSWORD="x").wait(HANG_SECONDS) == 2
