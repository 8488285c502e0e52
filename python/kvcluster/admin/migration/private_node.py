"""Converts Redis's files with a temporary node, which runs in this process and has no other client.

The commands of an append-only file can be checked only by running them. They also assume that no
other keys exist, which is not true of a cluster that an import merges into.
"""

import secrets
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import IO

from kvcluster import _core
from kvcluster.admin.migration.append_only import find_files, replay
from kvcluster.admin.migration.snapshot import Databases, Progress, RdbReport
from kvcluster.admin.migration.writer import ImportFailed
from kvcluster.client.sync import Client
from kvcluster.errors import KvError
from kvcluster.native.backup import new_directory
from kvcluster.native.node import Limits, Node

_TIMEOUT_SECONDS = 120
_MAX_REQUEST_BYTES = 128 << 20  # The highest value of the setting.


@dataclass(frozen=True)
class LoadedDirectory:
    """A data directory that has the data of Redis's files."""

    path: Path
    keys: int
    data_bytes: int
    warnings: Sequence[str]
    users: Sequence[str]
    settings: Sequence[str]


def build_directory(
    source: Path,
    scratch: Path,
    node: int,
    progress: Progress,
    *,
    torn_end: bool,
    users: Mapping[bytes, bytes] = {},
    settings: Mapping[str, str] = {},
) -> LoadedDirectory:
    """Creates a data directory in `scratch`. Like a restored one, it has no members yet."""
    with private_node(scratch / "node") as client:
        report = replay(client, find_files(source), progress, torn_end=torn_end)
        keys = sum(database["keys"] for database in client.info("keyspace").values())
        data_bytes = client.info("persistence")["data_bytes"]
        for setting in settings.items():
            client.execute_command("CONFIG", "SET", *setting)
        client.save()  # Without a checkpoint, `_state` would apply all the data again.
        _create_users(client, users)
    with new_directory(scratch / "data", node, 0) as restore:
        _state(scratch / "node").write_to(_counted(restore.feed, progress))
        restore.finish()
    omissions = [f"Metadata left out: {omission}" for omission in report.skipped_metadata]
    warnings = [*report.warnings, *omissions]
    names = [n.decode(errors="replace") for n in users if n != b"kv.users-file"]  # kHistoryUser
    if 0 < (quota := int(settings.get("max-data-bytes") or 0)) < data_bytes:
        warnings.append(
            f"the data takes {data_bytes:,} bytes, but the stored maxmemory is {quota:,}. The node "
            "evicts keys or refuses writes. To keep all keys, raise it, and restore again"
        )
    return LoadedDirectory(scratch / "data", keys, data_bytes, warnings, names, list(settings))


def write_snapshot(
    paths: Sequence[Path],
    output: IO[bytes],
    progress: Progress,
    databases: Databases,
    *,
    skip_unsupported: bool,
) -> RdbReport:
    """Writes the result of append-only files as an RDB file. Returns the report of `replay`."""
    with TemporaryDirectory(prefix="kvcluster-import-") as scratch:
        with private_node(Path(scratch)) as client:
            report = replay(
                client, paths, progress, databases=databases, skip_unsupported=skip_unsupported
            )
            client.save()
        now_ms = time.time_ns() // 1_000_000
        sink = _counted(output.write, progress)
        _state(Path(scratch)).write_rdb(now_ms, False, sink)
    return report


@contextmanager
def private_node(data_dir: Path) -> Iterator[Client]:
    password = secrets.token_hex(32)
    # An abstract Unix socket needs neither a TCP port nor a file system that supports sockets.
    path = f"\0kvcluster-{secrets.token_hex(16)}"
    limits = Limits(
        max_request_bytes=_MAX_REQUEST_BYTES, max_execution_time_us=_TIMEOUT_SECONDS * 1_000_000
    )
    with (
        Node(
            1,
            data_dir=data_dir,
            port=None,
            unixsocket=path,
            password=password,
            limits=limits,
            log_level="error",
        ) as node,
        Client(
            [node.address],
            password=password,
            timeout=_TIMEOUT_SECONDS,
            attempt_timeout=_TIMEOUT_SECONDS,
        ) as client,
    ):
        try:
            yield client
        except BaseException as error:
            vars(error).pop("__notes__", None)  # They describe data that is now discarded.
            if isinstance(error, KvError) and not isinstance(error, ImportFailed):
                raise ImportFailed(
                    f"the temporary node in {data_dir} failed: {node.failed or error}"
                ) from error
            raise


def _create_users(client: Client, users: Mapping[bytes, bytes]) -> None:
    # The default user comes last, because its rules may lock this client out.
    for name in sorted(users, key=lambda name: name == b"default"):
        rules = [b"reset", *users[name].split(b" ")]
        if name == b"default" and b"nopass" in rules:  # It has that rule, but the node refuses it.
            rules = [b"resetkeys", *(rule for rule in rules if rule not in (b"reset", b"nopass"))]
        client.execute_command("ACL", "SETUSER", name, *rules)


def _state(data_dir: Path) -> _core.backup.Directory:
    state = _core.backup.Directory(str(data_dir))
    state.apply_log()
    return state


def _counted(sink: Callable[[bytes], object], progress: Progress) -> Callable[[bytes], None]:
    written = 0

    def write(chunk: bytes) -> None:
        nonlocal written
        sink(chunk)
        written += len(chunk)
        progress("Writing", written, None)

    return write
