"""`kvcluster redis-server` takes the settings of a hardened Redis."""

import hashlib
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvcluster.cli.redis_server import users
from kvcluster.cli.redis_server.settings import interpret
from kvcluster.cli.redis_server.syntax import parse_file
from tests.py.support.machine import COMMAND, Machine, stop
from tests.py.support.processes import HANG_SECONDS

ADMIN = "--user admin --pass secret"
USERS = "user default off\nuser admin on >secret ~* +@all -debug\n"
APP = "user app on >app ~* +@all\n"


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with ExitStack() as cleanup:
        yield Machine(tmp_path, cleanup)


def read(conf: str) -> list[list[bytes]]:
    settings = interpret(parse_file(conf.encode(), "redis.conf"))
    return users.read_users(settings.values, settings.users)


def test_quoted_words_stay_one_rule() -> None:
    digest = b"#" + hashlib.sha256(b"a b").hexdigest().encode()
    assert read('user u ">a b" "(+get ~k)"') == [[b"user", b"u", digest, b"(+get", b"~k)"]]
    for conf in ('user u "~a +@all"', 'user "" on', "user", "user u\naclfile users.acl"):
        with pytest.raises(ValueError, match="line 1"):
            read(conf)


def test_default_users_passwords_replace_requirepass() -> None:
    assert users.replaces_password(read("user default on >a"), "b")
    for conf in ("user default on >a >b", "user default on nopass", "user other on >a"):
        assert not users.replaces_password(read(conf), "b")


def test_single_node_follows_its_configuration(machine: Machine) -> None:
    conf = USERS + 'rename-command FLUSHALL ""\nrename-command DEBUG ""\n'
    node = machine.start("-", conf + APP, REDIS_PASSWORD="unused")
    assert machine.cli("--user app --pass app set k v") == "OK"
    assert machine.cli("get k").startswith("NOAUTH")
    assert machine.cli(f"{ADMIN} flushall").startswith("ERR unknown command")
    assert "Unknown Redis command" in machine.cli(f"""{ADMIN} eval "redis.call('flushall')" 0""")
    assert "no password" not in machine.log()
    stop(node)
    machine.start("-", conf)
    assert machine.cli("auth app app").startswith("WRONGPASS")
    assert machine.cli(f"{ADMIN} get k") == "v"


@pytest.mark.parametrize(
    ("conf", "message"),
    [
        ("user app on >hunter2 -flushal", 'user "app", rule "-flushal": Unknown command'),
        ('rename-command flushal ""', 'cannot disable "flushal"'),
        ("min-slaves-to-write 1", "needs 2 members"),
    ],
)
def test_mistake_stops_the_start(machine: Machine, conf: str, message: str) -> None:
    assert machine.spawn([*COMMAND, "-"], conf).wait(HANG_SECONDS) == 2
    assert message in machine.log()
    assert "hunter2" not in machine.log()


def test_cluster_keeps_a_revocation_and_fails_over(machine: Machine) -> None:
    def start(node: int, text: str) -> subprocess.Popen[bytes]:
        (directory := machine.directory / str(node)).mkdir(exist_ok=True)
        (directory / "users.acl").write_text(text, encoding="utf-8-sig", newline="\r\n")
        return machine.start(
            f"--dir {node} --port 700{node} --aclfile users.acl --min-replicas-to-write 1",
            KVSTORE_ID=str(node),
            KVSTORE_ADVERTISE="127.0.0.1",
            KVSTORE_PEERS=",".join(f"{n}@127.0.0.1:700{n}" for n in (1, 2, 3) if n != node),
            KVSTORE_PEER_SECRET_FILE=machine.secret("peer", 0o600),
        )

    def leader() -> str:
        return machine.cli(f"-p 7001 {ADMIN} sentinel get-master-addr-by-name m")[-4:]

    nodes = {node: start(node, USERS) for node in (1, 2, 3)}
    for node in nodes:
        machine.await_reply(f"-p 700{node} {ADMIN} set k v", "OK")
    stop(nodes[1])
    start(1, USERS + APP)
    machine.await_reply("-p 7001 auth app app", "OK")
    machine.await_reply(f"-p 7001 {ADMIN} acl deluser app", "1")
    stop(nodes[2])
    start(2, USERS + APP)
    machine.await_reply(f"-p 7002 {ADMIN} acl users", "admin\ndefault")

    old = machine.wait_for(lambda: (port := leader()).isdigit() and port, "a leader")
    follower = "7002" if old == "7003" else "7003"
    machine.await_reply(f"-p {follower} {ADMIN} sentinel failover m", "OK")
    machine.wait_for(lambda: (port := leader()).isdigit() and port != old, "another leader")
