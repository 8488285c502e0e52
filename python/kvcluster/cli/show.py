"""Output of the commands."""

import sys
import textwrap
from collections.abc import Iterable
from typing import Any

from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment
from rich.table import Column, Table

from kvcluster.cli.escaping import printable
from kvcluster.client.replies import NodeStatus, mapping, text

_WIDTH_WITHOUT_TERMINAL = 120
_CHECKSUM_DIGITS = 8  # Keeps a row within 80 columns, even with millions of keys.


class SafeConsole(Console):
    """Escapes the control characters in all text. Styles and cursor movements are not text."""

    def __init__(self, **options: Any) -> None:
        # Rich would take "[fd00::1]:9001" for a style, and "session:id:7" for an emoji.
        super().__init__(markup=False, emoji=False, highlight=False, **options)

    def render(
        self, renderable: RenderableType, options: ConsoleOptions | None = None
    ) -> Iterable[Segment]:
        for segment in super().render(renderable, options):
            yield segment if segment.control else Segment(printable(segment.text), segment.style)


_console = SafeConsole(width=None if sys.stdout.isatty() else _WIDTH_WITHOUT_TERMINAL)


def console() -> Console:
    return _console


def line(message: str) -> None:
    _console.print(message, soft_wrap=True)


def prose(message: str, *, indent: int = 0) -> None:
    """Prints a paragraph. In a terminal, it is word-wrapped with a hanging indent."""
    if not _console.is_terminal:
        line(message)
        return
    wrapped = textwrap.wrap(
        message,
        _console.width,
        subsequent_indent=" " * indent,
        break_long_words=False,
        break_on_hyphens=False,
    )
    line("\n".join(wrapped))


def note(message: str) -> None:
    """Prints to standard error."""
    print(printable(message), file=sys.stderr)


def raw(value: bytes) -> None:
    """Prints bytes and a newline. The bytes are unchanged unless they go to a terminal."""
    if sys.stdout.isatty():
        value = printable(value.decode(errors="backslashreplace")).encode()
    sys.stdout.buffer.write(value + b"\n")
    sys.stdout.buffer.flush()


def table(*headings: str, title: str | None = None) -> Table:
    # Long host names wrap, so that no column is truncated.
    columns = (
        Column(heading, no_wrap="address" not in heading, overflow="fold") for heading in headings
    )
    return Table(*columns, title=title, title_style="dim")


def node_table(
    nodes: Iterable[tuple[str, str, NodeStatus | str]], title: str | None = None
) -> Table:
    """Builds a table from each node's ID, address, and status or failure reason."""
    rows = table("node", "address", "role", "term", "applied", "keys", "checksum", title=title)
    for name, address, status in nodes:
        if isinstance(status, str):
            rows.add_row(name, address, status, style="red")
            continue
        state = mapping(status.fields["state"])
        checksum = text(state["state"])[:_CHECKSUM_DIGITS]
        rows.add_row(
            name,
            address,
            status.role if status.phase == "serving" else status.phase,
            str(status.term),
            str(status.applied_index),
            str(status.keys),
            checksum,
            style="bold green" if status.is_leader else "",
        )
    return rows
