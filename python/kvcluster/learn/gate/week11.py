"""`kvcluster gate week11`: acceptance checks for leader election and idempotent writes."""

import re
import subprocess
import time
from collections.abc import Callable

from kvcluster.learn.demo.failover import MAX_ELECTION_MS
from kvcluster.learn.demo.measure import (
    Failover,
    summarize_latencies,
    timed_writes,
    wait_for_failover,
)
from kvcluster.learn.demo.script import require
from kvcluster.learn.gate.points import Gate, Verdict
from kvcluster.learn.source_tree import source_tree
from kvcluster.native.binaries import find_binary
from kvcluster.process.timeline import leaders_by_term, leaders_text
from kvcluster.testing.local_cluster import LocalCluster

_TIMEOUT_MS = (150, 300)
_SCHEDULING_SLACK_MS = 50


def check_vote_rules() -> str:
    """Sends vote requests directly to the consensus core (dissertation 3.4 and 3.6.1)."""
    # Imported here because no other check needs the native module.
    from kvcluster.native.voter import Voter

    def new_voter() -> Voter:
        return Voter(term=5, log=(1, 1, 4))  # The last entry has term 4 and index 3.

    def grants(
        voter: Voter, candidate: int, term: int = 5, last_log: tuple[int, int] | None = None
    ) -> bool:
        granted = voter.request_vote(candidate, term=term, last_log=last_log).granted
        persisted = (voter.hard_state.current_term, voter.hard_state.voted_for)
        require(not granted or persisted == (term, candidate), "a vote was not persisted")
        return granted

    voter = new_voter()
    require(grants(voter, 1), "the first candidate of a term was rejected")
    require(not grants(voter, 3), "two candidates received a vote in the same term")
    require(grants(voter, 1), "a repeated request was rejected")
    require(grants(voter, 3, term=6), "a candidate of the next term was rejected")
    require(not grants(voter, 1), "a candidate of a lower term received a vote")
    voter.restart()
    require(not grants(voter, 1, term=6), "a vote was lost in a restart")
    require(not grants(new_voter(), 1, last_log=(3, 9)), "an older log received a vote")
    require(not grants(new_voter(), 1, last_log=(4, 2)), "a shorter log received a vote")
    require(grants(new_voter(), 1, last_log=(5, 1)), "a newer log was rejected")
    return "one vote per term, even across a restart; outdated logs and lower terms rejected"


class Week11(Gate):
    """Verifies leader election and idempotent writes on one cluster."""

    tag = "v0.11-election"
    tag_message = "Week 11: leader election + client safety"
    _failover: Failover | None = None

    def run(self, on_verdict: Callable[[Verdict], None]) -> list[Verdict]:
        self._cluster = LocalCluster(election_timeout_ms=_TIMEOUT_MS, keep_logs=self.evidence)
        with self._cluster, self._cluster.client() as self._client:
            return super().run(on_verdict)

    def points(self) -> dict[str, Callable[[], str]]:
        return {
            "Election timeout triggers": self._election_timeout,
            "Vote rules are correct": check_vote_rules,
            "Automatic election works": self._automatic_election,
            "Idempotent writes work": self._idempotent_writes,
            "Stale leader steps down": self._stale_leader,
            "Raft paper read": self._raft_comparison,
            "Election test passes": self._election_test,
            "Benchmark recorded": self._benchmark,
        }

    def _pause_until_replaced(self, leader: int) -> None:
        """A paused leader keeps its connections open, so only a timeout can detect it."""
        self._cluster.pause(leader)
        try:
            self._cluster.wait_for_leader(among=set(self._cluster.ids) - {leader})
        finally:
            self._cluster.resume(leader)
        self._cluster.wait_for_convergence()

    def _election_timeout(self) -> str:
        leader, start = self._cluster.wait_for_leader(), time.time()
        self._pause_until_replaced(leader)
        low, high = _TIMEOUT_MS
        for event in self._cluster.timeline():
            if event.name == "election_timeout" and event.time >= start:
                return require(
                    low <= int(event.fields["value"]) <= high + _SCHEDULING_SLACK_MS,
                    f"node {event.node} logged: {event.message} (configured: {low}-{high} ms)",
                )
        raise AssertionError("no node logged an election timeout")

    def _automatic_election(self) -> str:
        killed = self._cluster.wait_for_leader()
        self._cluster.kill(killed)
        self._failover = failover = wait_for_failover(self._cluster, killed)
        self._client.put("elected", str(failover.leader))
        self._cluster.restart(killed)
        self._cluster.wait_for_convergence()
        return require(
            failover.elected_ms <= MAX_ELECTION_MS,
            f"node {killed} killed; detected after {failover.detection}; node {failover.leader} "
            f"was elected after {failover.elected_ms:.0f} ms and accepted a write",
        )

    def _idempotent_writes(self) -> str:
        def increment() -> str:
            port = self._cluster.port(self._cluster.wait_for_leader())
            result = _run("kv_client", f"--port {port} --client-id gate --seq 1 incr counter")
            require(result.returncode == 0, f"kv_client failed: {result.stderr.strip()}")
            return result.stdout.strip()

        replies = [increment(), increment()]
        killed = self._cluster.wait_for_leader()
        self._cluster.kill(killed)
        replies.append(increment())
        self._cluster.restart(killed)
        self._cluster.wait_for_convergence()
        counter = int(self._client.get("counter") or 0)
        return require(
            set(replies) == {"1"} and counter == 1,
            f"seq 1, sent twice before and once after a failover, returned {', '.join(replies)}; "
            f"the counter is {counter}",
        )

    def _stale_leader(self) -> str:
        stale = self._cluster.wait_for_leader()
        term = self._cluster.status(stale).term
        self._pause_until_replaced(stale)
        status = self._cluster.status(stale)
        by_term = leaders_by_term(self._cluster.timeline())
        require(all(len(leaders) == 1 for leaders in by_term.values()), leaders_text(by_term))
        return require(
            status.role == "follower" and status.leader != stale and status.term > term,
            f"node {stale} led term {term}, was paused, and is now a {status.role} of node "
            f"{status.leader} in term {status.term}; no term had two leaders",
        )

    def _raft_comparison(self) -> str:
        page = (source_tree() / "docs/internals/raft-comparison.md").read_text()
        missing = len(re.findall(r"^\| [^|]*\| (?:no|partly)\b", page, re.MULTILINE))
        return require(
            missing >= 3, f"docs/internals/raft-comparison.md lists {missing} missing features"
        )

    def _election_test(self) -> str:
        result = _run("election_test")
        (self.evidence / "election_test.txt").write_text(result.stdout + result.stderr)
        *steps, last = result.stdout.splitlines() or ["no output"]
        passed = result.returncode == 0 and last == "PASS"
        return require(passed, f"{len(steps)} steps, last line: {last}")

    def _benchmark(self) -> str:
        if self._failover is None:
            raise AssertionError("no election was measured")
        values = {f"latency:{number}".encode(): b"v" * 100 for number in range(1000)}
        latency = summarize_latencies(timed_writes(self._client, values))
        summary = f"election time {self._failover.elected_ms:.0f} ms; write latency {latency}"
        (self.evidence / "benchmark.txt").write_text(summary + "\n")
        return summary


def _run(program: str, arguments: str = "") -> subprocess.CompletedProcess[str]:
    command = [str(find_binary(program)), *arguments.split()]
    return subprocess.run(command, capture_output=True, text=True, timeout=120)
