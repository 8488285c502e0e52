"""Backups of a running cluster."""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress

import redis
from redis.backoff import ConstantBackoff
from redis.exceptions import AuthenticationError, NoPermissionError
from redis.retry import Retry

from kvcluster.admin.backup import BackupWriter
from kvcluster.admin.encryption import encrypting
from kvcluster.admin.storage import Location, is_stream, writing
from kvcluster.client.directory import Address, format_address
from kvcluster.client.error_reply import ErrorReply
from kvcluster.client.redis_versions import read_response
from kvcluster.client.replies import NodeStatus, Reply, mapping, node_status, text
from kvcluster.client.sync import Client
from kvcluster.errors import StorageError, Unavailable, from_reply
from kvcluster.native.backup import BackupInfo

# The node writes a checkpoint first, and may have to wait for one that is in progress.
_BEGIN_TIMEOUT_SECONDS = 300.0
_READ_TIMEOUT_SECONDS = 60.0
_COMPACTION_TIMEOUT_SECONDS = 3600.0
# A backup outlives its connection, so reconnecting is cheaper than starting over on another node.
_RECONNECT = Retry(ConstantBackoff(0.5), retries=10)


def take_backup(
    client: Client,
    target: Location,
    *,
    cluster: str | None = None,
    recipients: Sequence[str] = (),
    progress: Callable[[int, int], object] | None = None,
) -> BackupInfo:
    """Writes a consistent backup that includes every write acknowledged before the call.

    A follower provides the data if possible. If it fails, the backup starts over on another node.

    Args:
        client: A client of the cluster.
        target: A file, `-` for standard output, or a URL such as `s3://bucket/key`. An existing
            file is replaced only when the backup is complete.
        cluster: The ID that the cluster must have, in hex. Data of another cluster is not stored.
        recipients: The age public keys to encrypt to. The default is no encryption.
        progress: Called with the bytes received so far and the estimated total.

    Raises:
        Unavailable: No node could provide a backup. The message has each node's reason.
        CommandError: The user may not take backups.
        StorageError: The target cannot be written.

    >>> take_backup(client, "monday.kvbackup").keys  # doctest: +SKIP
    1200
    """
    client.dbsize()  # Finds the leader, whose commit index covers every acknowledged write.
    failures: list[str] = []
    sources = _sources(client, failures)
    min_index = max((status.commit_index for _, status in sources), default=0)
    for address, _ in sources:
        received = 0
        try:
            with (
                writing(target) as stored,
                encrypting(stored, recipients) as file,
                client.node_client(address) as node,
            ):
                writer = BackupWriter(file)
                begin = "KV.BACKUP", "BEGIN", min_index
                begun = mapping(_call(node, *begin, timeout=_BEGIN_TIMEOUT_SECONDS))
                for chunk in _chunks(node, begun["backup"]):
                    writer.write(chunk)
                    received += len(chunk)
                    if progress is not None:
                        progress(received, max(begun["about_bytes"], received))
                info = writer.finish(text(begun.get("settings", "")))
                if cluster not in (None, info.cluster):
                    raise Unavailable(f"the node belongs to cluster {info.cluster}, not {cluster}")
                return info
        except StorageError:
            raise
        except redis.RedisError as error:  # Includes Corruption.
            failures.append(_node_failure(address, error))
            if received and is_stream(target):
                raise StorageError(
                    f"the backup on standard output is incomplete: {failures[-1]}"
                ) from error
    raise Unavailable(f"no node could provide a backup: {'; '.join(failures)}")


def cluster_id(client: Client) -> str:
    """Returns the ID of a running cluster, in hex."""
    client.dbsize()  # Waits until the cluster has formed.
    return text(client.status().fields["cluster_id"])


def record_backup(client: Client) -> None:
    """Sets `kvcluster_last_backup_timestamp_seconds` to now. Call it once a backup is stored.

    >>> record_backup(client)  # doctest: +SKIP
    """
    client.execute_command("KV.BACKUP", "STORED")


def _sources(client: Client, failures: list[str]) -> list[tuple[Address, NodeStatus]]:
    """Returns the reachable nodes, followers first, and adds the others to `failures`."""
    by_id = {}  # A node may be known under several addresses.
    for address in client.nodes:
        try:
            with client.node_client(address) as node:
                status = node_status(_call(node, "KV.STATUS"))
            by_id[status.id] = address, status
        except redis.RedisError as error:
            failures.append(_node_failure(address, error))
    return sorted(by_id.values(), key=lambda source: source[1].role == "leader")


def _node_failure(address: Address, error: Exception) -> str:
    """Describes an error. Raises CommandError if every other node would refuse the user too."""
    if isinstance(error, (AuthenticationError, NoPermissionError)):
        raise from_reply(ErrorReply.from_exception(error)) from error
    return f"{format_address(address)}: {error}"


def _chunks(node: redis.Redis, backup: int) -> Iterator[bytes]:
    offset = 0
    while chunk := _read(node, backup, offset):
        yield chunk
        offset += len(chunk)
    with suppress(redis.ConnectionError, redis.TimeoutError):  # The data is complete.
        _call(node, "KV.BACKUP", "END", backup)


def _read(node: redis.Redis, backup: int, offset: int) -> Reply:
    try:
        return _call(node, "KV.BACKUP", "READ", backup, offset)
    except (redis.ConnectionError, redis.TimeoutError):
        pool = node.connection_pool
        pool.release(_RECONNECT.call_with_retry(pool.get_connection, lambda _: None))
    deadline = time.monotonic() + _COMPACTION_TIMEOUT_SECONDS
    while True:
        try:
            return _call(node, "KV.BACKUP", "READ", backup, offset)
        except redis.ResponseError as error:
            # The first request may still be waiting for a compaction.
            if "another chunk" not in str(error) or time.monotonic() > deadline:
                raise
        time.sleep(0.5)


def _call(node: redis.Redis, *command: str | int, timeout: float = _READ_TIMEOUT_SECONDS) -> Reply:
    connection = node.connection_pool.get_connection()
    try:
        connection.send_command(*command)
        return read_response(connection, timeout)
    finally:
        node.connection_pool.release(connection)
