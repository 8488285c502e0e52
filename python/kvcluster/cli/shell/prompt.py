"""Reads lines from a terminal or a file."""

import os
import termios
import tty
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from io import TextIOWrapper
from pathlib import Path

from prompt_toolkit import PromptSession
from prompt_toolkit.application import get_app
from prompt_toolkit.formatted_text import StyleAndTextTuples
from prompt_toolkit.history import FileHistory, History, InMemoryHistory
from prompt_toolkit.input import Input
from prompt_toolkit.layout.processors import AfterInput
from prompt_toolkit.output import Output

from kvcluster.cli.shell.completion import ShellCompleter, hint_of, summary_of
from kvcluster.cli.shell.interpreter import Shell
from kvcluster.cli.shell.words import parse
from kvcluster.text.paste import paste_bindings

_IDLE = "Tab: complete  Ctrl-R: search history  Ctrl-C: cancel  Ctrl-D: exit"
_WITH_PASSWORDS = ([b"auth"], [b"hello"], [b"acl", b"setuser"])


class LineHistory(FileHistory):
    """A private history file that omits commands with passwords."""

    def __init__(self, file: Path) -> None:
        file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        file.touch(mode=0o600)
        super().__init__(str(file))

    def store_string(self, string: str) -> None:
        words = [word.value.lower() for word in parse(string)]
        if words[:1] not in _WITH_PASSWORDS and words[:2] not in _WITH_PASSWORDS:
            super().store_string(string)


def default_history(warn: Callable[[str], None]) -> History:
    """Opens the default history file, or falls back to memory."""
    try:
        state = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state")
        return LineHistory(state / "kvcluster/history")
    except (OSError, RuntimeError) as error:  # RuntimeError: the user has no home directory.
        warn(f"history is not saved ({error}). Use --history to choose another file")
        return InMemoryHistory()


def new_session(
    shell: Shell,
    history: History,
    *,
    terminal_input: Input | None = None,
    terminal_output: Output | None = None,
) -> PromptSession[str]:
    """Creates the line editor, by default on the process's terminal."""

    def hint() -> StyleAndTextTuples:
        document = get_app().current_buffer.document
        if get_app().is_done or not document.is_cursor_at_the_end:
            return []
        return [("fg:ansibrightblack", hint_of(shell, document.text))]

    def toolbar() -> StyleAndTextTuples:
        return [("", summary_of(shell, get_app().current_buffer.text) or _IDLE)]

    return PromptSession(
        history=history,
        completer=ShellCompleter(shell),
        complete_while_typing=False,
        enable_history_search=True,
        input_processors=[AfterInput(hint)],
        bottom_toolbar=toolbar,
        key_bindings=paste_bindings(),
        input=terminal_input,
        output=terminal_output,
    )


@contextmanager
def without_echo(terminal: int) -> Iterator[None]:
    """Disables echo, so that type-ahead appears at the next prompt and not in the output."""
    before = termios.tcgetattr(terminal)
    tty.setcbreak(terminal, termios.TCSANOW)
    try:
        yield
    finally:
        termios.tcsetattr(terminal, termios.TCSADRAIN, before)


def interact(shell: Shell, session: PromptSession[str]) -> None:
    """Runs the shell until Ctrl-D, `exit` or `quit`."""
    shell.greet()
    while True:
        try:
            line = session.prompt([("bold", shell.prompt)])
        except KeyboardInterrupt:
            continue
        except EOFError:
            return
        try:
            shell.run(line)
        except KeyboardInterrupt:
            shell.router.unpin()
            shell.print("Interrupted. A write in progress may have been applied.")
        except EOFError:
            return


def run_lines(shell: Shell, lines: Iterable[str]) -> bool:
    """Runs a script and returns whether every line succeeded. `#` starts a comment line."""
    if isinstance(lines, TextIOWrapper):
        lines.reconfigure(encoding="utf-8-sig", errors="surrogateescape")  # Values may be binary.
    succeeded = True
    for line in lines:
        if line.lstrip().startswith("#"):
            continue
        try:
            succeeded = shell.run(line) and succeeded
        except EOFError:
            break
    return succeeded
