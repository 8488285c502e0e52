"""Uses REDIS_URL for lists, sessions and expiry events, inside a container, until it is stopped.

For each operation that succeeds, it prints the client, a rising number, and the monotonic times of
the call and of the reply. A client continues with the next number after an error.
"""

import itertools
import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from functools import partial

import redis

PAUSE_SECONDS = 0.02


def store_session(client: redis.Redis, number: int) -> None:
    client.set(f"session:{number}", "user", ex=3600)


def await_expiry(client: redis.Redis, number: int) -> None:
    """Depends on `notify-keyspace-events` in the server's command line."""
    with client.pubsub() as events:
        events.subscribe("__keyevent@0__:expired")
        events.get_message(timeout=2)
        client.set(f"timer:{number}", "", px=50)
        while message := events.get_message(timeout=2):
            if message["data"] == f"timer:{number}".encode():
                return
    raise redis.TimeoutError("no expiry event")


def append(name: str, client: redis.Redis, number: int) -> None:
    client.rpush(name, number)


LISTS = ("default", "no-timeout")
CLIENTS: dict[str, Callable[[redis.Redis, int], None]] = {
    **{name: partial(append, name) for name in LISTS},
    "sessions": store_session,
    "expiry": await_expiry,
}


def write(name: str, stop: threading.Event) -> None:
    # Many libraries have no timeout. Such a client hangs unless it is disconnected.
    options = {"socket_timeout": None} if name == "no-timeout" else {}
    client = redis.Redis.from_url(os.environ["REDIS_URL"], **options)
    for number in itertools.count(1):
        if stop.wait(PAUSE_SECONDS):
            return
        called = time.monotonic()
        try:
            CLIENTS[name](client, number)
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
