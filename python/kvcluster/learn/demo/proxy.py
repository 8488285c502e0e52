"""`kvcluster demo proxy`: plain redis-py during a leader's failure, with and without the proxy."""

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import NamedTuple

import redis

from kvcluster.learn.demo.script import Demo, compare_state_hashes, require, start_nodes, step
from kvcluster.text.tables import table

CLIENTS = 16  # Half of them increment, and the others pop.
REPLIES = 400  # before the kill, and as many after it


class Damage(NamedTuple):
    """What a failure has done to the clients."""

    errors: int
    repeated_writes: int
    lost_pops: int

    def __str__(self) -> str:
        return "errors: {}; repeated writes: {}; lost pops: {}".format(*self)


class ProxyDemo(Demo):
    """Kill the leader under busy redis-py clients, directly and through the proxy."""

    name = "proxy"
    proves = "through the proxy, the leader's failure repeats no write and loses no pop"

    start = start_nodes

    @step(
        f"Kill and restart the leader under {CLIENTS} redis-py clients that use it directly",
        "redis-py resends the commands in flight, so some may be applied twice",
    )
    def connect_directly(self) -> str:
        leader = self.cluster.wait_for_leader()
        port = self.cluster.port(leader)
        self._direct = self._measure(leader, lambda: redis.Redis("127.0.0.1", port))
        return str(self._direct)

    @step(
        "Do the same through the proxy, while it uses the leader",
        "no error, repeated write or lost pop",
    )
    def connect_through_proxy(self) -> str:
        proxy = self.cluster.proxy()
        self.cluster.wait_for(lambda: self._make_leader(proxy.node()), what="the leader transfer")
        damage = self._measure(proxy.node(), proxy.client)
        self.notes += table(
            ("connection", "errors", "repeated writes", "lost pops"),
            [("direct", *self._direct), ("proxy", *damage)],
        )
        return require(not any(damage), str(damage))

    compare = compare_state_hashes

    def _make_leader(self, node: int) -> bool:
        leader = self.cluster.wait_for_leader()
        if leader != node:
            with self.cluster.node_client(leader) as client, suppress(redis.RedisError):
                client.execute_command("KV.TRANSFER", node)
        return leader == node

    def _measure(self, leader: int, connect: Callable[[], redis.Redis]) -> Damage:
        """Compares the replies that the clients got with the data after the leader's restart."""
        self.client.flushall()
        stop = threading.Event()
        increments: list[int] = []
        pops: list[object] = []
        failed: list[bool] = []  # For each error, whether its command was an increment.

        def work(is_counting: bool) -> None:
            with connect() as client:
                while not stop.is_set():
                    try:
                        if is_counting:
                            increments.append(client.incr("counter"))
                        elif job := client.lpop("jobs"):
                            pops.append(job)
                    except redis.RedisError:
                        failed.append(is_counting)

        def wait_for_replies() -> None:
            goal = len(increments) + len(failed) + REPLIES
            self.cluster.wait_for(lambda: len(increments) + len(failed) >= goal, what="replies")

        jobs = self.client.rpush("jobs", *range(50 * REPLIES))
        with ThreadPoolExecutor(CLIENTS) as pool:
            try:
                tasks = [pool.submit(work, number % 2 == 0) for number in range(CLIENTS)]
                wait_for_replies()
                self.cluster.restart(leader)  # It kills the node first.
                wait_for_replies()
            finally:
                stop.set()
        for task in tasks:
            task.result()
        self.cluster.wait_for_convergence()
        # An increment that raised an error may have been applied once.
        repeated = int(self.client.get("counter") or 0) - len(increments) - sum(failed)
        lost = jobs - self.client.llen("jobs") - len(set(pops))
        return Damage(len(failed), max(repeated, 0), lost)
