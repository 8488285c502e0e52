"""Membership changes under load lose no acknowledged writes."""

from __future__ import annotations

import re
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from typer.testing import CliRunner

from kvcluster import Client, CommandError, KvError, LocalCluster, admin
from kvcluster.cli.app import app
from kvcluster.native.binaries import find_binary
from kvcluster.testing.chaos.verdict import check_counters, check_linearizability, check_progress
from kvcluster.testing.waiting import wait_until
from tests.harness.processes import free_port, killed_on_exit
from tests.py.support.clusters import PatientCluster, StartCluster, background_writes
from tests.py.support.effort import sized
from tests.py.support.reconfiguration import reconfigure_under_load


def test_rolling_replacement_under_writes() -> None:
    replacements = sized(brief=1, full=3)
    with PatientCluster(nodes=3, faults=False) as cluster:
        with background_writes(cluster) as acknowledged:
            cluster.wait_for(lambda: acknowledged[0], what="the first write")
            # The client learns of new members when its node fails, so another must then remain.
            members = [cluster.wait_for_leader(), *cluster.followers()]
            for old in members[:replacements]:
                before = acknowledged[0]
                new = cluster.add_node(replaces=old)
                assert acknowledged[0] > before, f"no write while node {new} replaced node {old}"
        assert cluster.ids == [*members[replacements:], *range(4, 4 + replacements)]
        with cluster.client() as client:
            assert client.get("count") == str(acknowledged[0]).encode()
            assert [member.role for member in admin.members(client)] == ["voter"] * 3
        cluster.assert_hashes_equal()


@pytest.mark.usefixtures("data_in_memory")
def test_membership_changes_with_leader_kills_are_linearizable() -> None:
    with LocalCluster(nodes=3, faults=False) as cluster:
        replaced, added = sized(brief=(1, 1), full=(3, 2))
        workload = reconfigure_under_load(cluster, replaced=replaced, added=added)
        cluster.assert_hashes_equal()
        workload.nodes = cluster.nodes
        read, unread = workload.read_all_keys()
        assert read > 0
        assert unread == 0
        calls = list(workload.history)
        for check in [check_progress(calls), check_counters(calls), *check_linearizability(calls)]:
            assert check.passed, check


@pytest.mark.full
def test_grow_and_shrink_with_leader_kill() -> None:
    with PatientCluster(nodes=1, faults=False) as cluster:
        with background_writes(cluster) as acknowledged:
            cluster.add_node()
            cluster.add_node()
            leader = cluster.wait_for_leader()
            cluster.kill(leader)
            cluster.wait_for_leader()
            cluster.restart(leader)
            cluster.wait_for(lambda: cluster.status(leader).leader, what="the old leader to follow")
            for node in (1, 2):
                cluster.remove_node(node)
        assert cluster.ids == [3]
        with cluster.client() as client:
            assert client.get("count") == str(acknowledged[0]).encode()


def test_remaining_members_restart_with_original_flags() -> None:
    with PatientCluster(nodes=3, faults=False) as cluster:
        with cluster.client() as client:
            client.put("key", "value")
        cluster.add_node(replaces=1)
        cluster.kill_all()
        for node in cluster.ids:
            cluster.restart(node)
        cluster.wait_for_leader()
        with cluster.client() as client:
            assert client.get("key") == b"value"


def test_invalid_changes_are_rejected_without_effect() -> None:
    with PatientCluster(nodes=3, faults=False) as cluster, cluster.client() as client:
        before = admin.members(client)
        with pytest.raises(CommandError, match="node 9 is not a member"):
            admin.remove_member(client, 9)
        with pytest.raises(CommandError, match="node 2 already has the address"):
            admin.move_member(client, 1, before[1].address)
        with pytest.raises(CommandError, match="only an empty node"):
            client.execute_command("KV.MEMBER", "JOIN", "127.0.0.1:1")
        down = next(member.id for member in before if not member.is_leader)
        cluster.kill(down)
        follower = next(
            member.id for member in before if not member.is_leader and member.id != down
        )
        cluster.wait_for(
            lambda: "remaining voters are reachable" in removal_error(cluster, follower) or None,
            what="the leader to detect the killed node",
        )
        assert admin.remove_member(client, down, dry_run=True).startswith("the members will be")
        assert [member.id for member in admin.members(client)] == [1, 2, 3]


def removal_error(cluster: LocalCluster, member: int) -> str:
    """Returns the error of a dry-run removal, or an empty string if it succeeds."""
    with cluster.client() as client:
        try:
            admin.remove_member(client, member, dry_run=True)
        except CommandError as error:
            return str(error)
    return ""


def test_cli_replaces_and_removes_members(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster(faults=False)

    def run(command: str) -> str:
        arguments = f"{command} --nodes {','.join(cluster.nodes)}"
        return CliRunner().invoke(app, arguments, catch_exceptions=False).stdout

    command = [str(find_binary("kvstore")), "--id", "4", "--port", "0", "--join", "later"]
    with killed_on_exit(
        subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True)
    ) as node:
        assert node.stdout is not None
        address = re.findall(r"127\.0\.0\.1:\d+", node.stdout.readline())[0]
        assert run(f"member add {address} --dry-run") == "the members will be 1, 2, 3, 4\n"
        arguments = f"member replace 1 {address} --nodes {','.join(cluster.nodes)}"
        replaced = CliRunner().invoke(app, arguments, catch_exceptions=False)
        assert address in replaced.stdout
        assert "Add node 4's address to their --nodes" in replaced.stderr
        cluster.wait_for_removal(1)  # Its exit could interrupt the next command.
        assert address not in run("member remove 4")
    assert cluster.address(2) in run("member list")
    assert "no member supports a higher one" in run("upgrade status")


@pytest.mark.parametrize("flag", ["port", "peer-port"])
def test_cli_moves_a_member_only_to_where_it_listens(
    start_cluster: StartCluster, flag: str
) -> None:
    cluster, other = start_cluster(faults=False), start_cluster(faults=False)

    def move(arguments: str) -> None:
        command = f"member move 3 {arguments} --nodes {cluster.address(1)},{cluster.address(2)}"
        assert CliRunner().invoke(app, command, catch_exceptions=False).exit_code == 0

    with free_port() as port, cluster.client() as client, ExitStack() as stack:
        new = f"127.0.0.1:{port}"
        for address, reason in {
            new: "cannot connect",
            f"0.0.0.0:{cluster.port(3)}": "other hosts cannot reach",
            other.address(3): "another cluster",
            cluster.address(2).replace("127.0.0.1", "localhost"): "node 2 listens there",
        }.items():
            with pytest.raises(KvError, match=reason):
                move(address)
        move(f"{new} --force --dry-run")
        assert admin.members(client)[2].address == cluster.address(3)

        cluster.stop(3)
        command = [str(find_binary("kvstore")), "--id=3", f"--data-dir={cluster.data_dir(3)}"]
        command += [f"--peers=1@{cluster.address(1)},2@{cluster.address(2)}"]
        command += [f"--{name}={value}" for name, value in {"port": 0, flag: port}.items()]
        node = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        stack.enter_context(killed_on_exit(node))
        wait_until(
            lambda: admin.members(client)[2].client_address != cluster.address(3),
            what="the node to start",
            process=node,
        )
        if flag == "peer-port":
            with pytest.raises(KvError, match=f"its peer port is {port}"):
                move(admin.members(client)[2].client_address)
        move(new)
        wait_until(
            lambda: any(m.connected and m.address == new for m in admin.members(client)),
            what="the moved member",
        )


def test_single_node_grows_at_its_current_address(tmp_path: Path) -> None:
    with ExitStack() as stack:

        def start(*flags: str) -> tuple[subprocess.Popen[str], str]:
            command = [str(find_binary("kvstore")), "--port=0", *flags]
            node = subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True)
            stack.enter_context(node)
            stack.callback(node.kill)
            assert node.stdout is not None
            return node, re.findall(r"127\.0\.0\.1:\d+", node.stdout.readline())[0]

        first, address = start("--id=1", "--advertise=unreachable.invalid")
        with Client([address]) as client:
            client.put("key", "value")
        first.terminate()
        first.wait()

        first, address = start("--id=1")
        addresses = [address, *(start(f"--id={n}", f"--join={address}")[1] for n in (2, 3))]
        with Client(addresses, timeout=30) as client:
            wait_until(
                lambda: [member.role for member in admin.members(client)] == ["voter"] * 3,
                what="three voters",
            )
            assert [member.address for member in admin.members(client)] == addresses
            first.kill()
            assert client.get("key") == b"value"
