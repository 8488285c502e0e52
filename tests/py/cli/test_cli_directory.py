"""The command does not trust a directory that someone else may have prepared."""

import gc
import grp
import json
import os
import pwd
import shutil
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from typer.testing import CliRunner

from kvcluster import KvError, LocalCluster
from kvcluster.admin.safe_path import UnsafePathError, private_directory
from kvcluster.cli.app import app
from kvcluster.cli.background import DEFAULT_DIRECTORY, BackgroundCluster
from kvcluster.cli.background_process import start_time

# The nodes outlive their Popen objects by design.
pytestmark = pytest.mark.filterwarnings("ignore:subprocess .* is still running:ResourceWarning")

UP = "up --nodes 1 --port 0"
COMMANDS = (
    UP,
    "down",
    "status",
    "put k v",
    "repl",
    "chat",
    "member list",
    "backup ./b",
    "restore b",
)
STATE = DEFAULT_DIRECTORY / "cluster.json"


@pytest.fixture(autouse=True, scope="module")
def collect_processes() -> Iterator[None]:
    """Frees the Popen objects while this module's filter still ignores their warnings."""
    yield
    gc.collect()


@pytest.fixture(autouse=True)
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    private_directory(DEFAULT_DIRECTORY, create=True)


@pytest.fixture
def cluster() -> Iterator[BackgroundCluster]:
    cluster = BackgroundCluster(DEFAULT_DIRECTORY)
    yield cluster
    cluster.down()


@pytest.fixture
def victim(tmp_path: Path) -> Iterator[Path]:
    """A file that must not change, in a directory that must not change."""
    file = private_directory(tmp_path / "victim", create=True) / "file"
    file.touch(mode=0o600)
    file.write_text("precious")
    yield file
    assert file.read_text() == "precious"
    assert list(file.parent.iterdir()) == [file]


def run(command: str) -> str:
    return CliRunner().invoke(app, command, catch_exceptions=False).stdout


def assert_refused(reason: str, *commands: str) -> None:
    for command in commands:
        with pytest.raises(UnsafePathError, match=reason):
            run(command)


def forge_state(pid: int, **fields: object) -> None:
    node = {"id": 1, "pid": pid, "started": start_time(pid) or 0, "port": 1, **fields}
    STATE.touch(mode=0o600)
    STATE.write_text(json.dumps({"follower_mode": "proxy", "priority": [0], "nodes": [node]}))


def disown(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes a file appear to belong to another user. A real chown would need root."""
    real_stat, target = Path.stat, path.absolute()

    def stat(self: Path, *, follow_symlinks: bool = True) -> os.stat_result:
        info = real_stat(self, follow_symlinks=follow_symlinks)
        return os.stat_result((*info[:4], 54321, *info[5:])) if self == target else info

    monkeypatch.setattr(Path, "stat", stat)
    monkeypatch.setattr(Path, "lstat", lambda self: stat(self, follow_symlinks=False))


def test_down_does_not_kill_lookalike_process(cluster: BackgroundCluster) -> None:
    arguments = ["kvstore", "-c", "read _", "--data-dir", str(cluster.directory / "node-1")]
    with subprocess.Popen(arguments, executable="sh", stdin=subprocess.PIPE) as process:
        forge_state(process.pid)
        assert cluster.down() == []
        assert process.poll() is None


def test_node_of_another_cluster_is_neither_stopped_nor_used(
    cluster: BackgroundCluster, shared_cluster: LocalCluster
) -> None:
    forge_state(shared_cluster.pid(1), port=shared_cluster.port(1), log=str(shared_cluster.log(1)))
    with pytest.raises(KvError, match="no cluster is running"):
        run("put k v")
    cluster.nodes[0].log.symlink_to(shared_cluster.log(1))
    (cluster.directory / "node-1").symlink_to(shared_cluster.data_dir(1))
    assert cluster.down() == []
    assert 1 in shared_cluster.running


@pytest.mark.parametrize("pid", [0, -1, 1, 2**70])
def test_special_pid_is_not_node(cluster: BackgroundCluster, pid: int) -> None:
    forge_state(pid)
    assert not cluster.nodes[0].running


def test_reused_pid_or_process_of_another_user_is_not_node(
    cluster: BackgroundCluster,
) -> None:
    run(UP)
    [node] = cluster.nodes
    assert not replace(node, started=node.started - 1).running
    with pytest.MonkeyPatch.context() as monkeypatch:
        disown(Path(f"/proc/{node.pid}"), monkeypatch)
        assert not node.running


def test_renamed_directory_controls_its_nodes_and_copy_does_not(
    cluster: BackgroundCluster,
) -> None:
    run(UP)
    shutil.copy(STATE, private_directory(Path("copy"), create=True))
    shutil.copy(STATE.with_name("proxy.json"), "copy")
    assert BackgroundCluster("copy").down() == []
    proxy = cluster.proxy
    assert proxy is not None
    assert BackgroundCluster(DEFAULT_DIRECTORY.rename("renamed")).down() == [1]
    assert proxy.exited


@pytest.mark.parametrize("fields", [{"id": "1/../.."}, {"id": 2}, {"port": 0}, {"started": None}])
def test_invalid_state_is_rejected(fields: dict[str, object]) -> None:
    forge_state(0, **fields)
    with pytest.raises(KvError, match="is corrupt"):
        run("up")


@pytest.mark.parametrize(
    "name",
    [
        *("cluster.json", "node-1.log", "node-1", "node-1/LOCK", "node-1/wal/segment"),
        *("proxy.json", "proxy.log"),
    ],
)
@pytest.mark.parametrize(
    "plant",
    [
        pytest.param(Path.symlink_to, id="symlink"),
        pytest.param(Path.hardlink_to, id="hardlink"),
        pytest.param(lambda path, victim: path.symlink_to(victim.parent), id="directory"),
        pytest.param(lambda path, victim: path.symlink_to(f"{victim}.new"), id="dangling"),
        pytest.param(lambda path, victim: os.mkfifo(path), id="fifo"),
    ],
)
def test_up_rejects_planted_file(
    name: str, plant: Callable[[Path, Path], None], victim: Path
) -> None:
    path = DEFAULT_DIRECTORY / name
    private_directory(path.parent, create=True)
    plant(path, victim)
    assert_refused(name, UP)


def test_no_lock_or_temporary_file_has_predictable_name(
    cluster: BackgroundCluster, victim: Path
) -> None:
    for name in (".lock", "cluster.json.new"):
        (DEFAULT_DIRECTORY / name).symlink_to(victim)
    run(UP)
    assert cluster.down() == [1]


@pytest.mark.parametrize("name", ["data", "data/cluster"])
def test_link_in_relative_path_is_rejected(name: str, victim: Path) -> None:
    shutil.rmtree(name)
    Path(name).symlink_to(victim.parent)
    assert_refused("symbolic link", UP, "status", "restore b")


def test_absolute_path_may_contain_own_links(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    link = tmp_path / "link"
    link.symlink_to("data/../data")
    assert private_directory(link / "cluster") == DEFAULT_DIRECTORY.resolve()
    disown(link, monkeypatch)
    assert_refused("another user", f"down --dir {link}/cluster")


@pytest.mark.parametrize("name", [".", "data", "data/cluster"])
def test_directory_of_another_user_is_rejected(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    disown(Path(name), monkeypatch)
    assert_refused("another user", *COMMANDS)


@pytest.mark.parametrize(("name", "mode"), [("data", 0o777), ("data/cluster", 0o1777)])
def test_world_writable_directory_is_rejected(name: str, mode: int) -> None:
    Path(name).chmod(mode)
    assert_refused("other users can write", *COMMANDS)


def test_sticky_parent_is_accepted() -> None:
    Path("data").chmod(0o1777)
    assert run("down") == "no node was running\n"


def test_group_write_access_needs_group_without_other_members(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    group = SimpleNamespace(gr_name="ada", gr_mem=[])
    monkeypatch.setattr(grp, "getgrgid", lambda gid: group)
    monkeypatch.setattr(pwd, "getpwuid", lambda uid: SimpleNamespace(pw_name="ada"))
    Path("data").chmod(0o770)
    assert run("down") == "no node was running\n"
    group.gr_mem.append("eve")
    assert_refused("other users can write", "down")


@pytest.mark.parametrize("name", ["cluster.json", "node-1.log", "node-1"])
def test_file_that_others_can_change_is_rejected(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = DEFAULT_DIRECTORY / name
    file.touch()
    file.chmod(0o666)
    assert_refused("other users can write", UP)
    disown(file, monkeypatch)
    assert_refused("another user", UP)


def test_files_are_private_under_any_umask(cluster: BackgroundCluster) -> None:
    shutil.rmtree("data")
    umask = os.umask(0)
    try:
        run(UP)
    finally:
        os.umask(umask)
    cluster.down()
    assert [path for path in Path().rglob("*") if path.stat().st_mode & 0o077] == []


def test_offline_commands_do_not_write_through_links(
    cluster: BackgroundCluster, victim: Path
) -> None:
    run(UP)
    cluster.down()
    data = cluster.nodes[0].data_dir
    Path("backup").symlink_to(victim)
    run(f"backup ./backup --force --data-dir {data}")
    Path(f"{data}-recovered").symlink_to(victim.parent)
    assert_refused("node-1-recovered", f"recover {data} --yes")
    (data / "LOCK").unlink()
    (data / "LOCK").symlink_to(victim)
    assert_refused("LOCK", f"recover {data}", f"backup ./b --data-dir {data}")
