"""LocalCluster: cleanup after any kind of exit, argument checks and node control."""

import os
import select
import signal
import subprocess
import sys
import warnings
from importlib import import_module
from pathlib import Path

import pytest

from kvcluster import Client, LocalCluster, NodeFailed, Unavailable
from kvcluster.testing import FaultNotFired
from kvcluster.testing.guard import _PIDFD_OPEN, Guard, _system_call
from kvcluster.testing.waiting import wait_until
from tests.py.support.clusters import StartCluster
from tests.py.support.timing import wait_for_log

OWNER_SCRIPT = """
import os, signal, sys
from kvcluster import LocalCluster
cluster = LocalCluster(nodes=3).start()
print(cluster.directory, cluster._links.pid, *map(cluster.pid, cluster.ids), flush=True)
{epilogue}
"""

CRASH_DURING_STOP = """
cluster._nodes.processes[1].terminate = lambda timeout: os.kill(os.getpid(), signal.SIGKILL)
cluster.stop(1)
"""

CLOSE_WITH_LIVE_CHILD = """
read_fd, write_fd = os.pipe()
if os.fork() == 0:
    os.close(write_fd)
    os.read(read_fd, 1)
    os._exit(0)
cluster.close()
"""


def spawn_owner(epilogue: str) -> "subprocess.Popen[str]":
    """Spawns a process that starts a cluster and then executes `epilogue`."""
    return subprocess.Popen(
        [sys.executable, "-c", OWNER_SCRIPT.format(epilogue=epilogue)],
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )


def wait_for_exit(pids: list[int]) -> None:
    for pid in pids:
        try:
            handle = _system_call(_PIDFD_OPEN, pid, 0)
        except ProcessLookupError:
            continue
        assert select.select([handle], [], [], 20)[0], f"process {pid} is still running"
        os.close(handle)


@pytest.mark.parametrize(
    "epilogue",
    [
        "cluster.close()",
        pytest.param("sys.exit(3)", marks=pytest.mark.full),
        "raise RuntimeError",
        pytest.param("os._exit(1)", marks=pytest.mark.full),
        "os.kill(os.getpid(), signal.SIGKILL)",
        CRASH_DURING_STOP,
        CLOSE_WITH_LIVE_CHILD,
        "cluster._local._guard._process.kill(); cluster.close()",
    ],
)
@pytest.mark.usefixtures("data_in_memory")
def test_owner_exit_removes_processes_and_files(epilogue: str) -> None:
    owner = spawn_owner(epilogue)
    with owner:
        assert owner.stdout is not None
        directory, *pids = owner.stdout.readline().split()
    wait_for_exit([int(pid) for pid in pids])
    wait_until(lambda: not Path(directory).exists(), what="removal of the directory")


def test_nodes_survive_interrupt_and_end_with_their_owner() -> None:
    """Jupyter's stop button sends SIGINT to the process group of the kernel."""
    epilogue = """
signal.signal(signal.SIGINT, lambda *_: None)
os.killpg(0, signal.SIGINT)
with cluster.client(timeout=60) as client:
    client.set("k", "v")
print(*cluster.assert_hashes_equal().nodes, flush=True)
os.killpg(0, signal.SIGKILL)
"""
    with spawn_owner(epilogue) as owner:
        assert owner.stdout is not None
        directory, *pids = owner.stdout.readline().split()
        assert owner.stdout.readline() == "1 2 3\n"
    wait_for_exit([int(pid) for pid in pids])
    wait_until(lambda: not Path(directory).exists(), what="removal of the directory")


def test_guard_kills_unregistered_node(tmp_path: Path) -> None:
    directory = tmp_path / "cluster"
    directory.mkdir()
    guard = Guard()
    guard.remove(directory)
    idle_command = (sys.executable, "-c", "import signal; signal.pause()")
    with subprocess.Popen([*idle_command, "--data-dir", directory / "node-1"]) as node:
        guard.close()
        assert node.wait(20) == -signal.SIGKILL
    assert not directory.exists()


def test_user_supplied_directory_is_kept(start_cluster: StartCluster, tmp_path: Path) -> None:
    with LocalCluster(nodes=1, directory=tmp_path / "mine") as cluster, cluster.client() as client:
        client.put("k", "v")
    reopened = start_cluster(nodes=1, directory=tmp_path / "mine")
    with reopened.client() as client:
        assert client.get("k") == b"v"


def test_logs_can_be_kept(tmp_path: Path) -> None:
    with LocalCluster(nodes=1, keep_logs=tmp_path / "logs") as cluster:
        wait_for_log(cluster, 1, "became_leader")
    assert (tmp_path / "logs/node-1.log").read_text().count("became_leader") == 1


def test_directory_is_removed_if_saving_logs_fails(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    cluster = LocalCluster(nodes=1, keep_logs=tmp_path / "file" / "logs").start()
    with pytest.raises(OSError, match="file"):
        cluster.close()
    assert not cluster.directory.exists()


def test_startup_failure_includes_log() -> None:
    with pytest.raises(NodeFailed, match="frobnicate"):
        LocalCluster(nodes=1, options={"frobnicate": "1"}).start()


def test_missing_binary_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KVCLUSTER_BIN_DIR", str(tmp_path))
    with pytest.raises(NodeFailed, match="KVCLUSTER_BIN_DIR"):
        LocalCluster()


def test_invalid_arguments_are_reported(start_cluster: StartCluster) -> None:
    with pytest.raises(ValueError, match="was not started"):
        LocalCluster().client()
    cluster = start_cluster(nodes=2)
    with pytest.raises(ValueError, match="there is no node 3: the IDs are 1 and 2"):
        cluster.kill(3)
    for sides in ([[1], [2, 3]], [[1, 2], [2]], [[1, 2]]):
        with pytest.raises(ValueError, match="invalid partition"):
            cluster.partition(*sides)
    assert not any(event.node == 0 for event in cluster.timeline())


def test_nodes_outside_a_partition_stay_together(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=5)
    leader, [companion, *others] = cluster.wait_for_leader(), cluster.followers()
    cluster.partition([leader, companion])
    assert cluster.wait_for_leader() in others
    cluster.partition()
    cluster.wait_for(lambda: cluster.leader() is None, what="the loss of the majority")


def test_followers_are_the_other_running_nodes(cluster: LocalCluster) -> None:
    cluster.kill(killed := cluster.wait_for_leader())
    assert sorted([killed, *cluster.followers(), cluster.wait_for_leader()]) == cluster.ids


def test_boolean_options_can_be_switched(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, options={"lease-reads": False, "cluster-enabled": True})

    def settings() -> dict[str, str]:
        cluster.wait_for_leader()
        with cluster.node_client(1) as client:
            return dict(client.config_get("lease-reads", "cluster-enabled"))

    assert settings() == {"lease-reads": "no", "cluster-enabled": "yes"}
    cluster.restart(1, options={"lease-reads": True, "cluster-enabled": False})
    assert settings() == {"lease-reads": "yes", "cluster-enabled": "no"}


def test_free_disk_recovers_a_node_that_ran_out_of_space(
    cluster: LocalCluster, client: Client
) -> None:
    full = cluster.followers()[0]
    cluster.fill_disk(full)
    cluster.wait_for(
        lambda: client.set("k", bytes(1 << 20)) and cluster.disk_counters(full).injected,
        what="a failed write",
    )
    cluster.free_disk(full)
    assert cluster.assert_hashes_equal().nodes == cluster.ids


def test_recover_reverts_every_fault(cluster: LocalCluster, client: Client) -> None:
    leader, [first, second] = cluster.wait_for_leader(), cluster.followers()
    cluster.break_disk(leader)
    cluster.kill(first)
    cluster.pause(second)
    cluster.partition()
    with warnings.catch_warnings(action="ignore", category=FaultNotFired):  # If no sync followed.
        cluster.recover()
    client.set("k", "v")
    assert cluster.assert_hashes_equal().nodes == cluster.ids


@pytest.mark.parametrize("package", ["", ".admin", ".cli", ".native", ".testing"])
def test_dir_lists_every_exported_name(package: str) -> None:
    module = import_module(f"kvcluster{package}")
    assert set(module.__all__) <= set(dir(module))


def test_single_node_cluster(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    assert cluster.leader() == 1
    with cluster.client() as client:
        client.put("k", "v")
    assert cluster.assert_hashes_equal().keys == 1


def test_timeline_includes_faults_and_log_events(cluster: LocalCluster) -> None:
    killed = cluster.wait_for_leader()
    cluster.kill(killed)
    leader = cluster.wait_for_leader()

    def events_since_kill() -> list[tuple[int, str]]:
        events = [(event.node, event.name) for event in cluster.timeline()]
        return events[events.index((0, "killed")) :]

    cluster.wait_for(
        lambda: (leader, "became_leader") in events_since_kill(), what="the became_leader event"
    )


def test_pause_waits_until_node_is_stopped(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    for _ in range(5):
        cluster.pause(1)
        state = Path(f"/proc/{cluster.pid(1)}/stat").read_text().rpartition(")")[2].split()[0]
        assert state == "T"
        cluster.resume(1)
    cluster.pause(1)
    cluster.kill(1)
    cluster.pause(1)


def test_paused_node_is_unresponsive_until_resumed(cluster: LocalCluster) -> None:
    follower = cluster.followers()[0]
    cluster.pause(follower)
    assert follower not in cluster.statuses()
    cluster.resume(follower)
    cluster.wait_for_convergence()
    assert follower in cluster.statuses()


def test_highest_priority_node_becomes_leader(start_cluster: StartCluster) -> None:
    cluster = start_cluster(node_options={3: {"priority": 10}})
    cluster.wait_for_leader(among=[3])


def test_first_node_is_primary_only_at_the_first_start() -> None:
    def primaries(cluster: LocalCluster) -> list[int]:
        lines = {node: Path(f"/proc/{cluster.pid(node)}/cmdline") for node in cluster.ids}
        return [node for node, line in lines.items() if b"--primary" in line.read_bytes()]

    with LocalCluster() as cluster:
        assert primaries(cluster) == [1]
        cluster.restart(1)
        cluster.status(1)
        assert primaries(cluster) == []
    with LocalCluster(node_options={3: {"priority": 10}}) as cluster:
        assert primaries(cluster) == []


def test_long_election_timeouts(start_cluster: StartCluster) -> None:
    cluster = start_cluster(election_timeout_ms=(1000, 2000), heartbeat_ms=300)
    status = cluster.status(1).fields
    assert (status["election_timeout_min_ms"], status["heartbeat_ms"]) == (1000, 300)
    with cluster.client() as client:
        assert client.put("k", "v")


def test_sigterm_exits_with_code_zero(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    assert cluster.stop(1) == 0


def test_status_and_hash_query_only_given_node(cluster: LocalCluster, client: Client) -> None:
    client.put("k", "v")
    leader = cluster.wait_for_leader()
    follower = next(node for node in cluster.ids if node != leader)
    cluster.wait_for_convergence()
    cluster.isolate(follower)
    client.put("k", "w")
    behind, ahead = cluster.full_hash(follower), cluster.full_hash(leader)
    assert behind.index < ahead.index
    assert behind.state != ahead.state
    cluster.kill(follower)
    with pytest.raises(Unavailable):
        cluster.status(follower)
    with pytest.raises(Unavailable):
        cluster.full_hash(follower)


FAULTS_IN_CHILD = """
from functools import partial
if os.fork() == 0:
    names = "kill", "stop", "pause", "resume", "restart", "isolate", "remove_node"
    calls = [cluster.kill_all, cluster.add_node, cluster.heal, cluster.cut_connections]
    for call in calls + [partial(getattr(cluster, name), 1) for name in names]:
        try:
            print(call, "returned", call(), flush=True)
        except RuntimeError as error:
            assert "a forked child cannot" in str(error)
    os._exit(0)
print(os.wait()[1], *cluster.assert_hashes_equal().nodes)
"""


def test_faults_raise_in_a_forked_child() -> None:
    output, _ = spawn_owner(FAULTS_IN_CHILD).communicate()
    assert output.splitlines()[1:] == ["0 1 2 3"]


def test_report_omits_earlier_tests_except_for_lasting_faults(cluster: LocalCluster) -> None:
    first, second = cluster.followers()
    cluster.slow_disk(first, 1)
    cluster.heal()
    cluster.restart(first)
    cluster.delay(1)
    cluster._begin_test()
    cluster.pause(second)
    cluster.attach_timeline(error := AssertionError())
    lines = error.__notes__[0].splitlines()
    assert [line.partition("harness: ")[2] for line in lines if "harness: " in line] == [
        "the test starts with earlier faults: all links: 1 ms delay",
        f"node {second} paused with SIGSTOP",
    ]
