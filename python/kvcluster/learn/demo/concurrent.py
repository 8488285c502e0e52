"""`kvcluster demo concurrent`: linearizability with concurrent clients."""

import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from kvcluster.learn.demo.measure import elapsed_ms
from kvcluster.learn.demo.script import (
    Demo,
    compare_state_hashes,
    require,
    sample_values,
    start_nodes,
    step,
)
from kvcluster.native.history import History
from kvcluster.testing.recorded_client import RecordedClient
from kvcluster.text.wording import format_list

T = TypeVar("T")

CLIENTS = 8
CALLS = 25  # per client and step
TOTAL = CLIENTS * CALLS


def run_concurrently(work: Callable[[int], T]) -> list[T]:
    """Calls `work(client_id)` in one thread per client. The threads start together."""
    barrier = threading.Barrier(CLIENTS)

    def run(client_id: int) -> T:
        barrier.wait()
        return work(client_id)

    with ThreadPoolExecutor(CLIENTS) as pool:
        try:
            return list(pool.map(run, range(CLIENTS)))
        except BaseException:
            barrier.abort()  # Ctrl-C may arrive before all threads have started.
            raise


class ConcurrentDemo(Demo):
    """Run eight clients concurrently, kill the leader and check linearizability."""

    name = "concurrent"
    proves = "concurrent writes are applied exactly once and in a single order"
    needs_native_module = True

    start = start_nodes

    @step(f"{CLIENTS} clients write {CALLS} keys each", "each client reads back what it wrote")
    def write_separate_keys(self) -> str:
        def work(client_id: int) -> bool:
            values = sample_values(f"client-{client_id}", range(CALLS))
            self.write(values)
            return self.client.mget(list(values)) == list(values.values())

        start = time.perf_counter()
        correct = sum(run_concurrently(work))
        return require(
            correct == CLIENTS,
            f"{TOTAL} keys in {elapsed_ms(start):.0f} ms; "
            f"{correct} of {CLIENTS} clients read back their values",
        )

    @step(
        f"{CLIENTS} clients increment one counter {CALLS} times each",
        f"the counter is {TOTAL}, and every reply is distinct",
    )
    def increment(self) -> str:
        batches = run_concurrently(lambda _: [self.client.incr("counter") for _ in range(CALLS)])
        replies = {reply for batch in batches for reply in batch}
        counter = int(self.client.get("counter") or 0)
        return require(
            counter == TOTAL and replies == set(range(1, TOTAL + 1)),
            f"the counter is {counter}; {len(replies)} distinct replies",
        )

    @step(
        f"{CLIENTS} clients race to create a key, 10 times",
        "each race has exactly one winner, whose value is stored",
    )
    def race(self) -> str:
        return f"won by clients {format_list(self._race(f'race:{number}') for number in range(10))}"

    @step(
        f"Kill the leader during {TOTAL} more increments",
        f"the counter is {2 * TOTAL}, so no increment was lost or repeated",
    )
    def kill_leader(self) -> str:
        self._killed = self.cluster.wait_for_leader()

        def work(client_id: int) -> None:
            for number in range(CALLS):
                if client_id == 0 and number == CALLS // 3:
                    self.cluster.kill(self._killed)  # No other thread uses the cluster object.
                self.client.incr("counter")

        run_concurrently(work)
        leader = self.cluster.wait_for_leader()
        counter = int(self.client.get("counter") or 0)
        return require(
            counter == 2 * TOTAL and leader != self._killed,
            f"node {self._killed} killed; node {leader} is the leader; the counter is {counter}",
        )

    @step(
        "Restart the old leader during reads, writes, increments and compare-and-swaps",
        "the recorded history is linearizable",
    )
    def check_history(self) -> str:
        # Imported here because the other demonstrations must load without the native module.
        from kvcluster.native.check import Finding, check, check_by_index

        history = History()

        def work(client_id: int) -> None:
            client = RecordedClient(history, self.client, process=client_id)
            for number in range(CALLS):
                if client_id == 0 and number == CALLS // 3:
                    self.cluster.restart(self._killed)
                key, value = f"shared:{number % 2}", f"{client_id}.{number}"
                match (client_id + number) % 4:
                    case 0:
                        client.put(key, value)
                    case 1:
                        client.get(key)
                    case 2:
                        client.incr("shared:sum")
                    case _:
                        current = client.get_versioned(key)
                        client.cas(key, value, revision=current.revision if current else 0)

        run_concurrently(work)
        operations = history.operations()
        for verdict in (check(operations), check_by_index(operations)):
            require(verdict.finding is Finding.LINEARIZABLE, verdict.explanation)
        return f"linearizable: {len(operations)} calls from {CLIENTS} clients"

    compare = compare_state_hashes

    def _race(self, key: str) -> int:
        won = run_concurrently(lambda client_id: self.client.set(key, client_id, nx=True))
        winners = [client_id for client_id in range(CLIENTS) if won[client_id]]
        stored = int(self.client.get(key) or -1)
        require(winners == [stored], f"clients {format_list(winners)} won, but {stored} is stored")
        return stored
