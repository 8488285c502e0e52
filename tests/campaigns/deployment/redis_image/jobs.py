"""Adds and runs BullMQ jobs at the URL in the argument, inside a container.

It prints a line for every 100 jobs that have run. After SIGTERM it stops adding jobs, and exits
with code 0 once every acknowledged job has run.
"""

import asyncio
import signal
import sys
from typing import Any

import bullmq
import redis.asyncio
from redis.asyncio.retry import Retry
from redis.backoff import ConstantBackoff

PAUSE_SECONDS = 0.01
# The job of a worker that has lost its lock is delivered again after this time.
REDELIVERY_MS = 5000
# On a slow machine, the worker would fall behind without limit. Up to 300 jobs are merely delayed.
PENDING_JOBS_MAX = 400


def connect() -> redis.asyncio.Redis:
    client: redis.asyncio.Redis = redis.asyncio.from_url(
        sys.argv[1],
        decode_responses=True,
        socket_connect_timeout=1,
        socket_timeout=15,
        retry=Retry(ConstantBackoff(0.1), 600),
    )
    return client


async def main() -> None:
    acknowledged: set[int] = set()
    ran: set[int] = set()
    stop, progress = asyncio.Event(), asyncio.Event()
    stopped = asyncio.create_task(stop.wait())
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)

    async def process(job: Any, _token: str) -> None:
        ran.add(job.data)
        progress.set()
        if len(ran) % 100 == 0:
            print("progress", flush=True)

    timeouts = {"lockDuration": REDELIVERY_MS, "stalledInterval": REDELIVERY_MS}
    bullmq.Worker("jobs", process, {"connection": connect(), "maxStalledCount": 10, **timeouts})
    queue = bullmq.Queue("jobs", {"connection": connect()})
    refused = 0
    while not stop.is_set():
        await asyncio.wait([stopped], timeout=PAUSE_SECONDS)
        if 2 * len(acknowledged) - len(ran) >= PENDING_JOBS_MAX:
            continue
        job = len(acknowledged) + refused
        try:
            await queue.add("record", job)
            # A delayed job stays in the store, so some jobs are pending at every fault.
            await queue.add("record", -job - 1, {"delay": 3000})
            acknowledged.add(job)
        except redis.RedisError as error:
            refused += 1
            print(f"Cannot add job {job}: {error}", flush=True)
    expected = acknowledged | {-job - 1 for job in acknowledged}
    print(f"Waiting for {len(expected - ran)} pending jobs", flush=True)
    async with asyncio.timeout(60):
        while expected - ran:
            progress.clear()
            await progress.wait()
    print(f"All {len(expected)} acknowledged jobs ran, and {refused} were refused", flush=True)


if __name__ == "__main__":
    asyncio.run(main())
