"""Tests that ACL users are replicated and survive failovers, disk loss and restarts."""

import asyncio
import re
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis

from kvcluster import Client, CommandError, LocalCluster
from tests.py.support.clusters import CALL_SECONDS, StartCluster
from tests.py.support.processes import run_tool

APP_RULES = ("on", ">secret", "~app:*", "+@all", "-@dangerous")


def is_denied(error: CommandError) -> bool:
    return error.code == "NOPERM"


@contextmanager
def logged_in(
    cluster: LocalCluster, node: int, user: str = "app", password: str = "secret"
) -> Iterator["redis.Redis"]:
    port = cluster.port(node)
    with redis.Redis(port=port, username=user, password=password, decode_responses=True) as client:
        yield client


def set_user(cluster: LocalCluster, name: str, rules: Sequence[str], *, via: int = 1) -> None:
    with redis.Redis(port=cluster.port(via)) as admin:
        assert admin.execute_command("ACL", "SETUSER", name, *rules) == b"OK"


def test_new_user_can_log_in_on_every_node_immediately(shared_cluster: LocalCluster) -> None:
    for number in range(10):
        for origin in shared_cluster.ids:
            name = f"user{number}:{origin}"
            set_user(shared_cluster, name, APP_RULES, via=origin)
            for node in shared_cluster.ids:
                with logged_in(shared_cluster, node, name) as client:
                    assert client.acl_whoami() == name


@pytest.mark.parametrize("node", [1, 2, 3])
def test_node_enforces_rules_once_it_has_replied(shared_cluster: LocalCluster, node: int) -> None:
    set_user(shared_cluster, "toggled", APP_RULES, via=node)
    with (
        redis.Redis(port=shared_cluster.port(node)) as admin,
        logged_in(shared_cluster, node, "toggled") as client,
    ):
        for _ in range(50):
            admin.execute_command("ACL SETUSER toggled -set")
            with pytest.raises(redis.exceptions.NoPermissionError):
                client.set("app:k", "v")
            admin.execute_command("ACL SETUSER toggled +set")
            assert client.set("app:k", "v")


@pytest.mark.parametrize("node", [1, 2, 3])
def test_rules_apply_to_rest_of_pipeline(shared_cluster: LocalCluster, node: int) -> None:
    set_user(shared_cluster, "piped", [*APP_RULES, "+acl"], via=node)
    with logged_in(shared_cluster, node, "piped") as client:
        pipeline = client.pipeline(transaction=False)
        for rule in ("-set", "+set"):
            pipeline.execute_command("ACL SETUSER piped", rule)
            pipeline.set("app:k", "v")
        _, denied, _, allowed = pipeline.execute(raise_on_error=False)
        assert isinstance(denied, redis.exceptions.NoPermissionError)
        assert allowed is True
        assert client.acl_deluser("piped") == 1


def test_redis_py_manages_users(shared_cluster: LocalCluster) -> None:
    follower = shared_cluster.followers()[0]
    with redis.Redis(port=shared_cluster.port(follower), decode_responses=True) as admin:
        assert admin.acl_setuser(
            "eve",
            enabled=True,
            passwords=["+one", "+two"],
            categories=["+@read"],
            commands=["+set", "-keys"],
            keys=["a*"],
        )
        eve = admin.acl_getuser("eve")
        assert eve["flags"] == ["on"]
        assert len(eve["passwords"]) == 2
        assert eve["keys"] == ["~a*"]
        assert eve["enabled"] is True
        assert "eve" in admin.acl_users()
        assert any(line.startswith("user eve on #") for line in admin.acl_list())
        assert {"read", "write", "admin"} <= set(admin.acl_cat())
        assert "get" in admin.acl_cat("read")
        assert len(admin.acl_genpass()) == 64
        assert admin.acl_dryrun("eve", "get", "a1") == "OK"
        assert "no permissions" in admin.acl_dryrun("eve", "get", "b")
        with (
            logged_in(shared_cluster, follower, "eve", "two") as client,
            pytest.raises(redis.exceptions.NoPermissionError),
        ):
            client.get("b")
        denial = admin.acl_log()[0]
        assert (denial["reason"], denial["object"], denial["username"]) == ("key", "b", "eve")
        assert admin.acl_log_reset()
        assert admin.acl_deluser("eve") == 1
        assert admin.acl_getuser("eve") is None


def test_redis_cli_logs_in_as_user(shared_cluster: LocalCluster) -> None:
    set_user(shared_cluster, "cli", APP_RULES)
    port = str(shared_cluster.port(2))
    result = run_tool("redis-cli", "-p", port, "--user", "cli", "--pass", "secret", "get", "other")
    assert "NOPERM" in result.stdout


def test_kvcluster_clients_log_in_as_user(shared_cluster: LocalCluster) -> None:
    set_user(shared_cluster, "ours", APP_RULES)
    with Client(shared_cluster.nodes, username="ours", password="secret") as client:
        client.put("app:k", "v")
        assert client.get("app:k") == b"v"
        with pytest.raises(CommandError, check=is_denied):
            client.get("other")

    async def read() -> object:
        async with shared_cluster.async_client(username="ours", password="secret") as client:
            return await client.get("app:k")

    assert asyncio.run(read()) == b"v"


def test_revoking_permission_aborts_watch_and_blocked_read(shared_cluster: LocalCluster) -> None:
    set_user(shared_cluster, "watcher", APP_RULES)
    node = shared_cluster.followers()[0]
    home = shared_cluster.address(node)
    with (
        Client([home], username="watcher", password="secret", home=home) as client,
        client.watch_prefix("app:") as changes,
    ):
        client.put("app:k", "v")
        assert next(changes).key == b"app:k"
        set_user(shared_cluster, "watcher", ["resetkeys", "~other:*"])
        with pytest.raises(CommandError, check=is_denied):
            next(changes)
    with logged_in(shared_cluster, node, "watcher") as reader:
        reader.client_setname("reader")
        pool = reader.connection_pool
        connection = pool.get_connection()
        connection.send_command("XREAD", "BLOCK", "0", "STREAMS", "other:s", "$")
        with redis.Redis(port=shared_cluster.port(node)) as admin:
            shared_cluster.wait_for(
                lambda: admin.info("clients")["blocked_clients"] == 1, what="XREAD to block"
            )
        set_user(shared_cluster, "watcher", ["resetkeys"])
        with pytest.raises(redis.exceptions.NoPermissionError):
            connection.read_response()
        pool.release(connection)


def test_deleting_user_closes_its_connections(shared_cluster: LocalCluster) -> None:
    set_user(shared_cluster, "gone", APP_RULES)
    with logged_in(shared_cluster, 1, "gone") as client:
        assert client.ping()
        with redis.Redis(port=shared_cluster.port(2)) as admin:
            assert admin.acl_deluser("gone") == 1
        with pytest.raises((redis.ConnectionError, redis.AuthenticationError)):
            while client.ping():
                pass


@pytest.mark.usefixtures("data_in_memory")
def test_users_survive_failover_disk_loss_and_restart(
    start_cluster: StartCluster, peer_secret: dict[str, str]
) -> None:
    # A restricted cluster admits an emptied member only with a peer secret.
    options = {"replace-lost-disk-seconds": 1, "retained-log-bytes": 0, "memtable-bytes": 5_000}
    cluster = start_cluster(faults=False, options={**options, **peer_secret})
    set_user(cluster, "app", APP_RULES)
    set_user(cluster, "default", ["-@all", "+kv.status", "+kv.hash", "+kv.nodes"])
    leader = cluster.wait_for_leader()
    cluster.kill(leader)
    cluster.wait_for_leader()
    others = [node for node in cluster.ids if node != leader]
    with Client(
        [cluster.address(n) for n in others],
        timeout=CALL_SECONDS,
        username="app",
        password="secret",
    ) as client:
        for number in range(100):
            client.put(f"app:{number}", "v" * 100)
        cluster.wait_for(
            lambda: all(cluster.status(node).first_index > 10 for node in others),
            what="compacted logs",
        )
        with pytest.raises(CommandError, check=is_denied):
            client.put("other", "v")
        # The node restarts with an empty directory and receives a snapshot.
        cluster.data_dir(leader).rename(cluster.directory / "lost")
        cluster.restart(leader)
        cluster.wait_for(
            lambda: cluster.status(leader).phase == "serving", what="the node to rejoin"
        )
    cluster.assert_hashes_equal()
    storage = cluster.status(leader).fields["storage"]
    assert isinstance(storage, dict)
    assert storage[b"snapshots_installed"] == 1
    with logged_in(cluster, leader) as rejoined:
        assert rejoined.get("app:1") == "v" * 100

    cluster.kill_all()
    for node in cluster.ids:
        cluster.restart(node)
    # Even the first client after a restart gets the current permissions.
    for node in cluster.ids:
        with redis.Redis(port=cluster.port(node)) as anonymous:
            cluster.wait_for(lambda: read_error(anonymous), what="the leader")
            assert read_error(anonymous) == "NoPermissionError"


def test_empty_node_calls_no_password_wrong(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster(faults=False, options={"replace-lost-disk-seconds": 3600})
    set_user(cluster, "app", ["on", ">secret", "~*", "+@all"])
    cluster.kill(1)
    cluster.data_dir(1).rename(cluster.directory / "lost")
    cluster.wait_for_leader()
    cluster.restart(1)
    with pytest.raises(redis.ConnectionError, match="closed"), logged_in(cluster, 1) as client:
        client.ping()

    def run(*command: str, password: str = "secret", nodes: Sequence[str] = cluster.nodes) -> str:
        (file := tmp_path / "password").write_text(password)
        login = "--nodes", ",".join(nodes), "--user", "app", "--password-file", str(file)
        result = run_tool(sys.executable, "-m", "kvcluster", *command, *login)
        return " ".join(f"exit {result.returncode} {result.stdout} {result.stderr}".split())

    assert run("backup", f"{tmp_path}/backups/").startswith("exit 0")
    assert "wrong user or password" in run("status", password="mistyped")
    waited = run("status", "--wait", "1s", nodes=[cluster.address(1)])
    assert "cannot check the user and password" in waited
    assert not waited.startswith("exit 2"), "the login is no usage error"


def read_error(client: "redis.Redis") -> str | None:
    """Returns the name of the error that a GET raises, or None until the node serves."""
    try:
        client.get("app:1")
    except (redis.exceptions.ClusterDownError, redis.ConnectionError):
        return None
    except redis.RedisError as error:
        return type(error).__name__
    return "no error"


def test_unlock_default_user_ends_lockout(start_cluster: StartCluster, tmp_path: Path) -> None:
    file = tmp_path / "password"
    file.write_text("node password\n")
    file.chmod(0o600)
    cluster = start_cluster(
        options={"requirepass-file": str(file)}, node_options={2: {"unlock-default-user": True}}
    )
    with redis.Redis(port=cluster.port(1), password="node password") as admin:
        assert admin.execute_command("ACL", "SETUSER", "default", "off") == b"OK"
    cluster.wait_for(lambda: not can_log_in(cluster, 1), what="the lockout")
    with redis.Redis(port=cluster.port(2), password="node password") as admin:
        assert admin.execute_command("ACL", "SETUSER", "default", "on") == b"OK"
    assert can_log_in(cluster, 1)


def can_log_in(cluster: LocalCluster, node: int) -> bool:
    with redis.Redis(port=cluster.port(node), password="node password") as admin:
        try:
            return bool(admin.ping())
        except redis.AuthenticationError:
            return False


def test_denials_are_logged_once_minute(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    set_user(cluster, "app", APP_RULES)
    with logged_in(cluster, 1) as client:
        for _ in range(5):
            with pytest.raises(redis.exceptions.NoPermissionError):
                client.get("other")
    with cluster.client() as admin:
        assert admin.info("stats")["access_denied"] == 5
    cluster.stop(1)  # Flushes the log.
    assert len(re.findall(r"user app .* denied access to a key", cluster.log(1).read_text())) == 1


def test_unknown_user_raises_wrongpass(shared_cluster: LocalCluster) -> None:
    with (
        Client(shared_cluster.nodes, username="nobody", password="x", timeout=5) as client,
        pytest.raises(CommandError) as raised,
    ):
        client.get("k")
    assert raised.value.code == "WRONGPASS"
