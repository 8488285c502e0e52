"""Translates `aclfile` and the `user` lines into the text of `kvstore --users-file`."""

import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from kvcluster.cli.redis_server.syntax import Directive
from kvcluster.text.files import without_byte_order_mark


def read_users(values: Mapping[str, str], directives: Sequence[Directive]) -> list[list[bytes]]:
    """Returns the words of each line, with hashed passwords. `kvstore` checks the rules."""
    lines = []
    if path := values.get("aclfile"):
        if directives:
            raise ValueError(f"{directives[0].place}: move this user into the aclfile")
        file = Path(values.get("dir", "."), path)
        text = without_byte_order_mark(file.read_bytes(), file)
        lines = [list(map(_hashed, line.split())) for line in text.splitlines()]
    for _, words, place in directives:
        rules = [_hashed(os.fsencode(word)) for word in words]
        if not any(rules[:1]) or any(len(r.split()) > 1 and r[:1] != b"(" for r in rules):
            raise ValueError(f"{place}: user needs a name, and then each rule as a separate word")
        lines.append([b"user", *b" ".join(rules).split()])
    if values.get("acl-pubsub-default") == "allchannels":
        return [[*line[:2], b"allchannels", *line[2:]] if line[1:] else line for line in lines]
    return lines


def default_rules(lines: Sequence[list[bytes]]) -> list[bytes]:
    return [rule.lower() for line in lines if line[:2] == [b"user", b"default"] for rule in line]


def replaces_password(lines: Sequence[list[bytes]], password: str) -> bool:
    """As in Redis, the passwords of the default user's line override requirepass."""
    hashes = [rule for rule in default_rules(lines) if rule.startswith(b"#")]
    return bool(password and hashes) and _hashed(b">" + os.fsencode(password)) not in hashes


def _hashed(rule: bytes) -> bytes:
    if rule[:1] not in (b">", b"<"):
        return rule
    import hashlib  # Loads OpenSSL, which most starts do not need.

    return (b"#" if rule[:1] == b">" else b"!") + hashlib.sha256(rule[1:]).hexdigest().encode()
