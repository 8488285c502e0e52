"""A light web application with sessions, a rate limit, Celery jobs and idle connections.

`python -m ... SECONDS` runs it against the comma-separated URLs in REDIS_URLS. Its redis-py
clients never retry, so a closed connection or an error reply ends it with an exception.
"""

import itertools
import os
import random
import sys
import threading
from collections.abc import Callable
from concurrent.futures import FIRST_EXCEPTION, wait
from contextlib import closing
from functools import partial
from pathlib import Path

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.harness.jobs.celery_results import EXPIRY_SECONDS, application, worker
from tests.harness.processes import in_background

URLS = os.environ["REDIS_URLS"].split(",")
USERS = 10_000


def connect(url: str) -> redis.Redis:
    return redis.Redis.from_url(
        url, retry=Retry(NoBackoff(), 0), single_connection_client=True, socket_timeout=60
    )


def sessions(url: str, stop: threading.Event) -> int:
    """Reads three sessions per second on one connection, and writes each one back.

    Sessions expire like job results, so the data stops growing.
    """
    count = 0
    with connect(url) as client:
        connection_id = client.client_id()
        while not stop.wait(1 / 3):
            key = f"session:{random.randrange(USERS)}"
            client.set(key, client.get(key) or os.urandom(500), ex=EXPIRY_SECONDS)
            count += 1
        assert client.client_id() == connection_id, "a session's connection was closed"
    return count


def short_connections(stop: threading.Event) -> int:
    """Opens three connections per second, each for one transaction, as a PHP site does."""
    count, urls = 0, itertools.cycle(URLS)
    while not stop.wait(1 / 3):
        key = f"rate:{random.randrange(USERS)}"
        with redis.Redis.from_url(next(urls), retry=Retry(NoBackoff(), 0)) as client:
            client.pipeline().incr(key).expire(key, 60).execute()
        count += 1
    return count


def jobs(stop: threading.Event) -> int:
    """Runs one job per second, and checks its result."""
    count, task = 0, application(URLS[1]).tasks["double"]
    while not stop.wait(1):
        assert task.delay(count).get(timeout=120) == 2 * count
        count += 1
    return count


def idle_subscriber(url: str, stop: threading.Event) -> int:
    """Subscribes, and sends nothing until the end, when it must still receive a message."""
    with connect(url) as publisher, closing(publisher.pubsub()) as subscriber:
        subscriber.subscribe(url)
        assert subscriber.get_message(timeout=60)
        connection_id = publisher.client_id()
        stop.wait()
        assert publisher.client_id() == connection_id, "an idle connection was closed"
        publisher.publish(url, "end")
        assert subscriber.get_message(timeout=60)["data"] == b"end"
    return 1


def main(seconds: float) -> None:
    log = Path("worker.txt")
    parts: dict[str, list[Callable[[threading.Event], int]]] = {
        "session requests": [partial(sessions, url) for url in URLS],
        "short connections": [short_connections],
        "jobs": [jobs],
        "idle subscribers": [partial(idle_subscriber, url) for url in URLS],
    }
    with (
        worker(URLS[1], log=log, group=True),
        in_background(*itertools.chain(*parts.values())) as futures,
    ):
        wait(futures, seconds, return_when=FIRST_EXCEPTION)
    results = (future.result() for future in futures)
    for name, tasks in parts.items():
        print(f"{sum(itertools.islice(results, len(tasks))):,} {name}")
    assert "Connection to broker lost" not in log.read_text(), f"See {log.resolve()}"


if __name__ == "__main__":
    main(float(sys.argv[1]))
