"""The result of a comparison."""

from dataclasses import dataclass
from enum import StrEnum

_MAX_QUOTED_BYTES = 200


class DifferenceKind(StrEnum):
    """What differs between two servers."""

    MISSING = "missing"  # Only the source has the key.
    EXTRA = "extra"  # Only the target has the key.
    TYPE = "type"
    VALUE = "value"
    TTL = "ttl"
    FIELD_TTL = "field-ttl"
    GROUP = "group"  # Consumer groups, their positions and their pending messages.
    CONSUMER = "consumer"  # Consumer names and delivery counts.
    FUNCTION = "function"


@dataclass(frozen=True, slots=True)
class Difference:
    """The first difference of one kind in a key, a database or a function library.

    Attributes:
        db: The database in the source, or None for a function library.
        key: The name of the key or library, or None for a whole database.
        detail: A description for people.
    """

    kind: DifferenceKind
    db: int | None
    key: bytes | None
    detail: str

    def __str__(self) -> str:
        scope = "library" if self.db is None else f"db {self.db}"
        name = "" if self.key is None else f" {quote(self.key)}"
        return f"{self.kind:9} {scope}{name}: {self.detail}"


def quote(value: object) -> str:
    """Formats a name or a reply as one short, printable line."""
    if not isinstance(value, bytes):
        return "none" if value is None else str(value)
    head = value[:_MAX_QUOTED_BYTES]
    try:
        text = repr(head.decode())
    except UnicodeDecodeError:
        text = repr(head).removeprefix("b")
    return text if head == value else f"{text}..."


def contrast(source: object, target: object) -> str:
    return f"{quote(source)} in the source, {quote(target)} in the target"


def only_in(*, source: bool) -> str:
    return f"only in the {'source' if source else 'target'}"
