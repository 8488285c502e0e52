"""The entry point. Turns expected errors into one message and an exit code."""

import gc
import os
import sys

import redis

from kvcluster.cli import Exit
from kvcluster.cli.escaping import printable
from kvcluster.cli.redis_server.container import in_image
from kvcluster.cli.tls_hints import tls_hints
from kvcluster.errors import CommandError, NotLeader, StorageError, Timeout, Unavailable
from kvcluster.native.binaries import pip_install

_BAD_PATH = (FileNotFoundError, IsADirectoryError, NotADirectoryError, PermissionError)
_EXTRAS = {"lab": ("matplotlib", "starlette", "uvicorn")}
_LOGIN_ERRORS = {
    "NOAUTH": "the cluster requires a password. Use --password-file, and --user if needed",
    "WRONGPASS": "wrong user or password. Check --user and --password-file",
}


def main() -> None:
    try:
        from kvcluster.cli.app import app  # Slow enough to be interrupted.

        gc.freeze()
        gc.enable()
        app()
    except (redis.RedisError, ValueError, OSError, ImportError) as error:
        _report(_message(error), error)
        sys.exit(_exit_code(error))
    except KeyboardInterrupt as interrupt:
        _report("interrupted", interrupt)
        sys.exit(130)


def _report(message: str, error: BaseException) -> None:
    lines = [f"kvcluster: {message}", *getattr(error, "__notes__", ())]
    print(printable("\n".join(lines)), file=sys.stderr)


def _exit_code(error: Exception) -> Exit:
    if isinstance(error, Timeout):
        return Exit.UNKNOWN
    if isinstance(error, (NotLeader, Unavailable, StorageError)):
        return Exit.NOT_APPLIED
    if isinstance(error, (CommandError, ValueError, *_BAD_PATH)):
        return Exit.USAGE
    return Exit.FAILED


def _message(error: Exception) -> str:
    if isinstance(error, CommandError) and error.code in _LOGIN_ERRORS:
        has_default = in_image() and os.environ.get("REDISCLI_AUTH")
        return _LOGIN_ERRORS[error.code] + (", or REDISCLI_AUTH" if has_default else "")
    if isinstance(error, PermissionError) and error.filename is not None and in_image():
        return (
            f"{error.filename}: {error.strerror}. Give user {os.geteuid()} access, or use - for "
            "standard input or output"
        )
    if isinstance(error, OSError) and error.filename is not None:
        return f"{error.filename}: {error.strerror}"
    if isinstance(error, ModuleNotFoundError) and error.name:
        for extra, packages in _EXTRAS.items():
            if error.name.partition(".")[0] in packages:
                return (
                    f"this command needs the {extra} extra. Run: {pip_install(' '.join(packages))}"
                )
    hints = tls_hints(str(error)) if isinstance(error, (CommandError, Unavailable)) else []
    return "\n".join([str(error), *hints])
