"""If `RESULTS` is set, the producer waits for the result of each task."""

import os

import celery

from tests.harness.clients.settings import ROLE, SENTINELS, TIMEOUTS, URL, write_each_line
from tests.harness.jobs.ledger import record

HAS_RESULTS = "RESULTS" in os.environ
RESULT_SECONDS = 30

servers = [f"sentinel://:{URL.password}@{host}:{port}" for host, port in SENTINELS]
# The two applications use different databases, so that their workers do not meet.
url = ";".join(f"{server}/{int(HAS_RESULTS)}" for server in servers or [URL.geturl()])
sentinel_options = {"master_name": "mymaster", "sentinel_kwargs": {"password": URL.password}}
app = celery.Celery(broker=url, backend=url if HAS_RESULTS else None)
app.conf.result_backend_transport_options = sentinel_options
app.conf.broker_transport_options = {
    **TIMEOUTS,
    **sentinel_options,
    # By default, an interrupted job runs an hour later, and would count as lost.
    "visibility_timeout": 5,
    "unacked_restore_throttle": 1,
    "unacked_mutex_expire": 5,
}
task = app.task(record)


def enqueue(number: str) -> None:
    result = task.delay(int(number))
    if HAS_RESULTS:
        result.get(timeout=RESULT_SECONDS)


if ROLE == "write":
    write_each_line(enqueue)
else:
    app.worker_main(["worker", "--concurrency=2"])
