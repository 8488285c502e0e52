"""Two Celery workers run chords and answer broadcasts."""

import celery
import redis

from kvcluster.testing.waiting import wait_until
from tests.campaigns.compatibility.balanced.rounds import TIMEOUT_SECONDS, URL, rounds
from tests.harness.jobs.celery_results import application, worker

WORKERS = ["a@test", "b@test"]
TASKS = 20

app = application(URL)
double, collect = app.tasks["double"], app.tasks["collect"]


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
    for name in WORKERS:
        assert double.apply_async([21], queue=name).get(TIMEOUT_SECONDS) == 42
    statistics = app.control.inspect(WORKERS, timeout=TIMEOUT_SECONDS).stats()
    executions = sum(statistics[name]["total"]["double"] for name in WORKERS)
    assert executions == round_number * (TASKS + len(WORKERS)), executions


if __name__ == "__main__":
    first, second = (worker(URL, f"--hostname={n}", f"--queues=celery,{n}") for n in WORKERS)
    with first, second:
        for round_number in rounds():
            check(round_number)
