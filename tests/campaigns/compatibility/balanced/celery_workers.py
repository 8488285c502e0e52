"""Two Celery workers run chords and answer broadcasts. A second argument starts a worker."""

import sys

import celery
import redis

from kvcluster.testing.waiting import wait_until
from tests.campaigns.compatibility.balanced.rounds import TIMEOUT_SECONDS, URL, rounds
from tests.harness.processes import Process

WORKERS = ["a@test", "b@test"]
TASKS = 20

app = celery.Celery(broker=URL, backend=URL)


def _double(number: int) -> int:
    return 2 * number


def _collect(results: list[int]) -> list[int]:
    return results


double = app.task(_double, name="double")
collect = app.task(_collect, name="collect")


def responding_workers() -> list[str]:
    try:
        replies = app.control.ping(limit=len(WORKERS))
    except redis.ConnectionError:  # Celery does not retry a broadcast on a closed connection.
        return []
    return sorted(name for reply in replies for name in reply)


def check(round_number: int) -> None:
    wait_until(lambda: responding_workers() == WORKERS, "both workers", timeout=TIMEOUT_SECONDS)
    numbers = range(round_number, round_number + TASKS)
    result = celery.chord([double.s(number) for number in numbers])(collect.s())
    assert result.get(TIMEOUT_SECONDS) == [2 * number for number in numbers]
    # Each worker has a queue of its own, which shows that both still consume.
    for worker in WORKERS:
        assert double.apply_async([21], queue=worker).get(TIMEOUT_SECONDS) == 42
    statistics = app.control.inspect(WORKERS, timeout=TIMEOUT_SECONDS).stats()
    executions = sum(statistics[worker]["total"]["double"] for worker in WORKERS)
    assert executions == round_number * (TASKS + len(WORKERS)), executions


def main() -> None:
    with Process(*sys.orig_argv, WORKERS[0]), Process(*sys.orig_argv, WORKERS[1]):
        for round_number in rounds():
            check(round_number)


def run_worker(name: str) -> None:
    app.worker_main(["worker", "--concurrency=1", f"--hostname={name}", f"--queues=celery,{name}"])


if __name__ == "__main__":
    if len(sys.argv) > 2:
        run_worker(sys.argv[2])
    else:
        main()
