"""Imports the `kvcluster` command once, and runs it in a new child for each line of input.

The imports take most of a second, far longer than a typical command. See `processes.kvcluster`.
"""

import gc
import json
import os
import sys

import kvcluster.cli.app
import kvcluster.cli.entry_point

gc.freeze()  # A collection in a child would copy every page.
for line in sys.stdin.buffer:
    if child := os.fork():
        print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), flush=True)
        continue
    sys.argv, directory, environment, streams = json.loads(line)
    os.chdir(directory)
    os.environ.clear()
    os.environ.update(environment)
    for descriptor, path in enumerate(streams):
        os.dup2(os.open(path, os.O_RDWR), descriptor)
    kvcluster.cli.main()
    break
