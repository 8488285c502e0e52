"""`kvcluster demo failover`. `demo/failover.md` has the same steps as shell commands."""

import time
from pathlib import Path

from kvcluster.learn.demo.measure import (
    Measurements,
    summarize_latencies,
    wait_for_failover,
    write_throughput,
)
from kvcluster.learn.demo.report import report_text
from kvcluster.learn.demo.script import (
    Demo,
    compare_state_hashes,
    require,
    restart_old_leader,
    sample_values,
    start_nodes,
    step,
    write_json,
)

MAX_ELECTION_MS = 1000
_ELECTION_EVENTS = ("pre_candidate", "candidate", "vote_received", "became_leader")


class FailoverDemo(Demo):
    """Write 50 keys, kill the leader, write 50 more, restart it and compare all nodes."""

    name = "failover"
    proves = "all writes survived the leader's failure, and all nodes have the same state"

    def __init__(self, evidence: Path, *, measure_throughput: bool = False) -> None:
        super().__init__(evidence)
        self.measurements = Measurements()
        self._measure_throughput = measure_throughput
        self._latencies_ms: list[float] = []

    start = start_nodes

    @step("Write 50 keys to the leader", "50 acknowledged; 50 keys on each node")
    def write_before(self) -> str:
        return self._write_keys(range(50))

    @step("Compare the state hashes", "the same index and hash on all three nodes")
    def compare_before(self) -> str:
        return self.check_hashes()

    @step("Kill the leader with SIGKILL", "a follower detects the failure and logs it")
    def kill_leader(self) -> str:
        leader = self.cluster.wait_for_leader()
        self._old_term = self.cluster.status(leader).term
        self.cluster.kill(leader)
        self.client.put("probe", "1")
        failover = wait_for_failover(self.cluster, leader, written=time.time())
        self.client.delete("probe")
        self.measurements.failover = failover
        return f"node {leader} killed; detected after {failover.detection}"

    @step("Watch the election", f"a new leader in a higher term within {MAX_ELECTION_MS} ms")
    def watch_election(self) -> str:
        failover = self.measurements.failover
        assert failover is not None
        self.notes += [
            f"node {event.node}: {event.message}"
            for event in self.cluster.timeline()
            if event.name in _ELECTION_EVENTS and (event.term or 0) > self._old_term
        ]
        return require(
            failover.term > self._old_term and failover.elected_ms <= MAX_ELECTION_MS,
            f"node {failover.leader} won term {failover.term} after {failover.elected_ms:.1f} ms; "
            f"first write acknowledged {failover.writable_ms:.1f} ms after the kill",
        )

    @step("Write 50 more keys to the new leader", "50 acknowledged; 100 keys on both survivors")
    def write_after(self) -> str:
        return self._write_keys(range(50, 100))

    @step("Compare the survivors' state hashes", "the same index and hash on both nodes")
    def compare_after(self) -> str:
        return self.check_hashes()

    restart = restart_old_leader

    @step("Read every key on every node", "all 100 keys with their values on all three nodes")
    def read_replicas(self) -> str:
        return self.check_replicas()

    compare = compare_state_hashes

    def report(self) -> str:
        """Returns the one-page report in Markdown."""
        return report_text(self, self.measurements)

    def write_evidence(self) -> None:
        """Also writes `report.md` and `run.json`, after the optional throughput benchmark."""
        super().write_evidence()
        if self._measure_throughput and self.passed:
            port = self.cluster.port(self.cluster.wait_for_leader())
            self.measurements.writes_per_second = write_throughput(port)
        (self.evidence / "report.md").write_text(self.report())
        summary = {"passed": self.passed, "hashes": self.hashes}
        write_json(self.evidence / "run.json", summary | vars(self.measurements))

    def _write_keys(self, numbers: range) -> str:
        leader = self.cluster.wait_for_leader()
        self._latencies_ms += self.write(sample_values("demo", numbers))
        self.measurements.latency = summarize_latencies(self._latencies_ms)
        return f"{len(numbers)} acknowledged by node {leader}; {self.check_replicas()}"
