"""The message format and the delivery checks."""

from __future__ import annotations

from collections.abc import Sequence, Set

from tests.harness.resp import pack

CHANNEL = b"news"


class ViolationError(Exception):
    """The cluster violated a guarantee of docs/reference/guarantees.md."""


def message(publisher: int, number: int) -> bytes:
    """Returns a payload. All payloads have the same length."""
    return b"%d:%09d" % (publisher, number)


def frame(payload: bytes) -> bytes:
    """Encodes a payload as the RESP2 message that a subscriber receives."""
    return pack([(b"message", CHANNEL, payload)])


END_MARKER = b"." * len(message(0, 0))
FRAME_BYTES = len(frame(END_MARKER))


def parse_payloads(stream: bytes | bytearray) -> list[bytes]:
    """Extracts the payloads from a subscriber's byte stream."""
    head, tail = frame(END_MARKER).split(END_MARKER)
    return bytes(stream).removeprefix(head).removesuffix(tail).split(tail + head)


def check_messages(
    arrived: Sequence[bytes], acknowledged: Sequence[Sequence[bytes]], unacknowledged: Set[bytes]
) -> int:
    """Checks that each acknowledged message arrived exactly once, in its publisher's order.

    Returns:
        The number of `unacknowledged` messages that arrived. Each may arrive at most once.
    """
    positions = {payload: position for position, payload in enumerate(arrived)}
    if len(positions) < len(arrived):
        raise ViolationError(f"{len(arrived) - len(positions)} messages were repeated")
    for sent in acknowledged:
        previous = -1
        for payload in sent:
            if payload not in positions:
                raise ViolationError(f"{payload!r} was acknowledged and lost")
            if positions[payload] < previous:
                raise ViolationError(f"{payload!r} overtook an earlier message")
            previous = positions.pop(payload)
    if unknown := positions.keys() - unacknowledged:
        raise ViolationError(f"{min(unknown)!r} was never published")
    return len(positions)
