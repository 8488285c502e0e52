"""Imports the `kvcluster` command once, and runs it in a new child for each line of input.

The imports take most of a second, far longer than a typical command. See `processes.kvcluster`.
"""

import ctypes
import gc
import json
import os
import sys

from typer.main import get_group

import kvcluster.cli.app
import kvcluster.cli.entry_point


def enter(namespaces: list[str]) -> None:
    """Joins the namespaces in order. `os.setns` requires Python 3.12."""
    for descriptor in [os.open(path, os.O_RDONLY) for path in namespaces]:
        if ctypes.CDLL(None, use_errno=True).setns(descriptor, 0) != 0:
            raise OSError(ctypes.get_errno(), f"cannot enter one of {namespaces}")
        os.close(descriptor)


# `dict` imports all commands. Typer imports more modules when it first parses arguments.
dict(get_group(kvcluster.cli.app.app).commands)["get"].make_context("get", ["key"])
gc.freeze()  # A collection in a child would copy every page.
for line in sys.stdin.buffer:
    if child := os.fork():
        print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), flush=True)
        continue
    sys.argv, directory, environment, streams, namespaces = json.loads(line)
    os.environ.clear()
    os.environ.update(environment)
    for descriptor, path in enumerate(streams):
        os.dup2(os.open(path, os.O_RDWR), descriptor)
    enter(namespaces)
    os.chdir(directory)
    kvcluster.cli.main()
    break
