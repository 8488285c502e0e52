"""Nodes that `kvcluster redis-server` starts. Each test has its own network namespace."""

import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvcluster.certificates import Authority
from kvcluster.cli.redis_server.settings import TRANSLATED
from kvcluster.native.binaries import find_binary
from tests.py.support.machine import COMMAND, IS_ROOT, REMOTE, Machine, stop
from tests.py.support.processes import HANG_SECONDS


@pytest.fixture
def machine() -> Iterator[Machine]:
    with ExitStack() as cleanup:
        # Unlike tmp_path, this directory has no private parent that would lock out another user.
        yield Machine(Path(cleanup.enter_context(tempfile.TemporaryDirectory())), cleanup)


def test_defaults_are_those_of_the_redis_image(machine: Machine) -> None:
    node = machine.start(REDIS_ARGS="--save 60 1", KVCLUSTER_IN_IMAGE="1")
    assert Path(f"/proc/{node.pid}/comm").read_text() == "kvstore\n"
    assert machine.cli(f"-h {REMOTE} set k v") == "OK"
    assert f"addr={REMOTE}:" in machine.cli(f"-h {REMOTE} client info")
    assert machine.ports() == {"0.0.0.0:6379", "[::]:6379"}
    assert (machine.directory / "kvcluster/identity").exists()
    machine.await_log("no password is set, so every client that reaches this port")
    assert "ignoring REDIS_ARGS" in machine.log()
    assert "refuses membership changes" in machine.cli("kv.member move 1 elsewhere:1")


def test_default_outside_the_image_is_protected_mode(machine: Machine) -> None:
    node = machine.start(KVCLUSTER_IN_IMAGE="0")
    assert machine.cli("ping") == "PONG"
    assert machine.cli(f"-h {REMOTE} ping").startswith("DENIED")
    stop(node)
    machine.start(KVSTORE_PROTECTED_MODE="no")
    assert machine.cli(f"-h {REMOTE} ping") == "PONG"


@pytest.mark.parametrize("slip", ["--requirepas", "--save -requirepass", "--bind * requirepass"])
def test_misspelled_password_stops_the_start(machine: Machine, slip: str) -> None:
    assert machine.spawn([*COMMAND, *slip.split(), "hunter2"]).wait(HANG_SECONDS) == 2
    assert "hunter2" not in machine.log()


def test_settings_without_persistence_cause_a_warning(machine: Machine) -> None:
    stop(machine.start("--save '' --appendonly yes"))
    assert "writes all data to disk" not in machine.log()
    machine.start("--save '' --appendonly no")
    assert re.search("warning .* writes all data to disk", machine.log())


def test_data_survives_another_address_port_and_password(machine: Machine) -> None:
    node = machine.start("--requirepass hunter2", KVSTORE_ADVERTISE="first")
    assert "NOAUTH" in machine.cli("get k")
    assert machine.cli("-a hunter2 set k v") == "OK"
    assert "hunter2" not in Path(f"/proc/{node.pid}/cmdline").read_text()
    assert "would still require" in machine.cli("-a hunter2 acl setuser default nopass")
    assert machine.cli("-a hunter2 config set requirepass hunter2") == "OK"
    stop(node)
    node = machine.start("- --port 7000", stdin="port 1\nrequirepass 'a b'")
    assert machine.cli("-p 7000 -a 'a b' get k") == "v"
    stop(node)
    machine.start(VALKEY_EXTRA_FLAGS="--port 7001")
    assert machine.cli("-p 7001 get k") == "v"
    assert "hunter2" not in machine.log()


def test_password_leaves_the_process_list_before_kvstore_runs(machine: Machine) -> None:
    os.mkfifo(machine.directory / "redis.conf")
    node = machine.spawn([*COMMAND, "redis.conf", "--requirepass", "hunter2"])
    with (machine.directory / "redis.conf").open("w"):
        assert Path(f"/proc/{node.pid}/cmdline").read_text().strip("\0") == "kvcluster redis-server"
        stop(node)


def test_every_setting_reaches_the_node(machine: Machine) -> None:
    certificate = Authority(machine.directory).issue("node")
    given = {
        "port": "7000",
        "bind": f"{REMOTE} -::1",
        "unixsocket": str(machine.directory / "socket"),
        "unixsocketperm": "770",
        "tls-port": "7001",
        "tls-cert-file": str(certificate.file),
        "tls-key-file": str(certificate.key),
        "tls-ca-cert-file": str(certificate.file),
        "tls-auth-clients": "optional",
        "protected-mode": "yes",
        "loglevel": "warning",
        "maxmemory": "16777216",
        "maxmemory-policy": "allkeys-lru",
        "eviction-databases": "1,2",
        "maxclients": "50",
        "timeout": "604800",
        "notify-keyspace-events": "xE",
        "databases": "4",
        "cluster-enabled": "yes",
    }
    # test_redis_users.py and test_redis_settings.py cover these.
    hardening = "aclfile", "acl-pubsub-default", "min-replicas-to-write"
    assert {*given, *hardening, "dir", "dbfilename", "save", "requirepass"} == set(TRANSLATED)
    machine.start("--requirepass x " + " ".join(f"--{name} {given[name]}" for name in given))
    login = f"-h {REMOTE} -p 7000 -a x"
    assert json.loads(machine.cli(f"{login} --json config get {' '.join(given)}")) == given
    assert machine.cli(f"{login} select 3") == "OK"
    assert "out of range" in machine.cli(f"{login} select 4")


def test_every_setting_can_be_set_to_its_current_value(machine: Machine) -> None:
    machine.start("--requirepass x --notify-keyspace-events KEA --maxmemory 1gb")
    current = json.loads(machine.cli("-a x --json config get *"))
    commands = "".join(f"config set {name.upper()} '{current[name]}'\n" for name in current)
    assert machine.cli("-a x", commands).split() == ["OK"] * len(current)
    assert json.loads(machine.cli("-a x --json config get *")) == current
    assert machine.cli("-a x config set appendonly YES save '' maxclients 9") == "OK"
    assert machine.cli("-a x config get maxclients").split() == ["maxclients", "9"]
    assert "immutable" in machine.cli("-a x config set appendonly no")


def test_notifications_follow_the_arguments_until_config_set(machine: Machine) -> None:
    def notifies() -> bool:
        script = """if True:
            import redis
            client = redis.Redis()
            listener = client.pubsub()
            listener.psubscribe("*")
            listener.get_message(timeout=30)
            client.set("k", "v")
            client.publish("end", "")
            print(listener.get_message(timeout=30)["channel"].decode())"""
        channel = machine.run(sys.executable, "-c", script)
        return {"__keyevent@0__:set": True, "end": False}[channel]

    for classes in ("EA", "''", "E$"):
        node = machine.start(f"--notify-keyspace-events {classes}")
        assert notifies() == (classes != "''")
        stop(node)
    machine.start("--notify-keyspace-events EA")
    assert machine.cli("config set notify-keyspace-events ''") == "OK"
    assert not notifies()
    assert machine.cli("config get notify-keyspace-events") == "notify-keyspace-events"


def test_stock_file_starts_in_protected_mode(machine: Machine) -> None:
    (machine.directory / "redis.conf").write_text(
        "bind 0.0.0.0\nprotected-mode yes\ndaemonize yes\nlogfile /missing/redis.log\n"
        'notify-keyspace-events ""\nreplica-read-only yes\nsave 900 1\nsave 60 5\ntls-port 0\n'
    )
    machine.start("redis.conf")
    assert "settings: daemonize, logfile, replica-read-only\n" in machine.log()
    assert machine.cli("ping") == "PONG"
    assert machine.cli(f"-h {REMOTE} ping").startswith("DENIED")
    assert machine.cli("config set protected-mode no") == "OK"
    assert machine.cli(f"-h {REMOTE} ping") == "PONG"
    assert machine.cli("", "config set protected-mode yes\nacl setuser default >x") == "OK\nOK"
    assert machine.cli(f"-h {REMOTE} -a x ping") == "PONG"


def test_shutdown_stops_a_single_node_and_keeps_its_data(machine: Machine) -> None:
    node = machine.start()
    assert "syntax error" in machine.cli("shutdown save nosave")
    assert "No shutdown in progress" in machine.cli("shutdown abort")
    assert machine.cli("set k v") == "OK"
    assert machine.cli("shutdown nosave") == ""
    assert node.wait(HANG_SECONDS) == 0
    machine.start()
    assert machine.cli("get k") == "v"


def test_refused_setting_stops_the_start_before_any_file_is_written(machine: Machine) -> None:
    assert (
        machine.spawn([*COMMAND, "--loadmodule a.so", "--include other.conf"]).wait(HANG_SECONDS)
        == 2
    )
    assert len(re.findall("(loadmodule|include) is not supported", machine.log())) == 2
    assert not (machine.directory / "kvcluster").exists()


@pytest.mark.parametrize("bind", ["127.0.0.1", "0.0.0.0", "127.0.0.1 -::1", f"127.0.0.1 {REMOTE}"])
def test_single_node_admits_no_peer_without_a_secret(machine: Machine, bind: str) -> None:
    machine.start(f"--bind {bind} --requirepass x")
    machine.spawn([str(find_binary("kvstore")), "--id=2", "--join=6379", "--data-dir=2"])
    machine.await_log("--peer-secret-file")
    assert machine.cli("-a x kv.member list").split().count("id") == 1


def test_node_without_a_password_admits_no_member(machine: Machine) -> None:
    peer = {"KVSTORE_PEER_SECRET_FILE": machine.secret("peer", 0o600), "KVSTORE_ADVERTISE": REMOTE}
    machine.start(**peer)
    (machine.directory / "2").mkdir()
    join = {"KVSTORE_ID": "2", "KVSTORE_JOIN": f"{REMOTE}:6379"}
    machine.start("--port 6380 --dir 2 --requirepass x", **peer, **join)
    machine.await_log("node 1: a node that runs without a password refuses membership changes")


def test_single_node_grows_to_three_with_one_restart(machine: Machine) -> None:
    first = machine.start(KVSTORE_ADVERTISE="old-container")
    assert machine.cli("set k v") == "OK"
    stop(first)
    # Docker and Kubernetes mount secrets with these modes.
    secrets = {
        "KVSTORE_PEER_SECRET_FILE": machine.secret("peer", 0o444),
        "KVSTORE_REQUIREPASS_FILE": machine.secret("password", 0o644),
    }

    def start(node: int) -> subprocess.Popen[bytes]:
        env = secrets | {"KVSTORE_ADVERTISE": f"192.0.2.{node}"}
        if node == 1:
            return machine.start(f"--bind {REMOTE}", **env)
        (machine.directory / str(node)).mkdir(exist_ok=True)
        env |= {"KVSTORE_ID": str(node), "KVSTORE_JOIN": f"{REMOTE}:6379"}
        return machine.start(f"--bind 192.0.2.{node} --dir {node}", **env)

    def cli(node: int, command: str) -> str:
        return machine.cli(f"-h 192.0.2.{node} -a {'password' * 8} {command}")

    first, second, _ = map(start, (1, 2, 3))
    machine.wait_for(lambda: cli(3, "kv.member list").split().count("voter") == 3, "three voters")
    assert "old-container" not in cli(3, "kv.member list")
    assert "only on a single node" in cli(1, "shutdown")
    tool = [*COMMAND[:-1], "get", "k", "--nodes", f"{REMOTE}:6379", "--password-file"]
    assert machine.run(*tool, secrets["KVSTORE_REQUIREPASS_FILE"]) == "v"
    stop(first)
    start(1)
    stop(second)
    machine.wait_for(lambda: cli(1, "get k") == "v", "the value on node 1")


def test_files_of_redis_are_loaded_at_the_first_start(machine: Machine) -> None:
    script = """redis-server --dbfilename old.rdb --dir "$0" >/dev/null &
        until redis-cli set k v; do :; done; redis-cli shutdown save; wait"""
    machine.run("sh", "-c", script, str(machine.directory))
    machine.start("--dbfilename old.rdb")
    assert machine.cli("get k") == "v"
    assert (machine.directory / "imported/old.rdb").exists()


def test_transfer_to_standard_output_is_loaded(machine: Machine) -> None:
    node = machine.start()
    assert machine.cli("set k v") == "OK"
    machine.run("sh", "-c", "mkdir new && redis-cli --rdb - | cat >new/dump.rdb")
    stop(node)
    machine.start("--dir new")
    assert machine.cli("get k") == "v"


def test_first_load_fits_39_address_bits(machine: Machine, repository: Path) -> None:
    dump = (repository / "tests/fuzz/corpus/rdb_file/redis-7.4").read_bytes()
    (machine.directory / "dump.rdb").write_bytes(dump)
    # Programs and libraries divide the 512 GiB, so little more than half may be contiguous.
    machine.spawn(["prlimit", f"--as={260 << 30}", *COMMAND])
    machine.await_log(" ready: ")
    assert int(machine.cli("dbsize")) > 0


def test_dump_is_restored_only_in_place_of_the_data(machine: Machine) -> None:
    dump = machine.directory / "dump.rdb"
    node = machine.start()
    assert machine.cli("", "set k first\nsave").split() == ["OK"] * 2
    backup = dump.read_bytes()
    assert machine.cli("", "set k second\nsave\nset k third").split() == ["OK"] * 3
    stop(node)
    node = machine.start()
    assert machine.cli("get k") == "third"
    stop(node)
    dump.write_bytes(backup)
    assert machine.spawn(COMMAND).wait(HANG_SECONDS) == 3
    (machine.directory / "kvcluster").rename(machine.directory / "away")
    machine.start()
    assert machine.cli("get k") == "first"


def test_redis_takes_over_after_save(machine: Machine) -> None:
    node = machine.start("--dbfilename my.rdb --save ''")
    assert "--dump-interval-ms=0" in Path(f"/proc/{node.pid}/cmdline").read_text()
    assert machine.cli("", "set k v\nsave").split() == ["OK"] * 2
    stop(node)
    machine.spawn(["redis-server", "--dbfilename", "my.rdb", "--appendonly", "no"])
    machine.await_reply("get k", "v")


def test_empty_dbfilename_turns_the_dump_off(machine: Machine) -> None:
    machine.start("--dbfilename ''", KVSTORE_DUMP_FILE="other.rdb")
    assert machine.cli("save") == "OK"
    assert {path.name for path in machine.directory.iterdir()} == {"kvcluster", "log", "stdin"}


def test_root_takes_over_only_the_data_and_only_on_request(machine: Machine) -> None:
    node = machine.start()
    assert machine.cli("", "set k v\nsave").split() == ["OK"] * 2
    stop(node)
    (machine.directory / "dump.rdb.kvcluster.tmp").touch(0o600)
    assert {path.stat().st_uid for path in machine.directory.rglob("*")} == {os.geteuid()}
    # A user namespace maps only the user who created it, who is root inside.
    user, owner = (999, 999) if IS_ROOT else (0, os.geteuid())
    (machine.directory / "imported").symlink_to("log")
    node = machine.start("--requirepass x", KVCLUSTER_RUN_AS=str(user))
    assert machine.cli("-a x get k") == "v"
    assert machine.cli("-a x save") == "OK"
    status = Path(f"/proc/{node.pid}/status").read_text()
    assert re.findall(r"[UG]id:\t(.+)", status)[0].split() == [str(owner)] * 4
    data = [
        machine.directory,
        machine.directory / "dump.rdb",
        *machine.directory.glob("kvcluster/**/*"),
    ]
    assert {path.stat().st_uid for path in data} == {owner}
    assert (machine.directory / "log").stat().st_uid == os.geteuid()


@pytest.mark.parametrize("directory", ["../outside", "link", "."])
def test_root_changes_no_owner_outside_its_directory(machine: Machine, directory: str) -> None:
    inside, outside = machine.directory / "inside", machine.directory / "outside"
    inside.mkdir()
    outside.mkdir(0o755)
    files = [outside / "dump.rdb", outside / "other"]
    for file in files:
        file.touch()
    for name in ("link", "kvcluster"):
        (inside / name).symlink_to(outside)
    (inside / "dump.rdb").hardlink_to(outside / "other")
    command = ["env", "--chdir=inside", *COMMAND, "--dir", directory]
    assert machine.spawn(command, KVCLUSTER_RUN_AS="999").wait(HANG_SECONDS) == 2
    assert {path.stat().st_uid for path in (outside, *files)} == {os.geteuid()}


def test_version_names_the_redis_version_of_the_node(machine: Machine) -> None:
    machine.start()
    (version,) = re.findall(r"redis_version:(\S+)", machine.cli("info server"))
    assert machine.run(*COMMAND, "-v").startswith(f"Redis server v={version} ")
