"""Celery subscribes to each result of a group, and reads all results with one command."""

import sys

import celery
from celery.contrib.testing.worker import start_worker

from tests.harness.jobs.celery_results import application


def main(port: int, count: int) -> None:
    url = f"redis://127.0.0.1:{port}"
    app = application(url)
    app.conf.worker_prefetch_multiplier = 0
    group = celery.group(app.tasks["double"].s(n) for n in range(count)).apply_async()
    with start_worker(app, perform_ping_check=False):
        assert group.get() == [2 * n for n in range(count)]
    # A second application has no cached results.
    stored = application(url).backend.get_many([result.id for result in group.results])
    assert len(list(stored)) == count


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
