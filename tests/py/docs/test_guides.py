"""Runs the examples in docs/guides. test_guide_libraries.py runs the Django settings."""

import inspect
import re
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvcluster import Client, LocalCluster
from kvcluster.process.ports import ReservedPort
from kvcluster.testing import CommandTarget, Task
from kvcluster.testing.cluster import Cluster
from kvcluster.testing.cluster_hashes import ClusterHashes
from kvcluster.testing.cluster_members import ClusterMembers
from kvcluster.testing.waiting import wait_until
from tests.harness.commands import KVCLUSTER, UNSHARE
from tests.harness.guide import Guide
from tests.harness.processes import Process
from tests.py.support.clusters import PatientCluster
from tests.py.support.docs_sandbox import Sandbox, code_blocks
from tests.py.support.repository import ROOT
from tests.py.support.user_namespaces import require_user_namespaces

GUIDES = ROOT / "docs/guides"


def blocks(page: str, language: str) -> list[str]:
    return [body for name, body in code_blocks(GUIDES / page) if name == language]


def with_ports(text: str, cluster: LocalCluster) -> str:
    return re.sub(r"\b900(\d)\b", lambda match: str(cluster.port(int(match[1]))), text)


@pytest.mark.parametrize("page", ["connecting.md", "locks.md", "python.md", "watches.md"])
def test_examples_print_documented_output(
    page: str, sandbox: Sandbox, cluster: LocalCluster
) -> None:
    script = "".join(blocks(page, "bash")).replace("redis-cli", "redis-cli --no-raw")
    output = sandbox.run(with_ports(script, cluster))
    output = re.sub(r"(?m)^\([\d.]+s\)\n", "", output)  # redis-cli times a slow reply.
    output += sandbox.python(with_ports("".join(blocks(page, "python")), cluster))
    assert output == "".join(blocks(page, "text"))


def test_native_examples_print_documented_output(sandbox: Sandbox) -> None:
    with ExitStack() as stack:

        def reserve(_: re.Match[str]) -> str:
            port = ReservedPort()
            stack.callback(port.release)
            return str(port.number)

        program, ports = re.subn(r"\b930\d\b", reserve, "".join(blocks("native.md", "python")))
        assert ports == 3
        assert sandbox.python(program) == "".join(blocks("native.md", "text"))


def test_module_command_prints_documented_error(sandbox: Sandbox, cluster: LocalCluster) -> None:
    [example] = blocks("connecting.md", "console")
    command, error = example.replace("$ redis-cli", "redis-cli --no-raw").splitlines()
    assert sandbox.run(with_ports(command, cluster)).splitlines()[0] == error


@pytest.mark.full
def test_job_queue_demo_finishes_all_jobs(sandbox: Sandbox) -> None:
    [script] = re.findall(r"`python (demo/\S+)`", (GUIDES / "job-queues.md").read_text())
    output = sandbox.run(f'"{sys.executable}" "{ROOT / script}"')
    assert re.fullmatch(
        r"60 jobs enqueued\n"
        r"node (\d) killed after [1-5]\d jobs\n"
        r"node (?!\1)\d is the new leader\n"
        r"all 60 jobs done\n",
        output,
    ), output


def test_a_database_moves_to_another_cluster(sandbox: Sandbox) -> None:
    script = Guide("docs/choosing.md").block("Move a function", 2)
    with PatientCluster(nodes=1) as shared, PatientCluster(nodes=1) as jobs:
        for name, cluster in {"shared": shared, "jobs": jobs}.items():
            script = script.replace(f"{name}:9001", f"127.0.0.1:{cluster.port(1)}")
        with shared.client() as source, jobs.client() as target:
            source.mset({"session": "stays", "job": "moves"})
            source.move("job", 1)
            sandbox.run(f"source .venv/bin/activate\n{script}")
            assert target.mget("session", "job") == [None, b"moves"]


def test_fault_testing_examples_pass_except_for_the_bugs(sandbox: Sandbox) -> None:
    for body in blocks("fault-testing.md", "python"):
        (sandbox.folder / body.split()[1]).write_text(body)
    output = sandbox.run(
        f'! "{sys.executable}" -m pytest --disable-plugin-autoload '
        "-p kvcluster.testing.pytest_plugin test_*.py"
    )
    assert "2 failed, 4 passed in" in output
    assert "0.EXISTS.1:pause_task" in output
    assert "pytest test_stock.py::test_each_buyer_takes_one_item --kv-seed=" in output


def test_every_fault_is_documented(repository: Path) -> None:
    page = (repository / "docs/reference/faults.md").read_text()
    classes = Cluster, CommandTarget, Task
    names = {name for each in classes for name, _ in inspect.getmembers(each, inspect.isfunction)}
    others = {*dir(ClusterHashes), *vars(ClusterMembers)}
    own = {name for name in names - others if not name.startswith("_")}
    no_faults = {"check_faults", "disk_counters", "fail_each_command", "result"}
    assert {name for name in own if f"`{name}(" not in page} == no_faults


def test_proxy_uses_the_documented_ports(tmp_path: Path) -> None:
    require_user_namespaces()
    _, *arguments = Guide("docs/guides/connecting.md").block("Proxy", 1).split()
    expected = ["listening on 127.0.0.1:6379", *(f"kv{n}.example.com:9001" for n in (1, 2, 3))]
    log = tmp_path / "log"
    private_network = *UNSHARE, "sh", "-c", 'ip link set lo up && exec "$@"', "sh"
    with Process(*private_network, *KVCLUSTER, *arguments, log=log):
        wait_until(lambda: all(each in log.read_text() for each in expected), what="the addresses")


def test_stale_read_waits_for_minimum_revision(
    sandbox: Sandbox, cluster: LocalCluster, client: Client
) -> None:
    revision = client.cas("greeting", "hello", revision=0)
    commands = f"READONLY\nKV.MININDEX {revision}\nGET greeting"
    for node in cluster.ids:
        assert (
            sandbox.run(f"redis-cli -p {cluster.port(node)} <<<'{commands}'") == "OK\nOK\nhello\n"
        )
