"""Traces, plots and the comparison of simulations."""

import re
import threading
import xml.etree.ElementTree as ElementTree

import pytest

from kvcluster import Event, LocalCluster, StateHash
from kvcluster.learn.pictures import (
    LogRow,
    Picture,
    log_from_directory,
    logs_from_bench,
    plot_hashes,
    plot_logs,
    plot_timeline,
    trace_from_events,
    trace_from_simulation,
)
from kvcluster.learn.pictures.hashes import hash_color
from kvcluster.native.raft import Bench, Entry, EntryKind
from kvcluster.native.sim import Simulation, SimulationResult
from kvcluster.native.what_if import compare, longest_wait
from kvcluster.testing.samples import Sample, Sampler, follow_node


def svg_texts(picture: Picture) -> list[str]:
    """Parses the SVG and returns its text elements."""
    root = ElementTree.fromstring(picture.svg)
    return [
        "".join(element.itertext()).strip()
        for element in root.iter()
        if element.tag.endswith("}text")
    ]


def event(at: float, node: int, name: str, **fields: int) -> Event:
    return Event(at, node, name, name, fields)


EVENTS = [
    event(10.0, 1, "opened", term=0),
    event(10.0, 2, "opened", term=0),
    event(10.2, 1, "pre_candidate", term=0),
    event(10.3, 1, "candidate", term=1),
    event(10.4, 1, "became_leader", term=1),
    event(10.5, 2, "became_follower", term=1),
    event(11.0, 0, "paused", peer=2),
    event(11.5, 0, "resumed", peer=2),
    event(12.0, 0, "killed", peer=1),
    event(13.0, 0, "partitioned", peer=0),
]


@pytest.fixture(scope="module")
def run() -> SimulationResult:
    return Simulation(10, time=3.0).run()


# --- traces ---


def test_spans_are_contiguous() -> None:
    trace = trace_from_events(EVENTS)
    assert trace.nodes == [1, 2]
    assert trace.roles(1) == ["follower", "pre-candidate", "candidate", "leader", "down"]
    spans = [span for span in trace.spans if span.node == 1]
    assert [span.end for span in spans[:-1]] == [span.begin for span in spans[1:]]
    assert spans[-1].end == trace.end == pytest.approx(3.0)
    assert [span.term for span in spans] == [0, 0, 1, 1, 1]


def test_resume_restores_the_previous_role() -> None:
    assert trace_from_events(EVENTS).roles(2) == ["follower", "follower", "paused", "follower"]


def test_stopped_node_is_down_until_it_reopens() -> None:
    startup = [event(1.0, 1, "opened", term=0), event(2.0, 1, "became_leader", term=1)]
    shutdown = [event(3.1, 1, "stepped_down", term=1), event(3.2, 1, "stopped")]
    restart = [event(4.0, 1, "opened", term=1), event(5.0, 0, "killed", peer=1)]
    terminated = trace_from_events(
        [*startup, event(3.0, 0, "terminated", peer=1), *shutdown, *restart]
    )
    assert terminated.roles(1) == ["follower", "leader", "down", "follower"]
    crashed = trace_from_events([*startup, event(3.0, 1, "failed"), *shutdown, *restart])
    assert crashed.roles(1) == ["follower", "leader", "down", "follower"]


def test_injected_faults_are_marked() -> None:
    marks = trace_from_events(EVENTS).marks
    assert [(mark.node, mark.text) for mark in marks] == [
        (2, "paused"),
        (2, "resumed"),
        (1, "killed"),
        (0, "partitioned"),
    ]


def test_failed_samples_are_ignored() -> None:
    trace = trace_from_events(EVENTS, [Sample(10.5, 1, None, "no reply")])
    assert trace.counts == {}


def test_empty_event_list_is_rejected() -> None:
    with pytest.raises(ValueError, match="no events"):
        trace_from_events([])


def test_simulated_trace_has_faults_and_completed_operations(run: SimulationResult) -> None:
    trace = trace_from_simulation(run)
    assert "leader" in {span.role for span in trace.spans}
    assert sum(mark.text.startswith("#") for mark in trace.marks) == sum(run.faults.values())
    times = [at for at, _ in trace.counts["all clients"]]
    assert times == sorted(times)
    assert trace.counts["all clients"][-1][1] == len(times) <= run.counters["succeeded"]


def test_simulated_trace_requires_a_timeline() -> None:
    with pytest.raises(ValueError, match="timeline=True"):
        trace_from_simulation(Simulation(5, time=1.0, timeline=False).run())


# --- timelines ---


def test_timeline_labels() -> None:
    texts = svg_texts(plot_timeline(trace_from_events(EVENTS), title="what happened"))
    expected = {"what happened", "node 1", "node 2", "leader", "down", "term 1", "killed"}
    assert expected <= set(texts)
    assert {"fault or recovery", "time (s)"} <= set(texts)


def test_until_omits_later_events() -> None:
    texts = svg_texts(plot_timeline(trace_from_events(EVENTS), until=1.2))
    assert "paused" in texts
    assert "killed" not in texts


def test_timeline_is_deterministic(run: SimulationResult) -> None:
    trace = trace_from_simulation(run)
    assert plot_timeline(trace) == plot_timeline(trace)


def test_picture_renders_inline_in_notebooks(run: SimulationResult) -> None:
    picture = plot_timeline(trace_from_simulation(run))
    assert picture._repr_svg_() == picture.svg
    assert "completed operations" in svg_texts(picture)


# --- log tables ---


def test_log_plot_shows_entries_and_legend() -> None:
    bench = Bench()
    bench.elect(1)
    bench.propose(1, b"x=1")
    bench.sync(1)
    rows = logs_from_bench(bench)
    assert [len(row.entries) for row in rows] == [2, 1, 1]
    assert (rows[0].commit_index, rows[0].durable_index) == (1, 2)
    texts = svg_texts(plot_logs(rows, title="one ahead"))
    assert texts.count("x=1") == 1
    assert texts.count("noop") == 3
    assert {"one ahead", "committed", "on disk", "in memory"} <= set(texts)


def test_log_plot_shows_only_selected_columns() -> None:
    entries = [Entry(1, index, EntryKind.COMMAND, f"c{index}".encode()) for index in range(1, 10)]
    texts = svg_texts(plot_logs([LogRow("server 1", entries, 9, 9)], columns=range(4, 6)))
    assert [text for text in texts if re.fullmatch(r"c\d", text)] == ["c4", "c5"]


def test_binary_payload_is_labeled_command() -> None:
    row = LogRow("server 1", [Entry(1, 1, EntryKind.COMMAND, b"\x00\xff")], 0, 1)
    assert "command" in svg_texts(plot_logs([row]))


def test_log_plot_accepts_an_empty_log() -> None:
    assert "server 1" in svg_texts(plot_logs([LogRow("server 1", [], 0, 0)]))


# --- hashes ---


def test_hash_plot_colors_cells_by_hash() -> None:
    one = StateHash(3, "0102030405060708", 1)
    other = StateHash(3, "f102030405060708", 1)
    assert hash_color(one) != hash_color(other)
    picture = plot_hashes({"first": {1: one, 2: one, 3: other}, "second": {1: one}})
    assert picture.svg.count(hash_color(one)) == 3
    texts = svg_texts(picture)
    assert texts.count("3: 010203040506") == 3
    assert texts.count("down") == 2
    assert "node is down" in texts


# --- real nodes ---


def test_a_failover_can_be_sampled_and_drawn(cluster: LocalCluster) -> None:
    with Sampler(cluster) as sampler, cluster.client() as client:
        leader = cluster.wait_for_leader()
        client.put("k", "v")
        cluster.kill(leader)
        successor = cluster.wait_for_leader()
        client.put("k", "w")
        index = cluster.wait_for_convergence()
        cluster.wait_for(
            lambda: any(
                sample.status is not None and sample.status.commit_index >= index
                for sample in list(sampler.samples)
                if sample.node == successor
            ),
            what="the successor's sample of the last commit",
        )
        cluster.wait_for(
            lambda: any(
                sample.node == leader and sample.status is None for sample in list(sampler.samples)
            ),
            what="a sample of the dead node",
        )
    sample_count = len(sampler.samples)
    sampler.close()
    assert not any(thread.name == "kvcluster-samples" for thread in threading.enumerate())
    trace = trace_from_events(cluster.timeline(), sampler.samples)
    assert trace.roles(leader)[-2:] == ["leader", "down"]
    assert trace.roles(successor)[-1] == "leader"
    assert max(count for _, count in trace.counts[f"node {successor}"]) >= index
    assert "commit index" in svg_texts(plot_timeline(trace))
    assert len(sampler.samples) == sample_count

    row = log_from_directory(cluster.data_dir(leader), node=leader)
    assert 0 < row.entries[-1].index <= index
    assert f"node {leader}" in svg_texts(plot_logs([row]))


async def test_unreachable_node_yields_error_samples() -> None:
    samples: list[Sample] = []

    class StopSamplingError(Exception):
        pass

    def on_sample(sample: Sample) -> None:
        samples.append(sample)
        if len(samples) == 2:
            raise StopSamplingError

    with pytest.raises(StopSamplingError):
        await follow_node(7, "127.0.0.1:1", on_sample, interval=0.001)
    assert [sample.node for sample in samples] == [7, 7]
    assert all(
        sample.status is None and "connecting to 127.0.0.1:1" in sample.error for sample in samples
    )


# --- what if ---


def test_a_run_does_not_diverge_from_itself(run: SimulationResult) -> None:
    same = compare(run, Simulation(10, time=3.0).run())
    assert same.diverged_at is None
    assert same.common_events == len(run.timeline)
    assert "the runs are identical" in str(same)


def test_a_run_diverges_at_the_dropped_fault(run: SimulationResult) -> None:
    first = next(item for item in run.timeline if item.kind == "fault" and "#" in item.text)
    changed = compare(run, Simulation(10, time=3.0, dropped=[0]).run())
    assert first.text.startswith("#0")
    assert changed.diverged_at is not None
    assert changed.diverged_at <= first.at
    assert run.timeline[changed.common_events] == changed.first != changed.second
    assert f"diverge after {changed.diverged_at:.6f} s" in str(changed)
    assert changed.longest_wait[0] == longest_wait(run) > 0


def test_runs_without_timelines_cannot_be_compared(run: SimulationResult) -> None:
    with pytest.raises(ValueError, match="timeline=True"):
        compare(run, Simulation(5, time=1.0, timeline=False).run())
