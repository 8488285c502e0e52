"""Kills the leader while an RQ worker runs jobs. Requires the packages kvcluster and rq."""

import os
import subprocess
import sys
import time
from pathlib import Path

import rq

from kvcluster import Client, LocalCluster

JOBS = 60


def work(number: int) -> None:
    """The job. It is idempotent, because a failure can deliver it twice."""
    time.sleep(0.1)
    with Client.from_url(os.environ["RQ_REDIS_URL"]) as client:
        client.sadd("done", number)


def start_worker(cluster: LocalCluster) -> subprocess.Popen[bytes]:
    nodes = ",".join(f"127.0.0.1:{cluster.port(node)}" for node in cluster.ids)
    settings = {"RQ_CONNECTION_CLASS": "kvcluster.Client", "RQ_REDIS_URL": f"redis://{nodes}"}
    # With a single queue, RQ marks a job as failed if its connection closes during the delivery.
    return subprocess.Popen(
        [sys.executable, "-m", "rq.cli", "worker", "--quiet", "urgent", "default"],
        cwd=Path(__file__).parent,
        env=os.environ | settings,
    )


def main() -> None:
    with LocalCluster(nodes=3) as cluster, cluster.client() as client:
        queue = rq.Queue(connection=client)
        for number in range(JOBS):
            queue.enqueue("job_queue.work", number)
        print(len(queue), "jobs enqueued")

        with start_worker(cluster) as worker:
            try:
                cluster.wait_for(lambda: client.scard("done") >= 10, what="the first jobs")
                leader, done = cluster.wait_for_leader(), client.scard("done")
                cluster.kill(leader)
                print(f"node {leader} killed after {done} jobs")
                print(f"node {cluster.wait_for_leader()} is the new leader")

                cluster.wait_for(lambda: client.scard("done") == JOBS, what="all jobs")
                print(f"all {JOBS} jobs done")
            finally:
                worker.terminate()


if __name__ == "__main__":
    main()
