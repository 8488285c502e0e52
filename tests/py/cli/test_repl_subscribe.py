"""Tests pub/sub in the shell."""

import sys
from pathlib import Path

import pytest
from rich.text import Text

from kvcluster import LocalCluster
from tests.py.support.pty_terminal import Terminal
from tests.py.support.shell_driver import ShellDriver


def test_ctrl_c_ends_each_kind_of_subscription(
    shared_cluster: LocalCluster, tmp_path: Path
) -> None:
    options = ["--nodes", shared_cluster.address(1), "--history", str(tmp_path / "history")]
    with (
        Terminal([sys.executable, "-m", "kvcluster", "repl", *options]) as terminal,
        shared_cluster.client() as client,
    ):

        def expect(line: str) -> None:
            terminal.wait(lambda: any(printed.endswith(line) for printed in terminal.lines))

        for subscribe, channel, publish in [
            ("subscribe", "news", "PUBLISH"),
            ("psubscribe", "n*", "PUBLISH"),
            ("ssubscribe", "news", "SPUBLISH"),
        ]:
            expect("kvcluster>")
            terminal.press(f"{subscribe} {channel} other\r")
            expect(f'1) "{subscribe}"')
            client.execute_command(publish, "news", f"for {subscribe}")
            expect(f'"for {subscribe}"')
            terminal.press("\x03")
        expect("kvcluster>")
        terminal.press("PUBSUB NUMPAT\r")
        expect("(integer) 0")
        expect("kvcluster>")
        terminal.press("\x04")
        assert terminal.wait_for_exit() == 0


@pytest.mark.parametrize(
    "fault", ["kill", pytest.param("pause", marks=pytest.mark.full), "partition"]
)
def test_subscription_survives_failover(
    managed: ShellDriver, fault: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = managed.cluster
    leader = cluster.wait_for_leader()
    printed: list[str] = []

    def on_output(output: Text) -> None:
        printed.append(output.plain)
        if '"message"' in output.plain:
            raise KeyboardInterrupt
        if '"subscribe"' not in output.plain:
            return
        if printed.count(output.plain) > 1:
            with cluster.client(timeout=20) as client:
                client.publish("news", "after")
        elif fault == "partition":
            cluster.isolate(leader)
        else:
            getattr(cluster, fault)(leader)

    monkeypatch.setattr(managed.shell, "show", on_output)
    assert managed.shell.run("SUBSCRIBE news"), printed
    assert printed[-1] == '1) "message"\n2) "news"\n3) "after"'
    assert any("Messages published meanwhile are lost" in line for line in printed)


def test_rejected_subscription_returns_to_prompt(managed: ShellDriver) -> None:
    assert "wrong number of arguments" in managed.run_failing("SUBSCRIBE")
    assert "not subscribed" in managed.run_failing("UNSUBSCRIBE")
    managed.run("MULTI")
    assert "in a transaction" in managed.run_failing("SUBSCRIBE news")
    managed.run("DISCARD")
    managed.run("ACL SETUSER reader on >secret +subscribe resetchannels")
    managed.run("AUTH reader secret")
    assert "NOPERM" in managed.run_failing("SUBSCRIBE news")
