"""The command `kvcluster`."""

from __future__ import annotations

import sys
from enum import IntEnum

from kvcluster.errors import (
    CommandError,
    KvError,
    NotLeader,
    StorageError,
    Timeout,
    Unavailable,
)

_WRONG_PATH = (FileNotFoundError, IsADirectoryError, NotADirectoryError, PermissionError)
_ABOUT_PASSWORDS = {
    "NOAUTH": "the cluster wants a password: name the file that has it with --password-file, and "
    "with --user whose it is, if not default's",
    "WRONGPASS": "the cluster has another password than the first line of --password-file, or no "
    "such --user",
}


class Exit(IntEnum):
    """Exit codes; those of keys are the ones of kv_client."""

    DONE = 0
    FAILED = 1  # a check failed; of keys: not found
    USAGE = 2
    NOT_APPLIED = 3
    UNKNOWN = 4


def exit_code_of(error: Exception) -> Exit:
    """What an error means for the shell."""
    if isinstance(error, Timeout):
        return Exit.UNKNOWN
    if isinstance(error, (NotLeader, Unavailable, StorageError)):
        return Exit.NOT_APPLIED
    if isinstance(error, (CommandError, ValueError, *_WRONG_PATH)):
        return Exit.USAGE
    return Exit.FAILED


def sentence_of(error: Exception) -> str:
    """What an error says to who called a command."""
    if isinstance(error, CommandError) and error.code in _ABOUT_PASSWORDS:
        return _ABOUT_PASSWORDS[error.code]
    if isinstance(error, OSError) and error.filename is not None:
        return f"{error.filename}: {error.strerror}"
    return str(error)


def main() -> None:
    """Runs the command line. An expected error is one clear line and an exit code."""
    try:
        from kvcluster.cli.app import app

        app()
    except (KvError, ValueError, OSError, ImportError) as error:
        print(f"kvcluster: {sentence_of(error)}", file=sys.stderr)
        sys.exit(exit_code_of(error))
    except KeyboardInterrupt:
        print("kvcluster: interrupted", file=sys.stderr)
        sys.exit(130)
