"""Changes files at random, and records which contents the file system may have afterwards."""

from __future__ import annotations

import errno
import os
import random
import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from concurrent.futures import Executor, ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context
from pathlib import Path

# All writers share these directories, so the transactions of different mounts conflict.
DIRECTORIES = ("a", "b", "c")
# A file stays within one page, so the kernel does not split a write.
_MAX_OPERATIONS, _WRITE_BYTES = 12, 256

# The contents of files by relative path. None is an empty directory.
Files = dict[str, bytes | None]


class Writer:
    """Picks a new name, and runs a few operations on the entries of that name in `DIRECTORIES`.

    An operation that returns an error has an unknown outcome. Its name is not used again.

    Attributes:
        allowed: the possible states for each name. There are two after an unknown outcome.
        unknown: the number of unknown outcomes by error code.
    """

    def __init__(self, mount: Path, seed: int) -> None:
        self._mount, self._seed, self._random = mount, seed, random.Random(seed)
        self.allowed: dict[str, list[Files]] = {}
        self.acknowledged = 0
        self.unknown: Counter[str] = Counter()

    def run(self, stop: threading.Event) -> None:
        # Another process opens the files. Otherwise, a restarting node would inherit them, and
        # would block in close() until the cluster is available.
        with ProcessPoolExecutor(1, get_context("spawn")) as process:
            while not stop.is_set():
                name = f"{self._seed}-{len(self.allowed)}"
                self.allowed[name] = self._change(name, process)

    def _change(self, name: str, process: Executor) -> list[Files]:
        files: Files = {}
        for _ in range(self._random.randint(1, _MAX_OPERATIONS)):
            operation, result = self._random.choice(self._operations(name, files))
            try:
                process.submit(operation).result()
            except OSError as error:
                self.unknown[errno.errorcode[error.errno or errno.EIO]] += 1
                return [files, result]
            files = result
            self.acknowledged += 1
        return [files]

    def _operations(self, name: str, files: Files) -> list[tuple[Callable[[], object], Files]]:
        """Returns the valid operations on a random path, each with the state after it."""
        source, target = (f"{each}/{name}" for each in self._random.sample(DIRECTORIES, 2))
        path = self._mount / source
        if source not in files:
            create = partial(path.touch, exist_ok=False), files | {source: b""}
            return [create, create, (path.mkdir, files | {source: None})]
        others, data = dict(files), self._random.randbytes(_WRITE_BYTES)
        content = others.pop(source)
        operations: list[tuple[Callable[[], object], Files]]
        if content is None:
            operations = [(path.rmdir, others)]
        else:
            append = partial(_append, path, data), files | {source: content + data}
            operations = [append, append, (path.unlink, others)]
        # A rename can replace only an entry of the same type.
        if type(files.get(target, content)) is type(content):
            rename = partial(path.rename, self._mount / target)
            operations.append((rename, others | {target: content}))
        return operations


def _append(path: Path, data: bytes) -> None:
    # Without O_CREAT, because that would recreate a lost file.
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_APPEND), "wb", buffering=0) as file:
        file.write(data)
        os.fsync(file)


def differences(mount: Path, writers: Iterable[Writer]) -> list[str]:
    """Reads all files, and describes each name whose state is not allowed."""
    allowed = {name: states for writer in writers for name, states in writer.allowed.items()}
    found: dict[str, Files] = defaultdict(dict)
    for directory in DIRECTORIES:
        for path in (mount / directory).iterdir():
            content = None if path.is_dir() else path.read_bytes()
            found[path.name][f"{directory}/{path.name}"] = content
    return [
        f"found {_brief(found[name])}, expected {' or '.join(map(_brief, states))}"
        for name in sorted({*allowed, *found})
        if found[name] not in (states := allowed.get(name, [{}]))
    ]


def _brief(files: Files) -> str:
    return str({path: data and (len(data), data[-4:].hex()) for path, data in files.items()})
