"""A Celery producer or worker, with the settings of the job queue guide. It logs each job."""

import itertools
import math
import os
import sys
from collections.abc import Iterable
from typing import Any

import celery
from celery.exceptions import OperationalError
from kombu.transport.redis import QoS
from redis import RedisError

from kvcluster.cli.polling import poll

app = celery.Celery(broker=os.environ["BROKER"])
app.conf.update(
    task_acks_late=True,
    broker_channel_error_retry=True,
    broker_transport_options={
        "visibility_timeout": 5,
        "unacked_restore_throttle": 1,
        "unacked_mutex_expire": 5,
    },
    worker_redirect_stdouts=False,
)
if timeout := os.environ.get("CONNECT_TIMEOUT"):  # Only for a release without the proxy.
    app.conf.broker_transport_options["socket_connect_timeout"] = float(timeout)


def log(event: str, job: str) -> None:
    sys.stdout.write(f"{event} {job}\n")


task = app.task(log, name="log")


def produce(jobs: Iterable[str]) -> None:
    connection = app.connection_for_write()
    for job, _ in zip(jobs, poll(math.inf, interval=0.1), strict=False):
        try:
            task.apply_async(("done", job), task_id=job, connection=connection, retry=False)
            log("acknowledged", job)
        except (OperationalError, RedisError):
            connection.collect()
            connection = app.connection_for_write()


def work() -> None:
    record: Any = QoS.append

    def record_or_log(qos: Any, message: Any, tag: str) -> None:
        """Logs the loss that the guide names: Celery drops a job that it cannot record."""
        try:
            record(qos, message, tag)
        except RedisError:
            log("dropped", message.headers.get("id"))
            raise

    QoS.append = record_or_log  # type: ignore[method-assign]
    app.worker_main(["worker", "--pool=solo", "--without-mingle", "--without-gossip"])


if __name__ == "__main__":
    match sys.argv[1]:
        case "worker":
            work()
        case "producer":
            produce(map(str, itertools.count()))
        case "enqueue":
            produce(sys.argv[2:])
