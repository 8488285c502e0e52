"""Tests the shell on a terminal and on a pipe: input, history and interrupts."""

import subprocess
import sys
from pathlib import Path

import pytest
from prompt_toolkit.buffer import Buffer
from prompt_toolkit.history import InMemoryHistory
from prompt_toolkit.input import create_pipe_input
from prompt_toolkit.output import DummyOutput
from rich.text import Text

from kvcluster import LocalCluster
from kvcluster.cli.shell.prompt import (
    LineHistory,
    default_history,
    interact,
    new_session,
    run_lines,
)
from tests.py.support.processes import kvcluster
from tests.py.support.pty_terminal import Terminal
from tests.py.support.shell_driver import ShellDriver


def test_tab_ctrl_c_and_ctrl_d(repl: ShellDriver) -> None:
    history = InMemoryHistory()
    with create_pipe_input() as pipe:
        session = new_session(
            repl.shell, history, terminal_input=pipe, terminal_output=DummyOutput()
        )

        def on_text_changed(buffer: Buffer) -> None:
            if buffer.text == "GETRANGE":  # Tab completion has finished.
                pipe.send_text(" k 0 1\r")
                pipe.send_text("SET k dropped\x03")  # Ctrl-C
                pipe.send_text("SET k hello\r")
                pipe.send_text("GET k\r")
                pipe.send_text("\x04")  # Ctrl-D

        session.default_buffer.on_text_changed += on_text_changed
        pipe.send_text("GETR\t")
        interact(repl.shell, session)
    output = repl.take_output().splitlines()
    assert output[0].startswith("3 of 3 nodes reachable; node ")
    assert output[2:] == ['""', "OK", '"hello"']
    assert history.get_strings() == ["GETRANGE k 0 1", "SET k hello", "GET k"]


def test_exit_and_quit(repl: ShellDriver) -> None:
    with pytest.raises(EOFError):
        repl.run("exit")
    assert run_lines(repl.shell, ["# a comment", "SET k v", "quit", "frob"])
    assert run_lines(repl.shell, ["QUIT", "frob"])
    assert not run_lines(repl.shell, ["frob", "SET k v"])


def test_history_omits_passwords(tmp_path: Path) -> None:
    file = tmp_path / "state" / "history"
    history = LineHistory(file)
    with_password = ("AUTH secret", "HELLO 3 AUTH default secret", "auth\tsecret", "'AUTH' secret")
    for line in ("SET k v", *with_password):
        history.store_string(line)
    history.store_string("acl SETUSER ada >secret")
    assert "SET k v" in file.read_text()
    assert "secret" not in file.read_text()
    assert file.stat().st_mode & 0o077 == 0
    assert list(LineHistory(file).load_history_strings()) == ["SET k v"]


def test_history_falls_back_to_memory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "file").touch()
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "file"))
    warnings: list[str] = []
    assert isinstance(default_history(warnings.append), InMemoryHistory)
    assert "--history" in warnings[0]


def run_repl(args: list[str], lines: str, directory: Path) -> "subprocess.CompletedProcess[str]":
    return kvcluster("repl", *args, stdin=lines, cwd=directory)


def test_piped_commands_run_on_local_cluster(tmp_path: Path) -> None:
    result = run_repl(["--cluster", "3"], "SET k v\nkill leader\nGET k\n", tmp_path)
    assert result.returncode == 0, result.stdout + result.stderr
    lines = result.stdout.splitlines()
    assert (lines[0], lines[-1]) == ("OK", '"v"')


def test_failed_command_sets_exit_code(shared_cluster: LocalCluster, tmp_path: Path) -> None:
    result = run_repl(["--port", str(shared_cluster.port(1))], "frob\nPING\n", tmp_path)
    assert result.returncode == 1
    assert result.stdout.splitlines()[-1] == "PONG"


@pytest.mark.parametrize(
    ("args", "message"),
    [
        ([], "kvcluster repl --cluster 3"),
        (["--cluster", "3", "--port", "1"], "are mutually exclusive"),
        (["--nodes", "nowhere:x"], "host:port"),
    ],
)
def test_invalid_cluster_options_are_reported(
    args: list[str], message: str, tmp_path: Path
) -> None:
    result = run_repl(args, "", tmp_path)
    assert result.returncode in (1, 2)
    assert message in result.stderr
    assert "Traceback" not in result.stderr


def test_interrupt_cancels_only_current_command(
    repl: ShellDriver, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted(line: str) -> bool:
        raise KeyboardInterrupt

    monkeypatch.setattr(repl.shell, "run", interrupted)
    with create_pipe_input() as pipe:
        session = new_session(
            repl.shell, InMemoryHistory(), terminal_input=pipe, terminal_output=DummyOutput()
        )
        pipe.send_text("SET k v\r")
        pipe.send_text("\x04")
        interact(repl.shell, session)
    monkeypatch.undo()
    assert "may have been applied" in repl.take_output()
    assert repl.run("PING") == "PONG"


def test_watch_shows_changes_until_interrupt(
    repl: ShellDriver, monkeypatch: pytest.MonkeyPatch
) -> None:
    for line in ("SET watched:1 one", "SET other 2", "SET watched:2 'two words'", "DEL watched:1"):
        repl.run(line)
    show = repl.shell.show
    changes = []

    def interrupt_after_three(text: Text) -> None:
        show(text)
        if "watched:" in text.plain:
            changes.append(text.plain.split(maxsplit=1)[1])
        if len(changes) == 3:
            raise KeyboardInterrupt

    monkeypatch.setattr(repl.shell, "show", interrupt_after_three)
    assert repl.shell.run("watch watched: FROM 1")
    assert [" ".join(change.split()) for change in changes] == [
        'put "watched:1" => "one"',
        'put "watched:2" => "two words"',
        'delete "watched:1"',
    ]


def test_fast_or_pasted_input_is_not_mixed_with_output(
    shared_cluster: LocalCluster, tmp_path: Path
) -> None:
    prompt = f"{shared_cluster.address(1)}>"
    args = ["--port", str(shared_cluster.port(1)), "--history", str(tmp_path / "history")]
    typed, pasted = [f"value-{i}" for i in range(10)], ["pasted-1", "pasted-2"]
    with Terminal([sys.executable, "-m", "kvcluster", "repl", *args]) as terminal:

        def prompt_follows(line: str) -> bool:
            return terminal.lines[-3:-1] == [line, prompt]  # The last line shows the hints.

        terminal.wait(lambda: prompt_follows("type help for builtins and commands, Ctrl-D to exit"))
        keys = iter("".join(f"SET k {value}\rGET k\r" for value in typed))

        def type_next_key() -> bool:
            terminal.press(key := next(keys, ""))
            return not key

        terminal.wait(type_next_key)
        terminal.wait(lambda: prompt_follows(f'"{typed[-1]}"'))
        lines = "".join(f"SET k {value}\r\nGET k\r\n" for value in pasted)
        terminal.press(f"\x1b[200~{lines}\x1b[201~")
        terminal.wait(lambda: prompt_follows(f'"{pasted[-1]}"'))
        terminal.press("\x04")
        assert terminal.wait_for_exit() == 0
        assert terminal.settings == terminal.settings_before
    expected = [
        line
        for value in [*typed, *pasted]
        for line in (f"{prompt} SET k {value}", "OK", f"{prompt} GET k", f'"{value}"')
    ]
    assert terminal.lines[2:] == [*expected, prompt]
