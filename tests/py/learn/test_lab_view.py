"""The lab's view model: log table, links, hash comparison, metrics and events."""

from pathlib import Path
from typing import Any

import pytest

from kvcluster.client.replies import node_status
from kvcluster.learn.lab.events import EventList
from kvcluster.learn.lab.names import NodeNames
from kvcluster.learn.lab.roster import Roster
from kvcluster.learn.lab.tail import LogTail
from kvcluster.learn.lab.terms import MAX_TERMS, TermHistory
from kvcluster.learn.lab.view import (
    LOG_COLUMNS,
    NodeView,
    advance_leader,
    compare_checksums,
    leader_id,
    links,
    log_columns,
)
from kvcluster.learn.lab.workload import HISTORY_SECONDS, WINDOW_SECONDS, Meter
from kvcluster.process.timeline import Event


def peer(id: int, **fields: Any) -> dict[str, Any]:
    return {"id": id, "connected": True, **fields}


def node(
    id: int,
    *,
    role: str = "follower",
    term: int = 2,
    last: int = 5,
    commit: int = 5,
    durable: int = 5,
    state: str = "aa",
    members: tuple[dict[str, Any], ...] = (),
) -> NodeView:
    view = NodeView(id, f"127.0.0.1:{id}", "running")
    raft = {
        "term": term,
        "commit_index": commit,
        "applied_index": commit,
        "first_index": 1,
        "last_index": last,
        "last_term": term,
        "durable_index": durable,
    }
    view.update(
        node_status(
            {
                "id": id,
                "phase": "serving",
                "role": role,
                "ready": True,
                "is_leader": role == "leader",
                "leader": 1,
                "message": "",
                "raft": raft,
                "state": {"index": commit, "state": state, "keys": 1},
                "members": list(members),
            }
        )
    )
    return view


def states(view: NodeView, newest: int) -> list[str]:
    return [entry["state"] for entry in view.json(range(1, newest + 1), {})["log"]]


# --- log table ---


def test_entry_states() -> None:
    result = states(node(1, last=4, durable=3, commit=2), newest=5)
    assert result == ["committed", "committed", "durable", "appended", "missing"]


def test_first_entry_of_a_term_is_the_noop() -> None:
    log = node(1, term=2, last=4).json(range(1, 6), {2: 2, 3: 5})["log"]
    assert [entry["index"] for entry in log if entry["noop"]] == [2]


def test_columns_are_the_newest_indices() -> None:
    nodes = [node(1, last=100, commit=100), node(2, last=110, commit=110)]
    assert log_columns(nodes) == list(range(111 - LOG_COLUMNS, 111))


def test_columns_include_the_tail_of_a_lagging_log() -> None:
    lagging = node(1, last=100, commit=98, durable=100)
    columns = log_columns([lagging, node(2, last=5000, commit=5000)])
    assert (len(columns), columns[-1]) == (LOG_COLUMNS, 5000)
    log = lagging.json(columns, {})["log"]
    present = [(entry["index"], entry["state"]) for entry in log if entry["state"] != "missing"]
    assert present[-3:] == [(98, "committed"), (99, "durable"), (100, "durable")]


def history_after(*statuses: tuple[int, int, int]) -> TermHistory:
    """Each status is (last index, last term, commit index)."""
    history = TermHistory()
    for status in statuses:
        history.update(*status)
    return history


def test_term_is_inferred_between_statuses_with_the_same_term() -> None:
    history = history_after((3, 1, 3), (6, 1, 6))
    assert [history.term_at(index, {}) for index in (3, 4, 5, 6)] == [1, 1, 1, 1]


def test_term_boundary_is_unknown_until_the_election_is_logged() -> None:
    history = history_after((3, 2, 3), (6, 3, 3))
    assert [history.term_at(index, {2: 2}) for index in (4, 5, 6)] == [None, None, 3]
    assert [history.term_at(index, {2: 2, 3: 5}) for index in (4, 5, 6)] == [2, 3, 3]


def test_ambiguous_term_is_unknown() -> None:
    history = history_after((3, 2, 3), (6, 4, 6))
    assert history.term_at(4, {2: 2, 3: 4, 4: 5}) is None


def test_bootstrap_entry_has_term_1() -> None:
    history = history_after((2, 2, 2))
    assert [history.term_at(index, {}) for index in (1, 2)] == [1, 2]


def test_leader_indices_advance_to_those_of_its_followers() -> None:
    nodes = [node(1, role="leader", last=5, commit=4), node(2, last=7, commit=6), node(3, term=1)]
    advance_leader(nodes)
    result = nodes[0].json(range(1, 8), {})
    assert (result["last"], result["commit"]) == (7, 6)
    assert [entry["state"] for entry in result["log"]][-2:] == ["committed", "appended"]
    assert nodes[1].json(range(1, 8), {})["last"] == 7


def test_indices_do_not_advance_without_a_leader() -> None:
    nodes = [node(1, last=5), node(2, last=7)]
    advance_leader(nodes)
    assert [view.json(range(1, 8), {})["last"] for view in nodes] == [5, 7]


def test_down_node_shows_its_last_status() -> None:
    down = node(1)
    down.condition = "down"
    result = down.json(range(1, 7), {})
    assert (result["condition"], result["last"], result["why"]) == ("down", 5, "")
    assert [entry["state"] for entry in result["log"]] == ["committed"] * 5 + ["missing"]


def test_truncated_entries_are_discarded() -> None:
    history = history_after((3, 1, 2), (6, 1, 2), (4, 3, 2))
    assert [history.term_at(index, {}) for index in (3, 4, 5, 6)] == [None, 3, None, None]


def test_overwritten_entries_get_the_new_term() -> None:
    history = history_after((3, 2, 3), (5, 2, 3), (9, 3, 9))
    assert [history.term_at(index, {2: 2, 3: 4}) for index in (3, 4, 5)] == [2, 3, 3]


def test_term_history_is_bounded() -> None:
    history = history_after(*((n, n, n) for n in range(2, 100)))
    assert sum(history.term_at(index, {}) is not None for index in range(2, 100)) == MAX_TERMS


def test_node_without_a_status_has_no_role() -> None:
    result = NodeView(1, "127.0.0.1:1").json(range(1, 8), {})
    assert (result["role"], result["condition"], result["log"]) == ("", "unresponsive", [])


# --- links ---


def test_leader_link_shows_entries_in_flight() -> None:
    progress = peer(2, match_index=3, next_index=6, inflight_bytes=90)
    follower = node(2, last=3, commit=3, members=(peer(1),))
    [link] = links([node(1, role="leader", members=(progress,)), follower], [])
    assert (link["from"], link["entries"], link["bytes"], link["behind"]) == (1, 2, 90, 2)
    assert link["connected"]
    assert not link["cut"]


def test_nothing_is_in_flight_to_a_disconnected_node() -> None:
    disconnected = {
        "id": 2,
        "connected": False,
        "match_index": 1,
        "next_index": 2,
        "inflight_bytes": 0,
    }
    down = NodeView(2, "127.0.0.1:2", "down")
    [link] = links([node(1, role="leader", members=(disconnected,)), down], [])
    assert (link["entries"], link["behind"], link["connected"]) == (0, 4, False)


def test_lag_of_a_down_node_uses_its_last_commit_index() -> None:
    # The match index is 0 because the node has never replied to the new leader.
    disconnected = {
        "id": 2,
        "connected": False,
        "match_index": 0,
        "next_index": 9,
        "inflight_bytes": 0,
    }
    down = node(2, last=5, commit=5)
    down.condition = "down"
    [link] = links([node(1, role="leader", last=8, commit=8, members=(disconnected,)), down], [])
    assert link["behind"] == 3


def test_one_way_cut_marks_the_link_as_cut() -> None:
    pairs = links([node(1), node(2), node(3)], [(3, 1)])
    assert [link["nodes"] for link in pairs if link["cut"]] == [(1, 3)]


# --- leader and hash comparison ---


def test_leader_with_the_highest_term_is_chosen() -> None:
    assert leader_id([node(1, role="leader", term=2), node(2, role="leader", term=3)]) == 2


def test_paused_node_is_not_the_leader() -> None:
    paused = node(1, role="leader")
    paused.condition = "paused"
    assert leader_id([paused, node(2)]) == 0


def test_equal_checksums_at_the_same_index() -> None:
    result = compare_checksums([node(1), node(2), node(3)])
    assert result["kind"] == "equal"
    assert result["text"] == "all 3 nodes have the same checksum at index 5"


def test_down_node_is_excluded_from_hash_comparison() -> None:
    result = compare_checksums([node(1), node(2), NodeView(3, "127.0.0.1:3", "down")])
    assert result["text"] == "2 of 3 nodes have the same checksum at index 5"


def test_single_node_is_not_compared() -> None:
    result = compare_checksums([node(1), NodeView(2, "127.0.0.1:2", "down")])
    assert (result["kind"], result["text"]) == ("none", "only node 1 is responding")


def test_different_indices_are_reported_as_lag() -> None:
    assert compare_checksums([node(1), node(2, commit=4, state="bb")])["kind"] == "lagging"


def test_different_checksums_at_the_same_index() -> None:
    result = compare_checksums([node(1), node(2, state="bb"), node(3, commit=4, state="cc")])
    assert result["kind"] == "differ"


def test_no_comparison_when_all_nodes_are_down() -> None:
    assert compare_checksums([NodeView(1, "127.0.0.1:1", "down")])["kind"] == "none"


# --- membership ---


def test_roster_ignores_uncommitted_and_outdated_configurations() -> None:
    roster = Roster([1, 2, 3])

    def members_after(*ids: int, **position: Any) -> list[int]:
        status = node(1, members=tuple(peer(id, role="voter") for id in ids), **position).status
        assert status is not None
        roster.update(status)
        return list(roster.roles)

    assert members_after(1, 2, last=7, commit=6) == [1, 2, 3]
    assert members_after(1, 2, last=9, commit=7) == [1, 2]
    assert members_after(1, 2, 3, last=5, commit=5) == [1, 2]
    assert members_after(1, 2, 3, term=1, last=20, commit=20) == [1, 2]


# --- metrics ---


def test_empty_meter_has_no_latency() -> None:
    result = Meter().json(0.0)
    assert result["p50_ms"] is result["p99_ms"] is None
    assert result["per_second"] == 0


def test_meter_summarizes_only_its_window() -> None:
    meter = Meter()
    meter.acknowledge(0.0, 9.0)
    for number in range(100):
        meter.acknowledge(10.0, (number + 1) / 1000)
    result = meter.json(10.0 + WINDOW_SECONDS / 2)
    assert (result["p50_ms"], result["p99_ms"]) == (50.0, 99.0)
    assert result["per_second"] == 100 / WINDOW_SECONDS
    assert result["acknowledged"] == 101


def test_meter_history_has_one_sample_per_second() -> None:
    meter = Meter()
    for now in (0.2, 0.7, 2.5):
        meter.acknowledge(now, 0.004)
    samples = [(s["at"], s["per_second"], s["p99_ms"]) for s in meter.json(20.0)["history"]]
    assert samples[:3] == [(1, 2, 4.0), (2, 0, None), (3, 1, 4.0)]
    assert len(meter.json(1000.0)["history"]) == HISTORY_SECONDS


# --- events ---

LINE = '{"time":"2026-01-01T00:00:00Z","node":1,"event":"%s","message":"m"}\n'


def test_log_tail_reads_incrementally(tmp_path: Path) -> None:
    file = tmp_path / "node-1.log"
    tail = LogTail(file)
    assert tail.events() == []
    file.write_text(LINE % "opened" + (LINE % "formed")[:20])
    assert [event.name for event in tail.events()] == ["opened"]
    with file.open("a") as log:
        log.write((LINE % "formed")[20:] + "not an event\n")
    assert [event.name for event in tail.events()] == ["formed"]
    assert tail.events() == []


def election_after(*logged: tuple[int, str, dict[str, int]]) -> str:
    """Each event is (node, name, fields), and has its name as its message."""
    events = EventList(0.0, NodeNames())
    for source, name, fields in logged:
        events.add_logged(Event(0.0, source, name, name, fields))
    return str(events.json()["election"])


def test_cause_of_an_election_is_the_winners_first_reason() -> None:
    election = election_after(
        (3, "election_timeout", {}),
        (2, "leader_lost", {}),
        (2, "became_follower", {"peer": 0}),
        (2, "election_timeout", {}),
        (2, "became_leader", {"term": 3, "value": 5}),
    )
    assert election == "Node 2 won term 3. Cause: leader_lost."


def test_cause_ends_when_the_node_follows_a_leader() -> None:
    election = election_after(
        (2, "leader_lost", {}),
        (2, "became_follower", {"peer": 3}),
        (2, "election_timeout", {}),
        (2, "became_leader", {"term": 4, "value": 5}),
        (3, "became_leader", {"term": 3, "value": 4}),  # This log was read later.
    )
    assert election == "Node 2 won term 4. Cause: election_timeout."


@pytest.mark.parametrize(
    ("message", "shown"),
    [
        ("cannot reach node 4 at 127.0.0.1:44 (refused)", "cannot reach node 4 (refused)"),
        ("127.0.0.1:1: no leader; 127.0.0.1:22: refused", "node 1: no leader; node 2: refused"),
        ("127.0.0.1:11 is unknown", "127.0.0.1:11 is unknown"),
    ],
)
def test_messages_name_nodes_instead_of_addresses(message: str, shown: str) -> None:
    status = node(1, members=(peer(2, peer_address="127.0.0.1:22"),)).status
    assert status is not None
    names = NodeNames()
    names.add(1, "127.0.0.1:1")
    names.update(status)
    assert names.apply(message) == shown


@pytest.mark.parametrize("name", ["index.html", "lab.css", "lab.js", "topology.js"])
def test_page_has_no_external_urls(repository: Path, name: str) -> None:
    text = (repository / "python/kvcluster/learn/lab/static" / name).read_text()
    assert "//" not in text.replace("http://www.w3.org/2000/svg", "").replace("// ", "")
