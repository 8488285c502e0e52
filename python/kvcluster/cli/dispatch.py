"""Runs `kvcluster redis-server` without importing the other commands, which would delay it."""

import gc
import sys


def main() -> None:
    if sys.argv[1:2] == ["redis-server"]:
        from kvcluster.cli.redis_server import start

        start.main(sys.argv[2:])
    else:
        gc.disable()  # Until the imports are done. They create many objects and little garbage.
        from kvcluster.cli import entry_point

        entry_point.main()
