"""Writes the batches of an import with `KV.IMPORT`.

The cluster stores a position with each batch, and applies a batch only if the stored position is
that of its predecessor. Retries and failovers can therefore neither repeat nor reorder batches.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Literal, NamedTuple, TypeAlias

import hiredis

from kvcluster import _core
from kvcluster.admin.migration import cache_size
from kvcluster.client.replies import Reply, mapping, text
from kvcluster.client.sync import Client
from kvcluster.errors import CommandError, KvError, NoPermissionError

Existing: TypeAlias = Literal["refuse", "merge", "replace"]
"""What an import does if the cluster already has keys."""

NOT_EMPTY = (
    "the cluster is not empty. Use --replace to delete all its keys first, or "
    "--merge to keep them and overwrite only the keys that the source has"
)
OTHER_SOURCE = (
    "the cluster has an unfinished import from another source. End it with "
    "`kvcluster import --finish`, or use --replace to delete all keys"
)

_NOT_A_CLUSTER = "the target is not a kvcluster node. Check --nodes or --port"
_BEGIN_MODES = {"refuse": "EMPTY", "merge": "MERGE", "replace": "REPLACE"}
_EXPLANATIONS = {
    "IMPORTNOTEMPTY": NOT_EMPTY,
    "IMPORTCONFLICT": "another importer has taken over, or the import was ended with --finish",
    "IMPORTLAPSED": "the import was interrupted for more than an hour, so keys may have expired "
    "too early. Start over with --replace",
}


class ImportFailed(KvError):  # noqa: N818 - named like NodeFailed.
    """An import cannot start or continue. The message states why, and what was imported."""


@dataclass(frozen=True)
class ImportRecord:
    """The cluster's record of an unfinished import.

    Attributes:
        position: The position of the last batch.
        state: `active`, `lapsed` or `failed`.
        error: The cause of a failure.
        merged: Whether the import began on existing keys.
        other_writes: Whether another client has written since the import began.
        deleted_keys: The number of keys that DEL has deleted, if the import is merged.
    """

    position: bytes
    state: str
    error: str
    merged: bool
    other_writes: bool
    deleted_keys: int


class Batch(NamedTuple):
    """RESP commands that start in database 0, and the unique position that follows them."""

    commands: bytes
    position: bytes


def encode(*words: bytes) -> bytes:
    """Encodes one command of a batch."""
    # The stub of hiredis allows only commands without arguments.
    return bytes(hiredis.pack_command(words))  # type: ignore[arg-type]


class BatchWriter:
    """Writes one import. Its methods raise `ImportFailed` and the errors of the client.

    Attributes:
        position: The position of the last batch that is known to be applied.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        self.position = b""

    @cached_property
    def max_request_bytes(self) -> int:
        """The cluster's limit, or the default if the user may not read it."""
        try:
            settings = mapping(self._client.config_get("max-request-bytes"))
        except NoPermissionError:
            return _core.migrate.DEFAULT_MAX_REQUEST_BYTES
        except CommandError as error:
            raise _explained(error) from None
        return int(settings["max-request-bytes"])

    def record(self) -> ImportRecord | None:
        """Returns the record of the unfinished import, if there is one."""
        reply = self._call("STATUS")
        if reply is None:
            return None
        fields = mapping(reply)
        return ImportRecord(
            position=fields["position"],
            state=text(fields["state"]),
            error=fields["error"].decode(errors="backslashreplace"),
            merged=bool(fields["merged"]),
            other_writes=bool(fields["other_writes"]),
            deleted_keys=fields["deleted_keys"],
        )

    def begin(self, position: bytes, existing: Existing) -> None:
        """Starts a new import, which supersedes any other."""
        record = self.record()
        self.position = record.position if record else b""
        self._begin(position, _BEGIN_MODES[existing])
        if existing == "replace":
            self.write(encode(b"FUNCTION", b"FLUSH"), position + b" 0")

    def resume(self, record: ImportRecord) -> None:
        """Continues an unfinished import."""
        self.position = record.position

    def restart(self, position: bytes) -> None:
        """Deletes the data of the begun or resumed import. Fails if the cluster has other data."""
        self._begin(position, "RELOAD")

    def write(self, commands: bytes, position: bytes) -> None:
        """Applies one batch atomically."""
        self.write_all([Batch(commands, position)])

    def write_all(self, batches: Sequence[Batch]) -> None:
        """Applies batches in order, without waiting for each."""
        while (error := self._send(batches)) is not None:
            # A failover can reorder a pipeline. The cluster then refuses the batches after the gap.
            record = self.record() if error.status_code == "IMPORTCONFLICT" else None
            positions = [batch.position for batch in batches]
            if record is None or record.position not in positions:
                raise _explained(error)
            self.resume(record)
            batches = batches[positions.index(record.position) + 1 :]

    def require_room(self) -> None:
        """Fails if the end of the import, which suspends eviction, would evict keys."""
        with suppress(NoPermissionError):
            info = self._client.info("memory", "persistence")
            size, quota, policy = info["data_bytes"], info["maxmemory"], info["maxmemory_policy"]
            if cache_size.would_evict(size, quota, policy):
                raise ImportFailed(
                    f"the import was not ended, because {policy} would then evict keys. The data "
                    f"takes {size:,} bytes, and maxmemory is {quota:,}. Within an hour, run "
                    f"`CONFIG SET maxmemory {cache_size.maxmemory_mib(size)}mb`, and try again"
                )

    def finish(self) -> None:
        """Ends this import."""
        self._call("FINISH", self.position)

    def _begin(self, position: bytes, mode: str) -> None:
        self._call("BEGIN", self.position, position, mode)
        self.position = position

    def _call(self, *arguments: str | bytes) -> Reply:
        try:
            return self._client.execute_command("KV.IMPORT", *arguments, NEVER_DECODE=True)
        except CommandError as error:
            raise _explained(error) from None

    def _send(self, batches: Sequence[Batch]) -> KvError | None:
        """Returns the error of the first batch that fails."""
        with self._client.pipeline(transaction=False) as pipeline:
            expected = self.position
            for commands, position in batches:
                pipeline.execute_command("KV.IMPORT", "APPLY", expected, position, commands)
                expected = position
            results = pipeline.execute(raise_on_error=False)
        for batch, result in zip(batches, results, strict=True):
            if isinstance(result, KvError):
                return result
            self.position = batch.position
        return None


def _explained(error: KvError) -> KvError:
    if str(error).startswith("unknown command"):
        return ImportFailed(_NOT_A_CLUSTER)
    if not (isinstance(error, CommandError) and error.code.startswith("IMPORT")):
        return error
    cause = str(error).removeprefix(f"{error.code} ")
    return ImportFailed(_EXPLANATIONS.get(error.code, cause), error.reply)
