"""Runs RQ and django-redis, configured as in the guides, while the leader is killed."""

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from rq import Queue, Worker
from rq.command import send_shutdown_command

from kvcluster import Client, LocalCluster
from tests.py.support.docs_sandbox import code_blocks
from tests.py.support.processes import HANG_SECONDS
from tests.py.support.repository import ROOT

GUIDE = ROOT / "docs/guides/connecting.md"
[DJANGO_SETTINGS] = [body for _, body in code_blocks(GUIDE) if body.startswith("# settings.py")]

RQ_SCRIPT = """
export RQ_CONNECTION_CLASS=kvcluster.Client
export RQ_REDIS_URL=redis://127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003/0
rq worker --with-scheduler
rq worker-pool --num-workers 2
"""

TASKS = """
import kvcluster

client = kvcluster.Client(["127.0.0.1:9001", "127.0.0.1:9002", "127.0.0.1:9003"])

def count(key):
    return client.incr(key)
"""

ENQUEUE = """
from datetime import timedelta

from rq import Queue
from tasks import client, count

queue = Queue(connection=client)
queue.enqueue(count, "now")
queue.enqueue_in(timedelta(seconds=1), count, "later")
"""

BUSY_JOB = """
from tasks import client, count

def count_until_stopped():
    client.incr("started")
    calls = 0
    while not client.exists("stop"):
        count("calls")
        calls += 1
    return calls
"""

DJANGO_PROGRAM = """
from concurrent.futures import ThreadPoolExecutor

from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache
from django_redis import get_redis_connection

def count_until_stopped(_):
    client = get_redis_connection()
    client.incr("started")
    calls = 0
    while not client.exists("stop"):
        cache.incr("calls")
        calls += 1
    return calls

session = SessionStore()
session["user"] = "ada"
session.save()
cache.set_many({"calls": 0, "page": {"title": "Home"}})
with cache.lock("report", timeout=600), ThreadPoolExecutor(4) as pool:
    calls = sum(pool.map(count_until_stopped, range(4)))
    assert not cache.lock("report").acquire(blocking=False)
assert cache.get_many(["calls", "page"]) == {"calls": calls, "page": {"title": "Home"}}
assert 0 < cache.ttl("page") <= 300
assert SessionStore(session.session_key)["user"] == "ada"
assert cache.delete_pattern("pa*") == 1
"""

FILES = {
    "tasks.py": TASKS,
    "enqueue.py": ENQUEUE,
    "busy.py": BUSY_JOB,
    "settings.py": DJANGO_SETTINGS,
    "app.py": DJANGO_PROGRAM,
}


class Project:
    """A directory with `FILES`, which use the ports of a test cluster."""

    def __init__(self, directory: Path, cluster: LocalCluster) -> None:
        self._directory = directory
        self._cluster = cluster
        for name, body in FILES.items():
            (directory / name).write_text(self._with_ports(body))

    def run(self, file: str) -> str:
        return subprocess.check_output([sys.executable, file], cwd=self._directory, text=True)

    @contextmanager
    def start(self, script: str) -> Iterator[subprocess.Popen[bytes]]:
        with subprocess.Popen(
            ["bash", "-ec", self._with_ports(script)],
            cwd=self._directory,
            env=os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"},
            start_new_session=True,
        ) as process:
            try:
                yield process
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)

    def _with_ports(self, text: str) -> str:
        return re.sub(r":900(\d)", lambda match: f":{self._cluster.port(int(match[1]))}", text)


@pytest.fixture
def project(tmp_path: Path, cluster: LocalCluster) -> Project:
    return Project(tmp_path, cluster)


def wait_for_count(client: Client, key: str, count: int) -> None:
    with client.watch_prefix(key) as changes:
        while int(client.get(key) or 0) < count:
            assert changes.poll(HANG_SECONDS), f"{key} did not reach {count}"


def kill_leader_under_load(cluster: LocalCluster, client: Client, counter: str) -> int:
    """Kills the leader, waits for more increments, and stops the load. Returns the killed node."""
    wait_for_count(client, counter, 20)
    leader = cluster.wait_for_leader()
    cluster.kill(leader)
    wait_for_count(client, counter, client.incr(counter, 0) + 20)
    client.set("stop", 1)
    return leader


@pytest.mark.parametrize(
    ("command", "workers"), [("worker", 1), pytest.param("worker-pool", 2, marks=pytest.mark.full)]
)
def test_rq_runs_each_job_once_through_leader_kills(
    project: Project, cluster: LocalCluster, client: Client, command: str, workers: int
) -> None:
    queue = Queue(connection=client)

    def run_examples(total: int) -> None:
        project.run("enqueue.py")
        cluster.wait_for(
            lambda: len(queue.finished_job_registry) == total, what="waiting until jobs finish"
        )

    script = re.sub(rf"(?m)^rq (?!{command} ).*", "", RQ_SCRIPT)
    with project.start(script):
        run_examples(total=2)

        # The first kill interrupts running jobs.
        jobs = [queue.enqueue("busy.count_until_stopped") for _ in range(workers)]
        wait_for_count(client, "started", workers)
        names = {worker.name for worker in Worker.all(client)}
        killed = kill_leader_under_load(cluster, client, "calls")
        run_examples(total=4 + workers)
        assert client.incr("calls", 0) == sum(job.return_value() or 0 for job in jobs)

        # The second kill interrupts the blocking pops of idle workers.
        cluster.restart(killed)
        cluster.kill(cluster.wait_for_leader())
        run_examples(total=6 + workers)
        assert client.mget("now", "later", "started") == [b"3", b"3", b"%d" % workers]
        assert len(queue.failed_job_registry) == 0
        assert {worker.name for worker in Worker.all(client)} == names

        # Commands arrive by pub/sub, so the workers must have resubscribed.
        for name in names:
            send_shutdown_command(client, name)
        cluster.wait_for(
            lambda: names.isdisjoint(worker.name for worker in Worker.all(client)),
            what="waiting until workers stop",
        )


def test_django_keeps_values_sessions_and_locks_through_leader_kill(
    project: Project, cluster: LocalCluster, client: Client
) -> None:
    with project.start("DJANGO_SETTINGS_MODULE=settings python app.py") as process:
        wait_for_count(client, "started", 4)
        kill_leader_under_load(cluster, client, ":1:calls")
        assert process.wait(HANG_SECONDS) == 0
