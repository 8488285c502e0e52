"""The files that Redis would load, and which of them the node has written.

The node lists its dumps in its data directory. With `appendonly yes`, Redis ignores a dump, so the
node also leaves a manifest. The manifest never changes. Its only file is a hard link to the dump,
which exists only while the dump is current. Without that file, Redis refuses to start.

Files are recognized by their contents, because a copied volume has other times and inodes.
Several servers can share a directory, so files of another `appendfilename` are left alone.
"""

import os
import re
from dataclasses import dataclass
from pathlib import Path

DATA_DIRECTORY = "kvcluster"
# Files in the data directory. See docs/internals/format.md.
OWN_DUMPS, NEEDS_PASSWORD, TEMPORARY_MARK = "dumps", "NEEDS_PASSWORD", "TEMPORARY"
LINK_NAME = "written-when-kvcluster-stops.rdb"  # Redis logs this name when it refuses to start.
MANIFEST = f"file {LINK_NAME} seq 1 type b\n".encode()
# Redis 6 reads neither the manifest nor the dump, and would start empty without its own file.
SINGLE_AOF = b"kvcluster has loaded this file. Its data needs Redis 7.0 or later.\n"
TEMPORARY = "kvcluster.tmp"
_CHECKSUM_BYTES = 8


@dataclass(frozen=True)
class RedisFiles:
    """The paths that Redis's settings select. `dump` is None if `dbfilename` is empty."""

    directory: Path
    data_dir: Path
    dump: Path | None
    single_aof: Path
    aof_directory: Path

    @property
    def manifest(self) -> Path:
        return self.aof_directory / f"{self.single_aof.name}.manifest"

    @property
    def link(self) -> Path:
        return self.aof_directory / LINK_NAME

    def foreign(self) -> list[Path]:
        """Returns the paths that are not as the node left them."""
        paths = (self.dump, self.single_aof, self.aof_directory)
        return [path for path in paths if path and self.foreign_files(path)]

    def foreign_files(self, path: Path) -> list[Path]:
        return [file for file in self.files_at(path) if not self.is_own(file)]

    def files_at(self, path: Path) -> list[Path]:
        """Like `files_in`, but leaves out the append-only files of other servers."""
        if path != self.aof_directory:
            return files_in(path)
        name = re.escape(self.single_aof.name)
        pattern = rf"{name}(\.manifest|\.\d+\.(base|incr)\.(rdb|aof))?|temp-{name}\.(manifest|incr)"
        return [f for f in files_in(path) if f == self.link or re.fullmatch(pattern, f.name)]

    def other_manifests(self) -> list[Path]:
        own = self.files_at(self.aof_directory)
        return [file for file in sorted(self.aof_directory.glob("*.manifest")) if file not in own]

    def link_user(self) -> Path | None:
        """Returns the manifest of another server that went back to Redis and needs the link."""
        for file in self.other_manifests() if self.link.exists() else []:
            is_unused = self.is_own(file) and self.is_own(self.link)  # appendfilename has changed.
            if (
                not is_unused
                and os.access(file, os.R_OK)
                and LINK_NAME.encode() in file.read_bytes()
            ):
                return file
        return None

    def is_own(self, file: Path) -> bool:
        if file in (self.dump, self.link):
            return is_own_dump(file, self.data_dir)
        expected = MANIFEST if file.suffix == ".manifest" else SINGLE_AOF
        return has_content(file, expected)

    def write_manifest(self) -> None:
        """Requires: the directory has no data that is still needed."""
        if self.is_own(self.manifest):
            return
        self.aof_directory.mkdir(exist_ok=True)
        replace_file(self.manifest, MANIFEST)
        sync(self.directory)


def last_settings(data_dir: Path) -> str:
    """Returns what the node's last start, or its restored backup, has recorded of its settings."""
    file = data_dir / "SETTINGS"
    return file.read_text("ascii", errors="ignore") if file.exists() else ""


def is_own_dump(dump: Path, data_dir: Path) -> bool:
    """Returns whether `dump` is the last dump of the node that uses `data_dir`."""
    try:
        return dump_line(dump) in (data_dir / OWN_DUMPS).read_bytes().splitlines(keepends=True)
    except OSError:  # The node can read its own dump, which is longer than a checksum.
        return False


def dump_line(dump: Path) -> bytes:
    with dump.open("rb") as file:
        size = file.seek(-_CHECKSUM_BYTES, os.SEEK_END) + _CHECKSUM_BYTES
        return f"{size} {file.read().hex()}\n".encode()


def has_content(file: Path, content: bytes) -> bool:
    return file.is_file() and file.stat().st_size == len(content) and file.read_bytes() == content


def files_in(path: Path) -> list[Path]:
    """Returns the files of a directory, or else `path` itself if it exists."""
    return sorted(filter(Path.is_file, path.iterdir() if path.is_dir() else [path]))


def replace_file(file: Path, content: bytes) -> None:
    temporary = file.with_name(TEMPORARY)
    temporary.write_bytes(content)
    sync(temporary)
    temporary.rename(file)
    sync(file.parent)


def sync(*paths: Path) -> None:
    for path in paths:
        descriptor = os.open(path, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
