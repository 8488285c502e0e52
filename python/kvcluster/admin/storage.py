"""Access to the locations of backups: files, standard streams and object storage."""

import errno
import fcntl
import io
import os
import re
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any, TypeAlias

from kvcluster.errors import Corruption, StorageError
from kvcluster.native.binaries import pip_install

Location: TypeAlias = str | os.PathLike[str]
"""A path, `-` for a standard stream, or an fsspec URL such as `s3://bucket/key`."""

# These packages raise errors that do not derive from OSError.
_STORAGE_PACKAGES = {"aiobotocore", "aiohttp", "botocore", "fsspec", "gcsfs", "google", "s3fs"}
_PARTIAL_FILE = re.compile(r"\.(.+)\.\w+\.part")
# S3 allows 10,000 parts. The 5 MiB of older versions of s3fs would limit a backup to 52 GB.
_UPLOAD_PART_BYTES = 50 << 20
# A node may share the disk, and its writes wait for all earlier requests to that disk.
_SYNC_BYTES = 1 << 20


def is_remote(location: Location) -> bool:
    return "://" in os.fspath(location)


def is_stream(location: Location) -> bool:
    return os.fspath(location) == "-"


def is_directory(location: Location) -> bool:
    """Returns whether a location ends with a slash or is an existing directory."""
    if os.fspath(location).endswith("/"):
        return True
    if not is_remote(location):
        return not is_stream(location) and Path(location).is_dir()
    # Credentials may allow access to an object but no listing.
    with _storage_errors("open", location), suppress(PermissionError):
        filesystem, path = _remote(location)
        return bool(filesystem.isdir(path))
    return False


def has_content(location: Location) -> bool:
    """Returns whether a location is a file that is not empty."""
    if not is_remote(location):
        file = Path(location)
        return not is_stream(location) and file.is_file() and file.stat().st_size > 0
    # Credentials may allow writing only.
    with _storage_errors("open", location), suppress(PermissionError, FileNotFoundError):
        filesystem, path = _remote(location)
        return bool(filesystem.size(path))
    return False


def make_directory(location: Location) -> None:
    """Creates a local directory if it is missing. Object storage needs none."""
    if not is_remote(location):
        with _storage_errors("create", location):
            Path(location).mkdir(parents=True, exist_ok=True)


@contextmanager
def locked(directory: Location, holder: str) -> Iterator[None]:
    """Creates a local directory and locks it. Object storage and some file systems have no locks.

    Raises:
        ValueError: Another process has the lock. The message calls it `holder`.
    """
    if is_remote(directory):
        yield
        return
    make_directory(directory)
    with _storage_errors("open", directory):
        descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            if isinstance(error, BlockingIOError):
                raise ValueError(
                    f"{directory} is in use by {holder}. Stop it, or use another directory"
                ) from None
        yield
    finally:
        os.close(descriptor)


def final_name(name: str) -> str:
    """Maps the temporary file of a killed writer to its intended name. Other names are kept."""
    match = _PARTIAL_FILE.fullmatch(name)
    return match[1] if match else name


def join(directory: Location, name: str) -> str:
    return f"{os.fspath(directory).rstrip('/')}/{name}"


@contextmanager
def writing(location: Location) -> Iterator[IO[bytes]]:
    """Opens a file that replaces `location` atomically, unless the block raises.

    Standard output is the exception: it is written at once.

    Raises:
        StorageError: The location cannot be written.
    """
    with _storage_errors("write", location):
        if is_stream(location):
            yield sys.stdout.buffer
            sys.stdout.buffer.flush()
        elif is_remote(location):
            # fsspec shares an instance, and with it the transaction, among all threads.
            is_shared = threading.current_thread() is threading.main_thread()
            filesystem, path = _remote(location, skip_instance_cache=not is_shared)
            with (
                filesystem.transaction,
                filesystem.open(path, "wb", block_size=_UPLOAD_PART_BYTES) as file,
            ):
                yield file
        else:
            with replacing(Path(location)) as file:
                yield file


class _SyncedFile(io.FileIO):
    def write(self, data: Any) -> int:
        count = super().write(memoryview(data)[:_SYNC_BYTES])
        os.fsync(self)
        return count


@contextmanager
def replacing(path: Path) -> Iterator[IO[bytes]]:
    """Replaces a local file atomically and durably. A link at `path` is replaced, not followed."""
    if path.is_dir():
        raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR))
    if path.is_char_device() or path.is_block_device() or path.is_fifo():
        raise OSError(errno.EINVAL, "Not a regular file")
    descriptor, name = tempfile.mkstemp(prefix=f".{path.name}.", suffix=".part", dir=path.parent)
    try:
        with io.BufferedWriter(_SyncedFile(descriptor, "wb"), _SYNC_BYTES) as file:
            yield file
            file.flush()
            os.fsync(descriptor)
        Path(name).replace(path)
    finally:
        Path(name).unlink(missing_ok=True)
    directory = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


@contextmanager
def reading(
    location: Location, *, readahead: int | None = None
) -> Iterator[Callable[[int], bytes]]:
    """Opens a location and yields its `read` method. Errors in the block name the location.

    `readahead` is the number of bytes to request from object storage in advance.

    Raises:
        StorageError: The location cannot be read.
    """
    with _storage_errors("read", location):
        try:
            if is_stream(location):
                yield sys.stdin.buffer.read
            elif is_remote(location):
                filesystem, path = _remote(location)
                with filesystem.open(path, "rb", block_size=readahead) as file:
                    yield file.read
            else:
                with Path(location).open("rb") as file:
                    yield file.read
        except Corruption as error:
            raise Corruption(f"cannot use {location}: {error}") from error


def read_file(location: Location) -> bytes:
    """Reads a small file in one request, so that it may be replaced concurrently."""
    with _storage_errors("read", location):
        if not is_remote(location):
            return Path(location).read_bytes()
        filesystem, path = _remote(location)
        return bytes(filesystem.cat_file(path))


def list_directory(location: Location) -> dict[str, int]:
    """Returns the size of each file, sorted by name. A missing directory counts as empty."""
    sizes = {}
    with _storage_errors("list", location), suppress(FileNotFoundError, NotADirectoryError):
        if is_remote(location):
            filesystem, path = _remote(location)
            for entry in filesystem.ls(path, detail=True):
                sizes[entry["name"].rpartition("/")[2]] = entry["size"]
        else:
            for file in Path(location).iterdir():
                with suppress(FileNotFoundError):  # A writer has renamed its temporary file.
                    sizes[file.name] = file.stat().st_size
    return dict(sorted(sizes.items()))


def delete(directory: Location, names: Sequence[str]) -> None:
    for location in (join(directory, name) for name in names):
        with _storage_errors("delete", location), suppress(FileNotFoundError):
            if is_remote(location):
                filesystem, path = _remote(location)
                filesystem.rm_file(path)  # A bulk delete would not report denied objects.
            else:
                Path(location).unlink()


@contextmanager
def _storage_errors(action: str, location: Location) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        package = type(error).__module__.partition(".")[0]
        if not isinstance(error, OSError) and package not in _STORAGE_PACKAGES:
            raise
        raise StorageError(f"cannot {action} {location}: {_reason(error, location)}") from error


def _reason(error: Exception, location: Location) -> str:
    if isinstance(error, FileNotFoundError) and is_remote(location):
        return "No such bucket or object"
    reason = str(getattr(error, "strerror", None) or error)
    if os.fspath(location).startswith("s3://") and getattr(error, "errno", None) is None:
        variables = "AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL"
        return f"{reason.rstrip('.')}. Check {variables}"
    return reason


def _remote(url: Location, *, skip_instance_cache: bool = False) -> tuple[Any, str]:
    try:
        import fsspec

        filesystem, path = fsspec.core.url_to_fs(
            os.fspath(url), use_listings_cache=False, skip_instance_cache=skip_instance_cache
        )
    except ImportError as error:
        command = pip_install("fsspec s3fs gcsfs")
        raise StorageError(
            f"cannot open {url}: {error}. For S3 or GCS, use the container image whose tag ends "
            f"in -remote, or run: {command}"
        ) from error
    except ValueError as error:
        raise StorageError(f"cannot open {url}: {error}") from error
    return filesystem, path
