"""Adapters for the job queue libraries.

Given several hosts, a library finds the primary through the Sentinel protocol. Given one host, it
connects to that host directly.

`python -m tests.harness.jobs.libraries LIBRARY HOST...` runs a worker.
"""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Protocol

import bullmq
import celery
import huey
import redis
import redis.asyncio
import redis.asyncio.retry
import redis.retry
import rq
import taskiq.api
import taskiq_redis
from celery.exceptions import OperationalError
from redis.backoff import ConstantBackoff
from redis.sentinel import SentinelManagedConnection
from taskiq.exceptions import SendTaskError

from tests.harness.jobs.ledger import record
from tests.harness.jobs.stores import PASSWORD, SENTINEL_PORT, SERVICE

# Raised by `enqueue` when a job is not acknowledged.
ERRORS = (redis.RedisError, OperationalError, SendTaskError)

_RETRY_SECONDS = 0.1
_RETRIES = 600
# An unfinished job is delivered again after this timeout.
_REDELIVERY_SECONDS = 5


class Library(Protocol):
    """A job queue whose jobs call `record`."""

    def enqueue(self, job: int) -> None:
        """Returns when the job is acknowledged."""

    def work(self) -> None:
        """Runs jobs until the process is killed."""


class _RediscoveringConnection(SentinelManagedConnection):
    """Asks the sentinels before a retry. redis-py 8 would keep trying the old primary."""

    def send_packed_command(self, command: Any, check_health: bool = True) -> None:
        untyped: Any = super()
        untyped.connect()
        untyped.send_packed_command(command, check_health)


class _AsyncRediscoveringConnection(redis.asyncio.SentinelManagedConnection):
    async def send_packed_command(self, command: Any, check_health: bool = True) -> None:
        untyped: Any = super()
        await untyped.connect()
        await untyped.send_packed_command(command, check_health)


def _direct_url(hosts: Sequence[str]) -> str | None:
    """Returns the URL of the only host, or None if the hosts are sentinels."""
    return f"redis://:{PASSWORD}@{hosts[0]}:{SENTINEL_PORT}" if len(hosts) == 1 else None


def ruby_options(hosts: Sequence[str]) -> dict[str, object]:
    """Returns the options of redis-rb and Sidekiq."""
    if url := _direct_url(hosts):
        return {"url": url}
    sentinels = [{"host": host, "port": SENTINEL_PORT, "password": PASSWORD} for host in hosts]
    return {"url": f"redis://{SERVICE}", "password": PASSWORD, "sentinels": sentinels}


def _sync_client(hosts: Sequence[str]) -> Any:
    return _client(redis, hosts, _RediscoveringConnection)


def _async_client(hosts: Sequence[str]) -> Any:
    return _client(redis.asyncio, hosts, _AsyncRediscoveringConnection, decode_responses=True)


def _client(package: Any, hosts: Sequence[str], sentinel_connection: type, **options: Any) -> Any:
    """Returns a client that retries during a failover. `package` is `redis` or `redis.asyncio`."""
    backoff = ConstantBackoff(_RETRY_SECONDS)
    options |= {"retry": package.retry.Retry(backoff, _RETRIES), "socket_timeout": None}
    if url := _direct_url(hosts):
        return package.Redis.from_url(url, **options)
    sentinel = package.Sentinel(
        [(host, SENTINEL_PORT) for host in hosts],
        sentinel_kwargs={"password": PASSWORD, "retry": package.retry.Retry(backoff, 0)},
    )
    return sentinel.master_for(
        SERVICE, password=PASSWORD, connection_class=sentinel_connection, **options
    )


class Celery:
    def __init__(self, hosts: Sequence[str]) -> None:
        urls = (f"sentinel://:{PASSWORD}@{host}:{SENTINEL_PORT}" for host in hosts)
        self._app = celery.Celery(broker=_direct_url(hosts) or ";".join(urls))
        self._app.conf.update(
            task_acks_late=True,
            broker_channel_error_retry=True,
            broker_transport_options={
                "master_name": SERVICE,
                "sentinel_kwargs": {
                    "password": PASSWORD,
                    "retry": redis.retry.Retry(ConstantBackoff(0), 0),
                },
                "visibility_timeout": _REDELIVERY_SECONDS,
                "unacked_restore_throttle": 1,
                "unacked_mutex_expire": _REDELIVERY_SECONDS,
            },
        )
        self._task = self._app.task(record, shared=False)
        self._connection = self._app.connection_for_write()

    def enqueue(self, job: int) -> None:
        try:
            self._task.apply_async((job,), connection=self._connection, retry=False)
        except ERRORS:
            # Celery's own retry can reuse a closed channel and raise AttributeError.
            self._connection.collect()
            self._connection = self._app.connection_for_write()
            raise

    def work(self) -> None:
        self._app.worker_main(["worker", "--pool=solo", "--without-mingle", "--without-gossip"])


class Rq:
    """RQ fetches with BLPOP if the worker has several queues, and otherwise with BLMOVE."""

    def __init__(self, hosts: Sequence[str], queues: Sequence[str]) -> None:
        self._queues = queues
        self._queue = rq.Queue(queues[-1], connection=_sync_client(hosts))

    def enqueue(self, job: int) -> None:
        self._queue.enqueue(record, job, result_ttl=0, retry=rq.Retry(max=3))

    def work(self) -> None:
        worker = rq.SimpleWorker(self._queues, connection=self._queue.connection)
        worker.work(logging_level="WARNING")


class Sidekiq:
    """Runs sidekiq.rb. The producer process exits when its input closes."""

    PROGRAM = Path(__file__).with_name("sidekiq.rb")

    def __init__(self, hosts: Sequence[str]) -> None:
        self._environment = os.environ | {"REDIS_OPTIONS": json.dumps(ruby_options(hosts))}
        self._producer: Any = None

    def enqueue(self, job: int) -> None:
        self._producer = self._producer or subprocess.Popen(
            ["ruby", self.PROGRAM],
            env=self._environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        print(job, file=self._producer.stdin, flush=True)
        if (reply := self._producer.stdout.readline().strip()) != "ok":
            raise redis.RedisError(reply)

    def work(self) -> None:
        os.execvpe("sidekiq", ["sidekiq", "-r", str(self.PROGRAM)], self._environment)


class Taskiq:
    """The list queue of taskiq, which has no acknowledgements."""

    def __init__(self, hosts: Sequence[str]) -> None:
        self._loop = asyncio.new_event_loop()
        self._broker: taskiq.AsyncBroker
        if url := _direct_url(hosts):
            self._broker = taskiq_redis.ListQueueBroker(url, socket_timeout=None)
        else:
            self._broker = taskiq_redis.ListQueueSentinelBroker(
                [(host, SENTINEL_PORT) for host in hosts],
                SERVICE,
                sentinel_kwargs={
                    "password": PASSWORD,
                    "retry": redis.asyncio.retry.Retry(ConstantBackoff(0), 0),
                },
                password=PASSWORD,
                socket_timeout=None,
            )

        # taskiq renames the function that it registers, so it cannot share `record`.
        def run(job: int) -> None:
            record(job)

        self._task = self._broker.register_task(run, "record")

    def enqueue(self, job: int) -> None:
        self._loop.run_until_complete(self._task.kiq(job))

    def work(self) -> None:
        self._loop.run_until_complete(taskiq.api.run_receiver_task(self._broker))


class Huey:
    def __init__(self, hosts: Sequence[str]) -> None:
        self._client = _sync_client(hosts)
        self._huey = huey.RedisHuey(connection_pool=self._client.connection_pool)
        self._task = self._huey.task()(record)

    def enqueue(self, job: int) -> None:
        self._task(job)

    def work(self) -> None:
        self._huey.create_consumer(periodic=False).run()


class BullMq:
    def __init__(self, hosts: Sequence[str]) -> None:
        self._hosts = hosts
        self._loop = asyncio.new_event_loop()
        self._queue = bullmq.Queue("jobs", {"connection": _async_client(hosts)})

    def enqueue(self, job: int) -> None:
        self._loop.run_until_complete(self._queue.add("record", job, {"removeOnComplete": True}))

    def work(self) -> None:
        self._loop.run_until_complete(self._work())

    async def _work(self) -> None:
        async def process(job: Any, _token: str) -> None:
            record(job.data)

        options = {
            "connection": _async_client(self._hosts),
            "autorun": False,
            "lockDuration": _REDELIVERY_SECONDS * 1000,
            "stalledInterval": _REDELIVERY_SECONDS * 1000,
            "maxStalledCount": 10,
        }
        await bullmq.Worker("jobs", process, options).run()


class Backlog:
    """A plain list whose worker starts after the last fault. It detects discarded writes."""

    def __init__(self, hosts: Sequence[str]) -> None:
        self._client = _sync_client(hosts)

    def enqueue(self, job: int) -> None:
        self._client.rpush("backlog", job)

    def work(self) -> None:
        while True:
            record(int(self._client.blpop("backlog")[1]))


BACKLOG = "backlog"
RQ_ONE_QUEUE = "RQ-one-queue"
LIBRARIES: dict[str, Callable[[Sequence[str]], Library]] = {
    "Celery": Celery,
    "RQ": partial(Rq, queues=["urgent", "default"]),
    RQ_ONE_QUEUE: partial(Rq, queues=["only"]),
    "Sidekiq": Sidekiq,
    "taskiq": Taskiq,
    "Huey": Huey,
    "BullMQ": BullMq,
    BACKLOG: Backlog,
}
# One worker is rarely in the middle of BLMOVE when a fault begins. Each copy has its own queue.
RQ_COPIES = {f"{RQ_ONE_QUEUE}-{n}": partial(Rq, queues=[f"only-{n}"]) for n in range(1, 9)}


def connect(name: str, hosts: Sequence[str]) -> Library:
    return (LIBRARIES.get(name) or RQ_COPIES[name])(hosts)


if __name__ == "__main__":
    connect(sys.argv[1], sys.argv[2:]).work()
