import celery

from tests.harness.clients.settings import ROLE, SENTINELS, TIMEOUTS, URL, write_each_line
from tests.harness.jobs.ledger import record

urls = [f"sentinel://:{URL.password}@{host}:{port}" for host, port in SENTINELS]
app = celery.Celery(broker=";".join(urls) or URL.geturl())
app.conf.broker_transport_options = {
    **TIMEOUTS,
    "master_name": "mymaster",
    "sentinel_kwargs": {"password": URL.password},
    # By default, an interrupted job runs an hour later, and would count as lost.
    "visibility_timeout": 5,
    "unacked_restore_throttle": 1,
    "unacked_mutex_expire": 5,
}
task = app.task(record)


def enqueue(number: str) -> None:
    task.delay(int(number))


if ROLE == "write":
    write_each_line(enqueue)
else:
    app.worker_main(["worker", "--concurrency=2"])
