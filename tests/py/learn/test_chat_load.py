"""The chat load test and its violation checker."""

import re
import subprocess
import sys
import tomllib
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvcluster import Client, LocalCluster
from kvcluster.client.replies import NodeStatus
from kvcluster.learn.chat.load import Load, find_violations, run_load
from kvcluster.learn.chat.message import Gap, Message
from kvcluster.native.binaries import find_binary
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.waiting import wait_until
from tests.harness.commands import capture

Deliveries = list[Message | Gap]
SENT = {"100": ["a", "c"], "101": ["b"]}


def correct() -> Deliveries:
    return [Message(1, "100", "a"), Message(2, "101", "b"), Message(3, "100", "c")]


def test_a_correct_run_has_no_violations() -> None:
    assert list(find_violations({"n1": correct(), "n2": correct()}, SENT)) == []


def drop_last(messages: Deliveries) -> Deliveries:
    return messages[:-1]


def add_duplicate(messages: Deliveries) -> Deliveries:
    return [*messages, Message(4, "101", "b")]


def add_gap(messages: Deliveries) -> Deliveries:
    return [*messages[:2], Message(4, "100", "c")]


def reorder(messages: Deliveries) -> Deliveries:
    return [Message(1, "100", "c"), Message(2, "101", "b"), Message(3, "100", "a")]


@pytest.mark.parametrize(
    ("corrupt", "expected"),
    [
        (drop_last, "1 lost"),
        (add_duplicate, "1 duplicated or unexpected"),
        (add_gap, "gap"),
        (reorder, "messages from 100 are out of order"),
    ],
)
def test_a_violation_on_one_node_is_found(
    corrupt: Callable[[Deliveries], Deliveries], expected: str
) -> None:
    violations = list(find_violations({"n1": correct(), "n2": corrupt(correct())}, SENT))
    assert any(
        violation.startswith("n2: ") and expected in violation for violation in violations
    ), violations
    assert "n2 and n1 delivered different sequences" in violations


def test_a_gap_is_a_violation() -> None:
    assert list(find_violations({"n1": [Gap(1, 3)]}, {})) != []


@pytest.mark.parametrize("per_second", [200.0, None])
async def test_all_nodes_deliver_the_same_sequence_under_load(
    shared_cluster: LocalCluster, per_second: float | None
) -> None:
    run = await run_load(shared_cluster.nodes, Load(60, per_second, senders=3))
    assert run.violations == []
    assert len(run.latencies_ms) == 60
    assert str(run).startswith("60 stored in ")


def test_load_test_script_prints_pass(shared_cluster: LocalCluster, repository: Path) -> None:
    program = repository / "demo" / "load_test.py"
    arguments = ["--nodes", ",".join(shared_cluster.nodes), "--messages", "20", "--burst", "40"]
    result = capture(sys.executable, program, *arguments)
    assert result.returncode == 0, result.stdout + result.stderr
    assert result.stdout.splitlines()[-1].startswith(
        "PASS: every node delivered every message once"
    )


def test_example_configuration_elects_node_3(repository: Path, tmp_path: Path) -> None:
    ports = [ReservedPort() for _ in range(3)]
    with ExitStack() as stack:
        for port in ports:
            stack.callback(port.release)
        for node in range(1, 4):
            text = (repository / f"demo/chat/node{node}.toml").read_text()
            settings = tomllib.loads(text)
            assert (settings["id"], settings["port"], settings["priority"]) == (
                node,
                5000 + node,
                node,
            )
            for other, port in enumerate(ports, start=1):
                text = text.replace(str(5000 + other), str(port.number))
            config = tmp_path / f"demo/chat/node{node}.toml"
            config.parent.mkdir(parents=True, exist_ok=True)
            config.write_text(text)
            process = subprocess.Popen(
                [find_binary("kvstore"), "--config", config, "--log-file", f"node{node}.log"],
                cwd=tmp_path,
            )
            stack.callback(process.wait)
            stack.callback(process.kill)
        with Client([f"127.0.0.1:{port.number}" for port in ports], timeout=60) as client:

            def status_under_node_3() -> NodeStatus | None:
                client.put("still", "waiting")
                return status if (status := client.status()).leader == 3 else None

            logs = tmp_path.glob("node*.log")
            status = wait_until(status_under_node_3, "node 3 to lead", logs=logs)
    assert status.fields["heartbeat_ms"] == 800
    assert status.fields["election_timeout_min_ms"] == 2400
    page = (repository / "docs/course/chat.md").read_text()
    [to_start_over] = re.findall(r"`rm -r (\S+)`", page)
    assert (tmp_path / to_start_over / "node-3").is_dir()
    assert f"/{to_start_over}/" in (repository / ".gitignore").read_text().split()
