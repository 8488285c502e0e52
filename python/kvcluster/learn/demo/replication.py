"""`kvcluster demo replication`: log replication and follower catch-up."""

import json
import time

from kvcluster.learn.demo.measure import elapsed_ms
from kvcluster.learn.demo.script import (
    Demo,
    compare_state_hashes,
    require,
    sample_values,
    start_nodes,
    step,
)
from kvcluster.text.tables import table
from kvcluster.text.wording import nodes

VALUE_KINDS = {
    b"kind:text": "Grüße".encode(),
    b"kind:json": json.dumps({"a": [1, None, {"b": True}]}).encode(),
    b"kind:bytes": bytes(range(256)),
    b"kind:empty": b"",
}


class ReplicationDemo(Demo):
    """Replicate writes, overwrites and deletes to all nodes, including one that was paused."""

    name = "replication"
    proves = "every write, overwrite and delete reaches all nodes in the same order"

    start = start_nodes

    @step("Write 30 keys to the leader", "each is acknowledged once a majority has it on disk")
    def write_keys(self) -> str:
        total_ms = sum(self.write(sample_values("key", range(30))))
        return f"30 acknowledged in {total_ms:.1f} ms, {total_ms / 30:.2f} ms each"

    @step("Read each node's local state", "all 30 keys on each node, without asking the leader")
    def read_replicas(self) -> str:
        start = time.perf_counter()
        return f"{self.check_replicas()} after {elapsed_ms(start):.1f} ms"

    @step("Overwrite 10 keys and delete 10", "20 keys on each node, 10 of them with new values")
    def overwrite_and_delete(self) -> str:
        keys = sorted(self.acknowledged)
        self.write(dict.fromkeys(keys[:10], b"new"))
        for key in keys[10:20]:
            self.client.delete(key)
            del self.acknowledged[key]
        return self.check_replicas()

    @step("Write text, JSON, binary data, an empty value and a counter", "25 keys on each node")
    def write_value_kinds(self) -> str:
        self.write(VALUE_KINDS)
        for _ in range(7):
            self.client.incr("kind:counter", 6)
        self.acknowledged[b"kind:counter"] = b"42"
        return f"{self.check_replicas()}; the counter is 42"

    @step("Write 5 keys and inspect the logs", "every log grows by 5 entries to the same index")
    def inspect_logs(self) -> str:
        before, term = self.cluster.wait_for_convergence(), self._term()
        self.write(sample_values("log", range(5)))
        after = self.cluster.wait_for_convergence()
        statuses = self.cluster.statuses().values()
        self.notes += table(
            ("node", "last", "committed", "applied"),
            [(s.id, s.last_index, s.commit_index, s.applied_index) for s in statuses],
        )
        elections = self._term() - term  # Each new leader appends a no-op entry.
        return require(
            5 <= after - before <= 5 + elections,
            f"index {before} before and {after} after on {nodes(self.cluster.running)}",
        )

    @step("Pause a follower and write 20 more keys", "the other two nodes commit all of them")
    def pause(self) -> str:
        self._paused = self.cluster.followers()[0]
        behind = self.cluster.status(self._paused).applied_index
        self.cluster.pause(self._paused)
        self.write(sample_values("missed", range(20)))
        ahead = max(status.applied_index for status in self.cluster.statuses().values())
        return require(
            ahead >= behind + 20,
            f"20 acknowledged; node {self._paused} is at index {behind}, the leader at {ahead}",
        )

    @step("Resume the follower", "it catches up automatically")
    def resume(self) -> str:
        self.cluster.resume(self._paused)
        start = time.perf_counter()
        return f"{self.check_replicas()} after {elapsed_ms(start):.1f} ms"

    compare = compare_state_hashes

    def _term(self) -> int:
        return max(status.term for status in self.cluster.statuses().values())
