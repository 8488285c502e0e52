"""The progress display of long-running commands, on standard error."""

import math
import sys
import time
from typing import Self

from rich import filesize
from rich.live import Live
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from kvcluster.cli import show

_LINE_INTERVAL_SECONDS = 5.0
_BAR_WIDTH = 30


class ProgressDisplay:
    """Shows a bar in a terminal, and otherwise prints a line every 5 seconds."""

    def __init__(self, unit: str = "bytes") -> None:
        self._unit = unit
        self._is_terminal = sys.stderr.isatty()
        console = show.SafeConsole(stderr=True)
        self._live = Live(console=console, transient=True, redirect_stdout=sys.stdout.isatty())
        self._next_line_at = time.monotonic() + _LINE_INTERVAL_SECONDS
        self._shows_status = False
        self._phase: str | None = None
        self._done = 0
        self._start = (0.0, 0)  # The time and the amount at the first report of the phase.

    def __enter__(self) -> Self:
        if self._is_terminal:
            self._live.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._live.stop()

    def __call__(self, phase: str, done: int, total: int | None) -> None:
        """Reports the progress of a phase."""
        now = time.monotonic()
        if phase != self._phase or done < self._done:
            self._start = now, done
        self._phase, self._done = phase, done
        amount = self._format(done)
        if total:
            amount += f" of {self._format(total)} ({min(done / total, 1):.0%})"
            started_at, first = self._start
            if first < done < total:
                left = math.ceil((now - started_at) * (total - done) / (done - first))
                amount += (
                    f", about {left // 60} min left" if left >= 120 else f", about {left} s left"
                )
        self._shows_status = False
        if self._is_terminal:
            row = Table.grid(padding=(0, 1))
            row.add_row(Text(phase), ProgressBar(total, done, width=_BAR_WIDTH), amount)
            self._live.update(row)
        else:
            self._print_if_due(f"{phase}: {amount}")

    def status(self, text: str) -> None:
        """Replaces the bar with a line of text. The first such line is printed at once."""
        if not self._shows_status:
            self._shows_status, self._next_line_at = True, time.monotonic()
        if self._is_terminal:
            self._live.update(Text(text))
        else:
            self._print_if_due(text)

    def clear(self) -> None:
        """Erases the display until the next report, so that other output can be printed."""
        self._live.update("", refresh=self._is_terminal)

    def _format(self, amount: int) -> str:
        return filesize.decimal(amount) if self._unit == "bytes" else f"{amount:,} {self._unit}"

    def _print_if_due(self, line: str) -> None:
        if (now := time.monotonic()) >= self._next_line_at:
            self._next_line_at = now + _LINE_INTERVAL_SECONDS
            show.note(line)
