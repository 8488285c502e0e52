"""The leader dies in the middle of a worker's job; every job runs once and has its result."""

import asyncio

from arq import Worker, create_pool
from arq.connections import RedisSettings
from turns import HOST, PORT, check, have_the_leader_killed

JOBS = 100
ran: list[int] = []


async def square(_context: object, number: int) -> int:
    ran.append(number)
    if len(ran) == JOBS // 2:
        await asyncio.to_thread(have_the_leader_killed)
    return number * number


async def right_results() -> int:
    pool = await create_pool(RedisSettings(HOST, PORT))
    jobs = [await pool.enqueue_job("square", number) for number in range(JOBS)]
    # One job at a time: arq ends its worker when a write has an unknown outcome.
    worker = Worker([square], redis_pool=pool, burst=True, max_jobs=1, poll_delay=0.01)
    await worker.main()
    results = [await job.result(timeout=10) for job in jobs]
    await worker.close()
    return sum(result == number * number for number, result in enumerate(results))


right = asyncio.run(right_results())
check(right == len(ran) == JOBS, f"{right} of {JOBS} results right, after {len(ran)} runs")
