"""Appends rising numbers to two lists at REDIS_URL, inside a container, until it is stopped.

For each acknowledged write, it prints the list, the number, and the monotonic times of the call and
of the reply. A client continues with the next number after an error.
"""

import itertools
import os
import signal
import sys
import threading
import time
from typing import Any

import redis

PAUSE_SECONDS = 0.02
# The second client has no timeout, as in many libraries. It hangs unless it is disconnected.
CLIENTS: dict[str, dict[str, Any]] = {"default": {}, "no-timeout": {"socket_timeout": None}}


def write(name: str, stop: threading.Event) -> None:
    client = redis.Redis.from_url(os.environ["REDIS_URL"], **CLIENTS[name])
    for number in itertools.count(time.monotonic_ns()):  # The numbers also rise across restarts.
        if stop.wait(PAUSE_SECONDS):
            return
        called = time.monotonic()
        try:
            client.rpush(name, number)
            sys.stdout.write(f"{name} {number} {called} {time.monotonic()}\n")
        except redis.RedisError as error:
            sys.stderr.write(f"{name}: {error!r}\n")


def main() -> None:
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    threads = [threading.Thread(target=write, args=(name, stop)) for name in CLIENTS]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


if __name__ == "__main__":
    main()
