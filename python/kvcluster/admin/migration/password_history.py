"""Keeps a node's record of its configured passwords when its data directory is rebuilt.

Without the record, a password that changes at the next start would stay valid.
"""

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from kvcluster.admin.migration.redis_files import replace_file

_FILE = "PASSWORDS"  # See docs/internals/format.md.


def copy_password_history(sources: Iterable[Path], target: Path) -> None:
    """Skips an unreadable file, because the warning `extra_passwords` covers that case."""
    hashes = b""
    for source in sources:
        # Root may run this for another user, who must not obtain the target of a link.
        with (
            suppress(OSError),
            os.fdopen(os.open(source / _FILE, os.O_RDONLY | os.O_NOFOLLOW), "rb") as file,
        ):
            hashes += file.read()
    if hashes:
        replace_file(target / _FILE, hashes)
        (target / _FILE).chmod(0o600)
