"""End-to-end tests of the `kvcluster` command."""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path
from urllib.request import urlopen

import pytest

from kvcluster import Client, LocalCluster
from kvcluster.cli.background import BackgroundCluster
from kvcluster.learn.demo.failover import FailoverDemo
from tests.harness.commands import capture
from tests.py.support.clusters import StartCluster
from tests.py.support.processes import kvcluster
from tests.py.support.pty_terminal import Terminal


class Shell:
    """Runs `kvcluster` in a given working directory."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def run(self, *args: str, stdin: str = "") -> "subprocess.CompletedProcess[str]":
        return kvcluster(*args, stdin=stdin, cwd=self.folder)

    def up(self, *args: str) -> None:
        """Starts a cluster and asserts that the command succeeds."""
        result = self.run("up", *args)
        assert result.returncode == 0, result.stderr


@pytest.fixture
def shell(tmp_path: Path) -> Iterator[Shell]:
    shell = Shell(tmp_path)
    yield shell
    shell.run("down")


def test_cluster_lifecycle(shell: Shell) -> None:
    up = shell.run("up", "--port", "0")
    assert up.returncode == 0, up.stderr
    assert shell.run("put", "greeting", "hello").stdout == "OK\n"
    assert shell.run("get", "greeting").stdout == "hello\n"
    assert shell.run("repl", stdin="GET greeting\n").stdout == '"hello"\n'
    status = shell.run("status", "--wait", "1m")
    assert status.returncode == 0
    assert status.stdout.count("follower") == 2
    assert shell.run("del", "greeting").stdout == "1\n"
    assert shell.run("get", "greeting").returncode == 1
    down = shell.run("down")
    assert down.stdout == "stopped nodes 1, 2 and 3\n"
    assert shell.run("down").stdout == "no node was running\n"
    assert shell.run("status").returncode == 1


def test_up_prints_the_status_pages_also_after_a_restart(shell: Shell) -> None:
    for _ in range(2):
        pages = re.findall(r"http://\S+", shell.run("up", "--port", "0").stdout)
        assert len(pages) == 3
        for node, page in enumerate(pages, 1):
            with urlopen(page + "status", timeout=30) as response:
                assert json.load(response)["id"] == node
        shell.run("down")


def test_status_table_fits_80_columns(shell: Shell) -> None:
    shell.up("--port", "0")
    directory = str(shell.folder / "data/cluster")
    command = [sys.executable, "-m", "kvcluster", "status", "--wait", "1m", "--dir", directory]
    with Terminal(command, columns=80) as terminal:
        assert terminal.wait_for_exit() == 0
    rows = [line for line in terminal.lines if "127.0.0.1:" in line and "Waiting" not in line]
    for row, node in zip(rows, BackgroundCluster(shell.folder / "data/cluster").nodes, strict=True):
        assert row.startswith("│")
        assert row.endswith("│")
        assert node.address in row.split()
        assert {"leader", "follower"} & set(row.split())


def test_up_restarts_stopped_nodes_with_their_data(shell: Shell) -> None:
    shell.up("--port", "0", "--nodes", "1")
    shell.run("put", "k", "v")
    assert shell.run("down").stdout == "stopped node 1\n"
    again = shell.run("up")
    assert again.returncode == 0, "up must reuse the saved cluster size"
    assert "nothing to start" not in again.stdout
    assert shell.run("get", "k").stdout == "v\n"
    assert "nothing to start: every node was running" in shell.run("up", "--nodes", "1").stdout


def test_failed_first_start_cleans_up(shell: Shell, tmp_path: Path) -> None:
    shell.up("--port", "0", "--nodes", "2")
    shell.run("put", "k", "v")
    shell.run("down")
    folder = tmp_path / "data/cluster"
    (folder / "cluster.json").unlink()
    (folder / "node-1.log").unlink()
    (folder / "node-2.log").unlink()
    before = sorted(folder.iterdir())
    failed = shell.run("up", "--port", "0")
    assert failed.returncode == 1, failed.stdout
    assert re.search("node [12] did not start: ", failed.stderr)  # Either can fail first.
    assert "belongs to a cluster with different members" in failed.stderr
    assert "No node is running. Use another --dir, or the --nodes" in failed.stderr
    assert "{" not in failed.stderr and "--data-dir" not in failed.stderr
    assert sorted(folder.iterdir()) == before
    assert shell.run("down").stdout == "no node was running\n"
    shell.up("--port", "0", "--nodes", "2")
    assert shell.run("get", "k").stdout == "v\n"


def test_failed_restart_leaves_other_nodes_running(shell: Shell, tmp_path: Path) -> None:
    shell.up("--port", "0")
    shell.run("put", "k", "v")
    shell.run("down")
    data = tmp_path / "data/cluster/node-3"
    shutil.rmtree(data)
    data.write_text("not a directory")
    failed = shell.run("up")
    assert failed.returncode == 1, failed.stdout
    assert "node 3 did not start: " in failed.stderr
    assert "Still running: nodes 1 and 2. Stop the cluster with kvcluster down" in failed.stderr
    assert shell.run("get", "k").stdout == "v\n"


# Makes the first start fail after the cluster has acknowledged a write.
LATE_FAILURE_SCRIPT = """
from kvcluster.cli.background import BackgroundCluster
from kvcluster.errors import NodeFailed

wait = BackgroundCluster._wait_for_leader

def write_and_fail(cluster, *args):
    wait(cluster, *args)
    with cluster.client() as client:
        client.put("key", "acknowledged")
    raise NodeFailed("node 3 did not start: its disk failed")

BackgroundCluster._wait_for_leader = write_and_fail
try:
    BackgroundCluster("data/cluster").up(first_port=0)
except NodeFailed as error:
    print(error)
"""


def test_late_start_failure_keeps_acknowledged_writes(
    shell: Shell,
) -> None:
    failed = capture(sys.executable, "-c", LATE_FAILURE_SCRIPT, cwd=shell.folder)
    assert failed.stdout.endswith("No node is running. The data was kept\n"), failed
    shell.up()
    assert shell.run("get", "key").stdout == "acknowledged\n"


# Tries to bind each port just before its node starts.
PORT_RACE_SCRIPT = """
import socket
from kvcluster.cli.background import BackgroundCluster

launch = BackgroundCluster._launch

def compete_and_launch(cluster, node, nodes, settings):
    with socket.socket() as other:
        try:
            other.bind(("127.0.0.1", node.port))
            print("free")
        except OSError:
            print("held")
    return launch(cluster, node, nodes, settings)

BackgroundCluster._launch = compete_and_launch
BackgroundCluster("data/cluster").up(first_port=0)
"""


def test_ephemeral_ports_are_reserved_until_launch(shell: Shell) -> None:
    command = [sys.executable, "-c", PORT_RACE_SCRIPT]
    result = subprocess.run(command, capture_output=True, text=True, cwd=shell.folder)
    assert (result.returncode, result.stdout.split()) == (0, ["held"] * 3), result.stderr


def test_leader_timeout_lists_running_nodes(shell: Shell) -> None:
    script = (
        "from kvcluster.cli.background import BackgroundCluster\n"
        "BackgroundCluster('data/cluster').up(first_port=0, timeout=0)"
    )
    command = [sys.executable, "-c", script]
    result = subprocess.run(command, capture_output=True, text=True, cwd=shell.folder)
    assert "Timeout: no leader within 0 s" in result.stderr
    assert "Still running: nodes 1, 2 and 3. Stop the cluster with kvcluster down" in result.stderr
    assert shell.run("down").stdout == "stopped nodes 1, 2 and 3\n"


def test_cluster_enabled_persists_until_it_is_turned_off(shell: Shell) -> None:
    for options, expected in (["--cluster-enabled"], 1), ([], 1), (["--no-cluster-enabled"], 0):
        shell.up("--port", "0", "--nodes", "1", *options)
        (node,) = BackgroundCluster(shell.folder / "data/cluster").nodes
        with Client([node.address]) as client:
            assert client.info("cluster")["cluster_enabled"] == expected
        shell.run("down")


def test_settings_persist_across_restarts(shell: Shell) -> None:
    shell.up("--port", "0", "--nodes", "1", "--follower-mode", "reject")
    shell.run("down")
    shell.up()
    (node,) = BackgroundCluster(shell.folder / "data/cluster").nodes
    with Client([node.address]) as client:
        assert client.status().fields["follower_mode"] == b"reject"


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (("--follower-mode", "reject"), "kvcluster up --follower-mode reject"),
        (("--priority", "7"), "kvcluster up --priority 7"),
        (("--port", "1"), "size and ports are fixed"),
        (("--nodes", "3"), "size and ports are fixed"),
    ],
)
def test_up_rejects_option_change_while_running(
    shell: Shell, options: tuple[str, ...], message: str
) -> None:
    shell.up("--port", "0", "--nodes", "1")
    refused = shell.run("up", *options)
    assert refused.returncode == 2, refused.stdout
    assert refused.stdout == ""
    assert message in refused.stderr


def test_suggested_command_applies_option_change(shell: Shell) -> None:
    shell.up("--port", "0", "--nodes", "1")
    message = shell.run("up", "--follower-mode", "reject", "--priority", "7").stderr
    suggested_args = message.rpartition("kvcluster up ")[2].split()
    assert shell.run("down").returncode == 0
    shell.up(*suggested_args)
    (node,) = BackgroundCluster(shell.folder / "data/cluster").nodes
    with Client([node.address]) as client:
        fields = client.status().fields
    assert (fields["follower_mode"], fields["priority"]) == (b"reject", 7)
    assert "nothing to start" in shell.run("up", *suggested_args).stdout, (
        "the options are unchanged"
    )


def leader_of(shell: Shell) -> int:
    cluster = BackgroundCluster(shell.folder / "data/cluster")
    statuses = [cluster.status(node) for node in cluster.nodes]
    ready = [status for status in statuses if status is not None and status.is_leader]
    return max(ready, key=lambda status: status.term).id  # A deposed leader may still be ready.


def test_primary_option_selects_leader(shell: Shell) -> None:
    shell.up("--port", "0", "--primary", "3")
    assert leader_of(shell) == 3
    again = shell.run("up", "--primary", "2").stdout
    assert "nothing to start: every node was running\nnode 2 is the leader\n" in again
    assert leader_of(shell) == 2
    assert "the nodes are 1 to 3" in shell.run("up", "--primary", "4").stderr


def test_priorities_persist_and_constrain_primary(shell: Shell) -> None:
    shell.up("--port", "0", "--priority", "1,3,1")
    shell.run("down")
    shell.up()
    cluster = BackgroundCluster(shell.folder / "data/cluster")
    priorities = [status.fields["priority"] for n in cluster.nodes if (status := cluster.status(n))]
    assert priorities == [1, 3, 1]
    refused = shell.run("up", "--primary", "1")
    assert refused.returncode == 2
    assert "node 2 has a higher priority" in refused.stderr
    shell.up("--primary", "2")


def test_invalid_follower_mode_is_not_saved(shell: Shell) -> None:
    wrong = shell.run("up", "--port", "0", "--nodes", "1", "--follower-mode", "bogus")
    assert wrong.returncode == 2
    assert "invalid follower mode 'bogus'. Use proxy or reject" in wrong.stderr
    shell.up("--port", "0", "--nodes", "1")
    assert shell.run("put", "k", "v").returncode == 0


def test_up_with_another_size_is_rejected(shell: Shell) -> None:
    shell.up("--port", "0", "--nodes", "1")
    again = shell.run("up", "--nodes", "3")
    assert again.returncode == 2
    assert not again.stdout
    assert "cluster of 1," in again.stderr
    assert "another --dir and --port" in again.stderr


def test_up_rejects_port_in_use(shell: Shell, shared_cluster: LocalCluster) -> None:
    port = shared_cluster.port(shared_cluster.wait_for_leader())
    up = shell.run("up", "--nodes", "1", "--port", str(port))
    assert up.returncode == 1, up.stdout
    assert f"port {port} cannot be used" in up.stderr


def test_arguments_are_binary_safe(shell: Shell, shared_cluster: LocalCluster) -> None:
    key, value = (os.fsdecode(word) for word in (b"\xff/key", b"\xfe value"))
    nodes = ",".join(shared_cluster.nodes)
    assert shell.run("put", key, value, "--nodes", nodes).returncode == 0
    with shared_cluster.client() as client:
        assert client.get(b"\xff/key") == b"\xfe value"


def test_port_option(shell: Shell, shared_cluster: LocalCluster) -> None:
    port = str(shared_cluster.port(1))
    assert shell.run("put", "--port", port, "by-port", "v").returncode == 0
    assert shell.run("get", "--port", port, "by-port").stdout == "v\n"
    both = shell.run("del", "--port", port, "--nodes", shared_cluster.address(2), "by-port")
    assert both.returncode == 2
    assert "are mutually exclusive" in both.stderr
    assert shell.run("del", "--port", port, "by-port").stdout == "1\n"


def test_password_file_option(shell: Shell, start_cluster: StartCluster, tmp_path: Path) -> None:
    password = tmp_path / "password"
    password.write_text("open sesame\n")
    password.chmod(0o600)
    cluster = start_cluster(nodes=1, faults=False, options={"requirepass-file": str(password)})
    args = ("put", "k", "v", "--nodes", cluster.address(1))
    refused = shell.run(*args)
    assert refused.returncode == 2
    assert refused.stderr == (
        "kvcluster: the cluster requires a password. Use --password-file, and --user if needed\n"
    )
    other = tmp_path / "other"
    other.write_text("open barley\n")
    wrong = shell.run(*args, "--password-file", str(other))
    assert wrong.returncode == 2
    assert "wrong user or password" in wrong.stderr
    assert shell.run(*args, "--password-file", str(password)).stdout == "OK\n"


def test_version_option(shell: Shell) -> None:
    assert shell.run("--version").stdout == f"kvcluster {version('kvcluster')}\n"


def test_down_without_cluster_creates_no_directory(shell: Shell, tmp_path: Path) -> None:
    assert shell.run("down").stdout == "no node was running\n"
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("args", "code", "message"),
    [
        (("get", "k"), 3, "kvcluster up"),
        (("put", "k", "v"), 3, "kvcluster up"),
        (("status",), 1, "kvcluster up"),
        (("get", "k", "--nodes", "nowhere:x"), 2, "nowhere"),
        (("get", "k", "--nodes", "127.0.0.1:1", "--timeout", "0.2"), 3, "refused"),
        (("frobnicate",), 2, "frobnicate"),
        (("check", "missing.jsonl"), 2, "missing.jsonl"),
        (("gate", "week13"), 2, "week13"),
        (("up", "--nodes", "0"), 2, "--nodes"),
        (("up", "--priority", "1,high,1"), 2, "a number for each node"),
        (("up", "--priority", "1,2"), 2, "2 numbers for 3 nodes"),
        (("get", "k", "--dir", "d", "--port", "1"), 2, "--dir and --port are mutually exclusive"),
        (
            ("get", "k", "--dir", "d", "--nodes", "a:1"),
            2,
            "--dir and --nodes are mutually exclusive",
        ),
        (("get", "k", "--cacert", "f"), 2, "needs --nodes or --port"),
        (
            ("get", "k", "--port", "1", "--password-file", "f"),
            2,
            "--password-file f cannot be read",
        ),
        (("put", "k", "v", "--port", "1", "--password-file", "f"), 2, "f cannot be read: No such"),
        (("chat", "--port", "1", "--password-file", "f"), 2, "f cannot be read: No such file"),
        (("repl", "--cluster", "1", "--dir", "d"), 2, "--cluster and --dir are mutually exclusive"),
        (("repl", "--cluster", "1", "--password-file", "f"), 2, "has no password"),
        (("repl", "--history", "h"), 2, "typed at a terminal"),
        (("demo", "basic", "--plan", "--evidence", "e"), 2, "--plan only prints"),
        (("demo", "all", "--plan", "--evidence", "e"), 2, "--plan only prints"),
    ],
)
def test_error_messages_and_exit_codes(
    args: tuple[str, ...], code: int, message: str, shell: Shell
) -> None:
    result = shell.run(*args)
    assert result.returncode == code, (result.returncode, result.stderr)
    assert message in result.stderr
    assert "Traceback" not in result.stderr


def test_corrupt_history_is_input_error(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "history.jsonl").write_text("{}\n")
    result = shell.run("check", "history.jsonl")
    assert result.returncode == 2
    assert "history.jsonl:1: not an operation" in result.stderr


@pytest.mark.parametrize("content", ["{", "[]", "{}"])
def test_corrupt_state_file_is_reported(shell: Shell, tmp_path: Path, content: str) -> None:
    (tmp_path / "data/cluster").mkdir(parents=True)
    (tmp_path / "data/cluster/cluster.json").write_text(content)
    result = shell.run("status")
    assert result.returncode == 1
    assert "cluster.json is corrupt" in result.stderr


@pytest.mark.usefixtures("data_in_memory")
def test_failover_demo_passes_and_saves_evidence(shell: Shell, tmp_path: Path) -> None:
    result = shell.run("demo", "failover", "--evidence", "kept")
    assert result.returncode == 0, result.stdout + result.stderr
    assert result.stdout.splitlines()[-1].startswith("PASS")
    steps = json.loads((tmp_path / "kept/steps.json").read_text())
    assert [step["passed"] for step in steps] == [True] * len(FailoverDemo.plan())
    report = (tmp_path / "kept/report.md").read_text()
    elected, written = (
        float(re.search(rf"\| {metric} \| ([\d.]+) ms", report)[1])  # type: ignore[index]
        for metric in ("election time, from the kill", "first write after the kill")
    )
    assert elected < written
    assert " killed with SIGKILL\n" in (tmp_path / "kept/timeline.txt").read_text()
    for name in ("node-1.log", "node-2.log", "node-3.log", "timeline.txt", "run.json"):
        assert (tmp_path / "kept" / name).stat().st_size > 0


@pytest.mark.usefixtures("data_in_memory")
def test_demo_wraps_at_word_boundaries(shell: Shell, tmp_path: Path) -> None:
    command = [sys.executable, "-m", "kvcluster", "demo", "failover"]
    with Terminal([*command, "--evidence", str(tmp_path)], columns=80) as terminal:
        assert terminal.wait_for_exit() == 0
        shown = " ".join(terminal.lines).split()
    transcript = (tmp_path / "transcript.txt").read_text()
    hashes = {word for word in transcript.split() if len(word) == 64}
    assert hashes
    for word in set(transcript.split()):
        assert (f"{word[:16]}..." if word in hashes else word) in shown


@pytest.mark.usefixtures("data_in_memory")
def test_interactive_demo_suggestions_work(shell: Shell) -> None:
    intro = shell.run("demo", "interactive").stderr
    lines = [line.strip().partition("   ")[0] for line in intro.splitlines() if line[:2] == "  "]
    assert len(lines) > 5
    result = shell.run("demo", "interactive", stdin="\n".join(lines))
    assert result.returncode == 0, result.stdout
    assert result.stdout.count('"hello"') == 2
    assert "killed with SIGKILL" in result.stdout
    assert "equal at index" in result.stdout


def test_gate_requires_source_tree(shell: Shell) -> None:
    result = shell.run("gate", "week11")
    assert result.returncode == 1
    assert f"{shell.folder} is not in the project's source tree" in result.stderr
    assert not (shell.folder / "evidence").exists()


@pytest.mark.usefixtures("data_in_memory")
def test_gate_reports_skipped_tag(repository: Path, tmp_path: Path) -> None:
    result = Shell(repository).run("gate", "week12", "--no-tag", "--evidence", str(tmp_path))
    assert result.returncode == 0, result.stdout + result.stderr
    assert result.stdout.splitlines()[-2] == "no tag v0.12-cluster-demo: --no-tag was given"
