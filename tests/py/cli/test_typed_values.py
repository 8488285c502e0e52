"""A typed value or an edited file means what it says, or is refused with the cause."""

import io
import subprocess
import sys
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
import typer
from typer.testing import CliRunner

from kvcluster import LocalCluster, admin
from kvcluster.admin.config_directory import ConfigDirectory
from kvcluster.cli import show
from kvcluster.cli.app import app
from kvcluster.cli.backup_options import _time, read_keys
from kvcluster.cli.connection import typed_address
from kvcluster.cli.redis_server.container import node_id
from kvcluster.cli.redis_server.settings import interpret
from kvcluster.cli.redis_server.syntax import parse_file
from kvcluster.cli.shell.words import split
from kvcluster.testing.waiting import wait_until
from tests.harness.processes import killed_on_exit

KVCLUSTER = [sys.executable, "-m", "kvcluster"]


@pytest.fixture
def berlin() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.parametrize(
    "text",
    [
        "2026-12-01 14:03",
        "2026-12-01T13:03:00.000Z",
        "2026-12-01 13:03:00 UTC",
        "2026-12-01 15:03:00 +0200",
        "2026-12-01T08:03-05:00",
        "20261201T130300Z",
    ],
)
def test_time_is_understood(berlin: None, text: str) -> None:
    assert _time(text) == datetime(2026, 12, 1, 13, 3, tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("2026-12-01 14.03", "ISO 8601"),
        ("2026-12-01 14:03.5", "ISO 8601"),
        ("2026-12-01+01:00", "ISO 8601"),
        ("2026-12-01-14-03", "ISO 8601"),
        ("2026-12-01 14:03:00:59", "ISO 8601"),
        ("2026-12-01 14-03-00", "ISO 8601"),
        ("2026-12-01 14-03", "ISO 8601"),
        ("2026-12-01T14:03+01:75", "ISO 8601"),
        ("01/12/2026 14:03", "ISO 8601"),
        ("2026-10-25 02:30", "Add an offset"),
        ("2026-03-29 02:30", "Add an offset"),
    ],
)
def test_unclear_time_is_refused(berlin: None, text: str, cause: str) -> None:
    with pytest.raises(typer.BadParameter, match=cause):
        _time(text)


@pytest.mark.parametrize(
    ("text", "host"),
    [
        ("[fd00::1]:9001", "fd00::1"),
        ("fd00::1", "fd00::1"),
        ("[fe80::1%eth0]", "fe80::1%eth0"),
        ("[10.0.0.1]:9001", "10.0.0.1"),
        ("app_redis_1.example.", "app_redis_1.example."),
        ("123456789012", "123456789012"),
    ],
)
def test_address_is_understood(text: str, host: str) -> None:
    assert typed_address(text) == (host, 9001)


@pytest.mark.parametrize(
    "text",
    ["9001", "10.0.0.010", "10.0.1", "a b", "a\n", "a:1;b:2", "a:1:2", "[::1", "1@a:1", '"a"'],
)
def test_malformed_address_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="invalid host"):
        typed_address(text)


@pytest.mark.parametrize("text", ["0", "1_0", "-1", "one", "1\r"])
def test_invalid_node_id_names_its_variable(monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    monkeypatch.setenv("KVSTORE_ID", text)
    with pytest.raises(ValueError, match="KVSTORE_ID must be a positive integer"):
        node_id()


def test_nan_is_outside_every_range() -> None:
    assert "got nan" in CliRunner().invoke(app, ["chaos", "--minutes", "nan"]).output


@pytest.mark.parametrize("text", ["[fd00::1]:9001", "[/]", "[red]a:id:b"])
def test_tables_and_errors_keep_text(text: str) -> None:
    console = show.SafeConsole(file=(output := io.StringIO()), width=200)
    console.print(show.node_table([(text, text, text)], title=text), text)
    assert output.getvalue().count(text) == 5
    assert text in CliRunner().invoke(app, ["get", "k", "--timeout", text]).output


@pytest.mark.parametrize("newline", ["\r\n", "\r"])
def test_redis_conf_and_keys_from_other_editors(tmp_path: Path, newline: str) -> None:
    content = f"# A comment{newline}requirepass x{newline}".encode("utf-8-sig")
    assert interpret(parse_file(content, "redis.conf")).values == {"requirepass": "x"}
    (tmp_path / "keys").write_bytes(content)
    assert read_keys(tmp_path / "keys") == ["requirepass x"]


def test_utf_16_is_refused_with_the_cause(tmp_path: Path) -> None:
    (tmp_path / "keys").write_bytes(content := "# A comment".encode("utf-16"))
    with pytest.raises(ValueError, match=r"redis\.conf has NUL bytes, as UTF-16"):
        list(parse_file(content, "redis.conf"))
    with pytest.raises(ValueError, match="keys has NUL bytes, as UTF-16"):
        read_keys(tmp_path / "keys")


def test_init_adds_to_a_config_from_notepad(tmp_path: Path) -> None:
    directory = ConfigDirectory(path=tmp_path / "config", days=1)
    (node,) = directory.create(["kv1"], client_certs=False)
    node.config.write_text(node.config.read_text(), "utf-8-sig", newline="\r\n")
    assert [added.id for added in directory.add(["kv2"])] == [2]


def test_shell_runs_a_script_from_notepad(shared_cluster: LocalCluster) -> None:
    script = "# A comment\r\nECHO a\r\n".encode("utf-8-sig")
    command = [*KVCLUSTER, "repl", "--nodes", shared_cluster.address(1)]
    assert subprocess.check_output(command, input=script) == b'"a"\n'


def test_no_break_space_does_not_split_a_key() -> None:
    assert split("DEL a\u00a0b") == [b"DEL", "a\u00a0b".encode()]


def test_invalid_schedule_ends_the_backup_at_once(tmp_path: Path) -> None:
    result = CliRunner().invoke(app, ["backup", f"{tmp_path}/", "--every", "daily"])
    assert (result.exit_code, "expected a duration" in result.output) == (2, True)


def test_scheduled_backup_outlasts_a_failure(shared_cluster: LocalCluster, tmp_path: Path) -> None:
    target, log = tmp_path / "backups", tmp_path / "log"
    command = [
        *KVCLUSTER,
        "backup",
        f"{target}/",
        "--every=1s",
        f"--nodes={shared_cluster.address(1)}",
    ]
    with log.open("w") as errors, killed_on_exit(subprocess.Popen(command, stderr=errors)) as job:
        wait_until(lambda: "as of entry" in log.read_text(), "a backup", process=job)
        target.rename(tmp_path / "moved")
        wait_until(lambda: "repeats in 1s" in log.read_text(), "a failure", process=job)
        target.mkdir(exist_ok=True)
        wait_until(lambda: list(target.glob("*.kvbackup")), "another backup", process=job)
    assert admin.verify_backup(target).index > 0
