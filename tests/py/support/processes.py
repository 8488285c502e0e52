"""Starts child processes."""

import atexit
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import warnings
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import cache
from pathlib import Path

# The limit of a wait that only a bug can exhaust. pytest's timeout covers child processes.
HANG_SECONDS = 120


@contextmanager
def forked_child() -> Iterator[None]:
    """Keeps an idle forked child, with its inherited descriptors, alive during the block."""
    read_fd, write_fd = os.pipe()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # This process has threads.
        child = os.fork()
    if child == 0:
        os.close(write_fd)
        os.read(read_fd, 1)
        os._exit(0)
    os.close(read_fd)
    try:
        yield
    finally:
        os.close(write_fd)
        os.waitpid(child, 0)


def run_tool(
    name: str, *args: str, timeout: float | None = None
) -> subprocess.CompletedProcess[str]:
    program = shutil.which(name)
    assert program is not None, f"{name} is required: apt-get install redis-tools"
    return subprocess.run([program, *args], capture_output=True, text=True, timeout=timeout)


@cache
def _fork_server() -> subprocess.Popen[str]:
    command = [sys.executable, "-P", str(Path(__file__).with_name("fork_server.py"))]
    server = subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, process_group=0
    )
    atexit.register(server.communicate)
    return server


def kvcluster(
    *args: object, cwd: Path | None = None, stdin: str = "", namespaces: Sequence[str] = ()
) -> subprocess.CompletedProcess[str]:
    """Runs the command in a process of its own, whose streams are files. Not thread-safe.

    `namespaces` lists the files in /proc of the namespaces that the process joins.
    """
    server, argv = _fork_server(), ["kvcluster", *map(str, args)]
    assert server.stdout is not None
    with ExitStack() as stack:
        files = [stack.enter_context(tempfile.TemporaryFile()) for _ in range(3)]
        streams = [Path(f"/proc/{os.getpid()}/fd/{file.fileno()}") for file in files]
        streams[0].write_text(stdin)
        request = argv, (cwd or Path()).absolute(), dict(os.environ), streams, namespaces
        try:
            print(json.dumps(request, default=str), file=server.stdin, flush=True)
            code = int(server.stdout.readline())
        except BaseException:  # The command may still be running.
            _fork_server.cache_clear()
            os.killpg(server.pid, signal.SIGKILL)
            raise
        output, errors = (stream.read_text(errors="replace") for stream in streams[1:])
    return subprocess.CompletedProcess(argv, code, output, errors)
