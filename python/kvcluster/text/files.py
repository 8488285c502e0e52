"""Text files that people edit."""

import codecs


def without_byte_order_mark(content: bytes, name: object) -> bytes:
    """Raises ValueError if `content` cannot be UTF-8 text."""
    if b"\0" in content:
        raise ValueError(f"{name} has NUL bytes, as UTF-16 does. Save it as text in UTF-8")
    return content.removeprefix(codecs.BOM_UTF8)
