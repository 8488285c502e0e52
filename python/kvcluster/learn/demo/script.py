"""The base class of the demonstrations, and the steps that they share.

A demonstration is a subclass of `Demo` whose `@step` methods run in definition order:

    class Hello(Demo):
        name = "hello"
        proves = "a write can be read back"

        @step("Write and read a key", "the value is hello")
        def greet(self) -> str:
            self.client.put("greeting", "hello")
            value = self.client.get("greeting")
            return require(value == b"hello", f"the value is {value!r}")
"""

import itertools
import json
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from importlib import import_module
from pathlib import Path
from typing import Any, ClassVar

from redis import RedisError

from kvcluster.client.replies import StateHash
from kvcluster.learn.demo.measure import timed_writes
from kvcluster.process.timeline import timeline_text
from kvcluster.testing.local_cluster import LocalCluster
from kvcluster.text.tables import table
from kvcluster.text.wording import by_node, format_list, nodes

TIMEOUT_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class Step:
    """A planned step. `action` takes the demo and returns what it observed, or raises."""

    title: str
    expected: str
    action: Callable[[Any], str]


@dataclass(frozen=True, slots=True)
class StepResult:
    """The outcome of a step. `seen` is the observed result or the error message."""

    number: int
    title: str
    expected: str
    seen: str
    passed: bool
    notes: list[str]

    def lines(self) -> list[str]:
        """Formats the result for the transcript."""
        return [
            f"{self.number}. {self.title}",
            f"   expected: {self.expected}",
            f"   observed: {self.seen}",
            *(f"             {note}" for note in self.notes),
            "   PASS" if self.passed else "   FAIL",
        ]


def step(title: str, expected: str) -> Callable[[Callable[[Any], str]], Step]:
    """Declares a method of a `Demo` as its next step."""
    return lambda action: Step(title, expected, action)


def require(condition: bool, observation: str) -> str:
    """Returns the observation, or raises it as an AssertionError if the condition is false."""
    if not condition:
        raise AssertionError(observation)
    return observation


class Demo:
    """One run of a demonstration on its own three-node cluster.

    Args:
        evidence: Directory for the transcript, the timeline and the node logs.

    Attributes:
        name: The subcommand of `kvcluster demo`. The subclass's docstring is its help text.
        proves: The property that a passing run demonstrates.
        cluster_options: Keyword arguments for `LocalCluster`.
        needs_native_module: Whether a step imports the native module, which `./dev demo` omits.
        notes: Extra output lines of the current step.
        cleanup: Callbacks to run when the demonstration ends.
    """

    name: ClassVar[str]
    proves: ClassVar[str]
    cluster_options: ClassVar[Mapping[str, Any]] = {}
    needs_native_module: ClassVar[bool] = False

    def __init__(self, evidence: Path) -> None:
        self.evidence = evidence
        self.results: list[StepResult] = []
        self.notes: list[str] = []
        self.acknowledged: dict[bytes, bytes] = {}
        self.hashes: list[StateHash] = []
        self.seconds = 0.0
        self.cleanup = ExitStack()

    @classmethod
    def plan(cls) -> list[Step]:
        """Returns the steps in execution order."""
        return [member for member in vars(cls).values() if isinstance(member, Step)]

    @property
    def passed(self) -> bool:
        """Whether every step ran and passed."""
        return sum(result.passed for result in self.results) == len(self.plan())

    def run(self, on_step: Callable[[StepResult], None] = lambda result: None) -> None:
        """Runs the steps until one fails, and passes each result to `on_step`.

        Raises:
            KvError: The cluster did not start.
            ImportError: The native module is needed and missing. No step has run.
        """
        if self.needs_native_module:
            import_module("kvcluster._core")
        start = time.monotonic()
        self.evidence.mkdir(parents=True, exist_ok=True)
        options = {"faults": False, **self.cluster_options}
        with self.cleanup as cleanup:
            self.cluster = cleanup.enter_context(LocalCluster(keep_logs=self.evidence, **options))
            self.client = cleanup.enter_context(self.cluster.client(timeout=20.0))
            cleanup.callback(self.write_evidence)
            for planned in self.plan():
                result = self._execute(planned)
                self.results.append(result)
                on_step(result)
                if not result.passed:
                    break
        self.seconds = time.monotonic() - start

    def _execute(self, planned: Step) -> StepResult:
        self.notes = []
        try:
            observed, passed = planned.action(self), True
        except (RedisError, AssertionError) as error:
            observed, passed = str(error) or type(error).__name__, False
        number = len(self.results) + 1
        return StepResult(number, planned.title, planned.expected, observed, passed, self.notes)

    def write_evidence(self) -> None:
        """Writes the result files. Also called after a failure or an interrupt."""
        write_json(self.evidence / "steps.json", self.results)
        transcript = "".join(f"{line}\n" for result in self.results for line in result.lines())
        (self.evidence / "transcript.txt").write_text(transcript)
        events = self.cluster.timeline()
        (self.evidence / "timeline.txt").write_text(timeline_text(events, events[0].time))

    def write(self, values: Mapping[bytes, bytes]) -> list[float]:
        """Writes the values, adds them to `acknowledged` and returns each latency in ms."""
        latencies_ms = timed_writes(self.client, values)
        self.acknowledged.update(values)
        return latencies_ms

    def check_replicas(self) -> str:
        """Requires that the local state of every running node equals `acknowledged`."""
        self.cluster.wait_for_convergence()
        expected = self.acknowledged.items()
        for node in self.cluster.running:
            differences = expected ^ {(r.key, r.value) for r in self.cluster.local_range(node)}
            keys = sorted({key.decode() for key, _ in differences})
            require(
                not keys, f"node {node} has wrong or missing keys, such as {format_list(keys[:3])}"
            )
        return f"{len(expected)} keys with the expected values on {nodes(self.cluster.running)}"

    def check_roles(self, preferred_leader: int | None = None) -> str:
        """Requires one leader and two followers, all in the same term."""
        among = None if preferred_leader is None else [preferred_leader]
        leader = self.cluster.wait_for_leader(among=among, timeout=TIMEOUT_SECONDS)
        self.cluster.wait_for_convergence()
        statuses = self.cluster.statuses().values()
        self.notes += table(
            ("node", "address", "role", "term"),
            [(s.id, self.cluster.address(s.id), s.role, s.term) for s in statuses],
        )
        roles = {status.id: status.role for status in statuses}
        terms = sorted({status.term for status in statuses})
        expected = dict.fromkeys(self.cluster.ids, "follower") | {leader: "leader"}
        return require(
            roles == expected and len(terms) == 1, f"{by_node(roles)}; term {format_list(terms)}"
        )

    def check_hashes(self) -> str:
        """Requires equal state hashes on the running nodes."""
        running = self.cluster.running
        common = self.cluster.assert_hashes_equal()
        self.hashes.append(common)
        self.notes.append(f"BLAKE2b {common.state}")
        return f"{nodes(running)} at index {common.index}: state hash {common.state[:16]}..."


@step("Start three nodes", "one leader and two followers in the same term")
def start_nodes(demo: Demo) -> str:
    return demo.check_roles()


@step("Restart the old leader", "it follows the new leader and catches up")
def restart_old_leader(demo: Demo) -> str:
    cluster = demo.cluster
    [node] = set(cluster.ids) - set(cluster.running)
    cluster.restart(node)
    index = cluster.wait_for_convergence()
    leader = cluster.wait_for_leader()
    status = cluster.status(node)
    return require(
        status.role == "follower" and status.leader == leader,
        f"node {node} is a {status.role} of node {status.leader} in term {status.term}, "
        f"caught up to index {index}",
    )


@step("Compare the hashes of all three nodes", "the same BLAKE2b hash of all data")
def compare_state_hashes(demo: Demo) -> str:
    return demo.check_hashes()


def sample_values(prefix: str, numbers: range) -> dict[bytes, bytes]:
    """Returns pairs such as `prefix:007` and `value-7`."""
    return {f"{prefix}:{n:03}".encode(): f"value-{n}".encode() for n in numbers}


def write_json(file: Path, content: object) -> None:
    """Writes indented JSON. Dataclasses become objects."""
    file.write_text(json.dumps(content, indent=2, default=asdict) + "\n")


def new_evidence_directory(name: str, root: Path | None = None) -> Path:
    """Creates a unique `evidence/NAME-TIME` under `root` (default: the working directory)."""
    first = (root or Path.cwd()) / "evidence" / f"{name}-{datetime.now(UTC):%Y%m%d-%H%M%S}"
    directory, suffixes = first, itertools.count(1)
    while True:
        try:
            directory.mkdir(parents=True)
            return directory
        except FileExistsError:
            if not directory.exists():  # A parent is a dangling link, so no name will work.
                raise
            directory = Path(f"{first}-{next(suffixes)}")
