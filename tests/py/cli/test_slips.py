"""A mistyped or empty argument destroys nothing, leaks nothing and does not look like success."""

import io
import os
import pty
import re
import shlex
import shutil
import signal
import socketserver
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import redirect_stderr, redirect_stdout, suppress
from pathlib import Path
from typing import Any

import pytest
import typer
from typer.testing import CliRunner

from kvcluster import LocalCluster, admin
from kvcluster.cli import background
from kvcluster.cli.app import app
from kvcluster.errors import Corruption
from kvcluster.native.binaries import find_binary
from kvcluster.native.node import Node
from tests.harness.servers import redis_server
from tests.py.support.processes import kvcluster

KVCLUSTER = [sys.executable, "-m", "kvcluster"]
ESCAPE_CODE = b"\x1b]0;title\x07"


def commands(command: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    yield path, command
    for name, child in getattr(command, "commands", {}).items():
        if name != "redis-server":  # It has the syntax of Redis.
            yield from commands(child, f"{path} {name}".strip())


COMMANDS = dict(commands(typer.main.get_command(app)))


@pytest.fixture(autouse=True)
def working_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def connected(shared_cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KVCLUSTER_NODES", shared_cluster.address(1))


def run(arguments: str, code: int = 0) -> str:
    result = CliRunner().invoke(app, arguments, catch_exceptions=False)
    assert result.exit_code == code, (arguments, result.output)
    return result.output


def usage(arguments: str, code: int = 0) -> str:
    """Like `run`, which rebuilds all commands and is too slow for hundreds of calls."""
    output = io.StringIO()
    with redirect_stdout(output), redirect_stderr(output), pytest.raises(SystemExit) as raised:
        COMMANDS[""].main(shlex.split(arguments), "kvcluster")
    assert raised.value.code == code, (arguments, output.getvalue())
    return output.getvalue()


def refuse(arguments: str, reason: str) -> None:
    before = {path: path.is_file() and path.read_bytes() for path in Path().rglob("*")}
    with pytest.raises(ValueError, match=reason):
        run(arguments)
    assert {path: path.is_file() and path.read_bytes() for path in Path().rglob("*")} == before


def program(name: str, *arguments: str) -> str:
    """Returns the message of a usage error."""
    command = [str(find_binary(name)), *arguments]
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 2, (arguments, result.stdout, result.stderr)
    return result.stderr


class HostileServer(socketserver.ThreadingTCPServer):
    """Records what it receives, and replies with an error that contains an escape code."""

    received = b""

    def finish_request(self, request: Any, _: Any) -> None:
        with suppress(OSError):
            while data := request.recv(65536):
                self.received += data
                reply = b"+OK" if b"KV.HELLO" in data else b"-ERR " + ESCAPE_CODE
                request.sendall((reply + b"\r\n") * data.count(b"*"))


@pytest.fixture
def hostile() -> Iterator[HostileServer]:
    with HostileServer(("127.0.0.1", 0), socketserver.BaseRequestHandler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


def test_every_command_has_short_help_without_python_types() -> None:
    for path in COMMANDS:
        output = usage(f"{path} -h")
        assert "Usage" in output
        assert "bool" not in output.lower(), path
        assert re.findall(r"<\S+>|\{\S+\}", output) == [], path


def test_no_command_takes_the_host_flag_of_redis_cli_for_help() -> None:
    for path in COMMANDS:
        assert "--nodes" in usage(f"{path} -h kv1", 2)
    assert "--host" in program("kv_client", "-h", "kv1", "put", "k", "v")


def test_every_command_refuses_empty_arguments() -> None:
    for path, command in COMMANDS.items():
        preceding = ""
        for parameter in command.params:
            if parameter.param_type_name == "argument":
                if path not in ("put", "get", "del"):
                    assert "is empty" in usage(f"{path} {preceding} ''", 2)
                preceding += " 1"
            elif not parameter.is_flag:
                assert "is empty" in usage(f"{path} {parameter.opts[0]} ''", 2)
    assert not list(Path().iterdir())


def test_unexpanded_tilde_creates_no_directory() -> None:
    for command in ("up --dir=~/a", "init --out=~/a", "restore b --data-dir=~/a"):
        assert "starts with ~" in usage(command, 2)
    for command in ("backup", "archive", "export"):
        assert "starts with ~" in run(f"{command} ~/b/", 2)
    with pytest.raises(ValueError, match="--data-dir: the path '~/a' starts with ~"):
        Node(1, data_dir="~/a").start()
    with pytest.raises(ValueError, match="starts with ~"):
        LocalCluster(directory="~/a")
    for program, flag in (("kv_proxy", "--tls-ca-file"), ("kv_client", "--password-file")):
        result = subprocess.run([find_binary(program), flag, "~/a"], capture_output=True, text=True)
        assert "starts with ~" in result.stderr
    assert not list(Path().iterdir())


@pytest.mark.usefixtures("connected")
def test_empty_key_and_value_are_data() -> None:
    run("put '' ''")
    assert run("get ''") == "\n"
    run("del ''")


def test_programs_refuse_empty_flags() -> None:
    for flag in ("--config", "--data-dir", "--peers", "--join", "--tls-ca-file", "--tls-cert-file"):
        assert f"{flag} is empty" in program("kvstore", "--check", flag, "")
        assert f"{flag} is empty" in program("kvstore", f"{flag}=", "--check")
    for flag in ("--host", "--nodes", "--user", "--password-file", "--cacert"):
        assert "is empty" in program("kv_client", "--port", "1", flag, "", "ping")


@pytest.mark.usefixtures("connected")
@pytest.mark.parametrize("command", ["backup ./b", "archive a", "export dump.rdb"])
@pytest.mark.parametrize("value", ["", " "])
def test_empty_recipient_writes_no_plaintext(
    monkeypatch: pytest.MonkeyPatch, command: str, value: str
) -> None:
    monkeypatch.setenv("KVCLUSTER_BACKUP_RECIPIENT", value)
    result = kvcluster(*command.split())
    assert (result.returncode, list(Path().iterdir())) == (2, [])
    assert "RECIPIENT is empty" in result.stderr


def test_empty_variables_select_no_other_cluster_and_no_plaintext(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("KVCLUSTER_NODES", "")
    refuse("del k", "KVCLUSTER_NODES is empty")
    Path("password").write_text("secret")
    monkeypatch.setenv("KVCLUSTER_PASSWORD_FILE", "password")
    monkeypatch.setenv("KVCLUSTER_CACERT", "")
    refuse("get k --port 1", "KVCLUSTER_CACERT is empty")
    assert "KVCLUSTER_CACERT is empty" in program("kv_client", "--port", "1", "ping")


@pytest.mark.usefixtures("connected")
@pytest.mark.parametrize("command", ["backup", "backup take", "export", "report --output"])
def test_existing_file_is_not_replaced(command: str) -> None:
    Path("monday.kvbackup").write_text("precious")
    refuse(f"{command} monday.kvbackup", "already exists")


@pytest.mark.usefixtures("connected")
@pytest.mark.parametrize(
    "words",
    ["lsit", "verfy backups/", "--keep 1d list", "backup.key"],  # codespell:ignore
)
def test_mistyped_subcommand_takes_no_backup(words: str) -> None:
    refuse(f"backup {words}", "has no command")


@pytest.mark.parametrize("location", ["s3:/bucket/", "s3:bucket/", "s3//b/", "me@kv1:/b/"])
def test_mistyped_url_creates_no_local_directory(location: str) -> None:
    for command in ("backup", "archive", "export"):
        assert "expected a local path" in run(f"{command} {location}", 2)


@pytest.mark.usefixtures("connected")
def test_encrypted_series_accepts_no_plaintext() -> None:
    backup = [*KVCLUSTER, "backup", "backups/", "--recipient", admin.generate_key()[1]]
    subprocess.run(backup, check=True)
    refuse("backup backups/", "are encrypted")


def test_diff_sends_the_environment_only_to_its_cluster(
    shared_cluster: LocalCluster, hostile: HostileServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    Path("password").write_text("secret")
    monkeypatch.setenv("KVCLUSTER_PASSWORD_FILE", "password")
    ours, other = shared_cluster.address(1), f"127.0.0.1:{hostile.server_address[1]}"

    def is_password_sent(nodes: str, arguments: str) -> bool:
        monkeypatch.setenv("KVCLUSTER_NODES", nodes)
        hostile.received = b""
        CliRunner().invoke(app, f"diff {arguments}")
        assert hostile.received
        return b"secret" in hostile.received

    assert not is_password_sent(ours, f"redis://{ours} redis://{other}")
    assert not is_password_sent(ours, f"redis://{other}")
    assert is_password_sent(ours, f"redis://{ours} redis://{other} --password-file password")
    assert is_password_sent(other, f"redis://{ours} redis://{other}")


@pytest.mark.usefixtures("connected")
def test_diff_does_not_compare_a_server_with_itself(shared_cluster: LocalCluster) -> None:
    refuse(f"diff redis://{shared_cluster.address(1)}", "the same server")


@pytest.mark.usefixtures("connected")
@pytest.mark.parametrize(
    "arguments",
    ["import redis://{}", "diff redis://{}", "status --nodes {}", "get k --timeout 1 --nodes {}"],
)
def test_escape_codes_in_errors_are_not_printed(hostile: HostileServer, arguments: str) -> None:
    words = arguments.format(f"127.0.0.1:{hostile.server_address[1]}").split()
    result = kvcluster(*words)
    assert r"\x1b]0;title" in result.stdout + result.stderr
    assert "\x1b" not in result.stdout + result.stderr


@pytest.mark.usefixtures("connected")
def test_values_are_escaped_only_in_a_terminal(shared_cluster: LocalCluster) -> None:
    with shared_cluster.client() as client:
        client.set("code", ESCAPE_CODE)
    for command in (KVCLUSTER, [str(find_binary("kv_client"))]):
        assert subprocess.check_output([*command, "get", "code"]) == ESCAPE_CODE + b"\n"
        screen, terminal = pty.openpty()
        with os.fdopen(screen, "rb", 0) as reader, os.fdopen(terminal, "wb") as writer:
            subprocess.run([*command, "get", "code"], stdout=writer, check=True)
            assert reader.readline() == rb"\x1b]0;title\x07" + b"\r\n"


@pytest.mark.filterwarnings("ignore:subprocess .* is still running:ResourceWarning")
def test_interrupted_up_leaves_no_node_that_down_misses(monkeypatch: pytest.MonkeyPatch) -> None:
    started: list[subprocess.Popen[bytes]] = []
    popen = subprocess.Popen

    def start_and_interrupt(*arguments: Any, **options: Any) -> Any:
        started.append(popen(*arguments, **options))
        signal.raise_signal(signal.SIGINT)
        return started[-1]

    monkeypatch.setattr(subprocess, "Popen", start_and_interrupt)
    cluster = background.BackgroundCluster("cluster")
    # A background job of a shell inherits an ignored SIGINT.
    inherited = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt) as interrupt:
            cluster.up(first_port=0)
        assert "Still running: node 1" in interrupt.value.__notes__[0]
        assert cluster.down() == [1]
    finally:
        signal.signal(signal.SIGINT, inherited)
        for process in started:
            process.kill()
            process.wait()


@pytest.mark.usefixtures("connected")
def test_mistyped_database_does_not_empty_the_cluster(shared_cluster: LocalCluster) -> None:
    run("put kept yes")
    with shared_cluster.client() as client, redis_server() as server:
        admin.export_rdb(client, "dump.rdb")
        for source in ("dump.rdb", f"redis://127.0.0.1:{server.port}"):
            result = kvcluster("import", source, "--databases", "5", "--replace")
            assert "have no keys" in result.stderr
    assert run("get kept") == "yes\n"


def test_file_for_another_command_names_that_command() -> None:
    Path("dump.rdb").write_text("REDIS0011")
    refuse("import monday.kvbackup", "kvcluster restore")
    refuse("diff dump.rdb", "two servers")
    with pytest.raises(Corruption, match="kvcluster import"):
        run("backup verify dump.rdb")


def test_restored_node_among_old_members_gives_advice(cluster: LocalCluster) -> None:
    with cluster.client() as client:
        admin.take_backup(client, "backup")
    cluster.kill(1)
    shutil.rmtree(cluster.data_dir(1))
    admin.restore_backup("backup", cluster.data_dir(1))
    cluster.restart(1)
    cluster.wait_for(
        lambda: any("restart all other nodes" in s.message for s in cluster.statuses().values()),
        what="the advice",
    )


def test_wrong_directory_or_word_is_reported() -> None:
    refuse("down --dir typo", "there is no cluster")
    refuse("init renew", "Use --renew")


def test_node_does_not_start_empty_beside_restored_data(shared_cluster: LocalCluster) -> None:
    Path("backups").mkdir()
    with shared_cluster.client() as client:
        admin.take_backup(client, "backups/b.kvbackup")
    admin.restore_backup("backups/b.kvbackup", "outer/node-1")
    assert "kvcluster restore" in program("kvstore", "--port=0", "--data-dir=backups")
    assert "move its contents up" in program("kvstore", "--port=0", "--data-dir=outer")
    joining = program("kvstore", "--port=0", "--id=1", "--data-dir=outer/node-1", "--join=later")
    assert "Remove the settings 'join'" in joining
    refuse("up --dir outer/node-1", "data directory of one node")


def test_default_data_directory_follows_the_config_file(tmp_path: Path) -> None:
    (config := tmp_path / "node.toml").write_text("id = 1\n")
    command = [str(find_binary("kvstore")), f"--config={config}", "--check"]
    assert f"{tmp_path}/data/node-1" in subprocess.check_output(command, cwd="/", text=True)
