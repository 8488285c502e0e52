"""`kvcluster demo recovery`: crash recovery and snapshot transfer."""

import secrets
from typing import ClassVar

from kvcluster.learn.demo.script import (
    TIMEOUT_SECONDS,
    Demo,
    compare_state_hashes,
    require,
    restart_old_leader,
    sample_values,
    step,
)


class RecoveryDemo(Demo):
    """Recover from a killed leader, a long follower outage and a crash of all nodes."""

    name = "recovery"
    proves = "killed nodes recover every acknowledged write"
    # Compact the logs early, so that a short outage already requires a snapshot.
    cluster_options: ClassVar = {
        "options": {
            "memtable-bytes": 64 * 1024,
            "wal-checkpoint-bytes": 64 * 1024,
            "retained-log-bytes": 16 * 1024,
        }
    }

    @step("Start three nodes and write 20 keys", "one leader, two followers, 20 acknowledged")
    def start(self) -> str:
        roles = self.check_roles()
        self.write(sample_values("before", range(20)))
        return f"{roles}; 20 acknowledged"

    @step("Kill the leader with SIGKILL and write 20 more keys", "a new leader acknowledges them")
    def kill_leader(self) -> str:
        old = self.cluster.wait_for_leader()
        self.cluster.kill(old)
        self.write(sample_values("during", range(20)))
        new = self.cluster.wait_for_leader()
        return require(new != old, f"node {old} killed; 20 acknowledged by node {new}")

    restart = restart_old_leader

    @step("Read each node's local state", "all 40 keys, including those the old leader missed")
    def read_replicas(self) -> str:
        return self.check_replicas()

    @step(
        "Kill a follower and write 120 values of 2000 bytes",
        "the other nodes discard the log entries that the follower needs",
    )
    def compact_past_follower(self) -> str:
        self._lagging = self.cluster.followers()[0]
        last_index = self.cluster.status(self._lagging).last_index
        self.cluster.kill(self._lagging)
        for number in range(120):
            self.write({f"large:{number % 10}".encode(): secrets.token_bytes(2000)})

        def first_index() -> int:
            return min((s.first_index for s in self.cluster.statuses().values()), default=0)

        self.cluster.wait_for(
            lambda: first_index() > last_index + 1,
            what="waiting for log compaction",
            timeout=TIMEOUT_SECONDS,
        )
        return (
            f"node {self._lagging} killed at index {last_index}; 120 acknowledged; "
            f"the other logs start at index {first_index()}"
        )

    @step("Restart the follower", "it receives a snapshot, then the rest of the log")
    def install_snapshot(self) -> str:
        node = self._lagging
        self.cluster.restart(node)
        index = self.cluster.wait_for_convergence(timeout=TIMEOUT_SECONDS)
        events = [event for event in self.cluster.timeline() if event.node == node]
        self.notes += [event.message for event in events if "snapshot" in event.message][-2:]
        installed = any(event.name == "snapshot_installed" for event in events)
        require(installed, f"node {node} caught up without a snapshot")
        return f"node {node} installed a snapshot and caught up to index {index}"

    @step("Kill all three nodes at once and restart them", "no acknowledged write is lost")
    def crash_all(self) -> str:
        self.cluster.kill_all()
        for node in self.cluster.ids:
            self.cluster.restart(node)
        leader = self.cluster.wait_for_leader(timeout=TIMEOUT_SECONDS)
        return f"node {leader} is the leader; {self.check_replicas()}"

    compare = compare_state_hashes
