"""A Celery application whose tasks have results. Run as a program, it is a worker."""

import sys
from typing import Any

import celery

from tests.harness.commands import python
from tests.harness.processes import Process

EXPIRY_SECONDS = 600


def double(number: int) -> int:
    return 2 * number


def collect(results: list[int]) -> list[int]:
    return results


def application(url: str) -> Any:
    """Returns the application. Its `tasks` include `double` and `collect`."""
    app = celery.Celery(broker=url, backend=url, result_expires=EXPIRY_SECONDS)
    for function in double, collect:
        app.task(function, name=function.__name__, shared=False)
    return app


def worker(url: str, *options: str, **arguments: Any) -> Process:
    """Returns a worker with Celery's `options`. `Process` receives the other arguments."""
    return Process(*python(), "-m", __name__, url, *options, **arguments)


if __name__ == "__main__":
    application(sys.argv[1]).worker_main(["worker", "--concurrency=1", *sys.argv[2:]])
