"""The lab's access control and actions, on real nodes."""

import os
import signal
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from starlette.testclient import TestClient

from kvcluster import LocalCluster
from kvcluster.learn.lab.app import create_app
from kvcluster.learn.lab.controller import Controller
from kvcluster.learn.lab.roster import Roster
from kvcluster.learn.lab.view import LOG_COLUMNS
from kvcluster.testing import wait_until
from tests.py.support.clusters import PatientCluster

TOKEN = "test-token"
PORT = 8765
ORIGIN = f"http://127.0.0.1:{PORT}"


class Lab:
    """Calls the HTTP API as the page does."""

    def __init__(self, cluster: LocalCluster, browser: TestClient) -> None:
        self.cluster = cluster
        self.browser = browser

    def state(self) -> dict[str, Any]:
        result: dict[str, Any] = self.browser.get(f"/{TOKEN}/state").json()
        return result

    def post(self, action: str, **arguments: Any) -> tuple[int, dict[str, str]]:
        response = self.browser.post(
            f"/{TOKEN}/act", json={"action": action, **arguments}, headers={"Origin": ORIGIN}
        )
        return response.status_code, response.json()

    def perform(self, action: str, **arguments: Any) -> str:
        code, result = self.post(action, **arguments)
        assert code == 200, result
        return result["done"]

    def wait(self, condition: Callable[[dict[str, Any]], Any], what: str) -> dict[str, Any]:
        """Polls the state until it satisfies `condition`, and returns it."""
        found: dict[str, Any] = self.cluster.wait_for(
            lambda: state if condition(state := self.state()) else None, what=what
        )
        return found

    def wait_for_event(self, text: str) -> None:
        self.wait(lambda state: text in [event["text"] for event in state["events"]], text)

    def wait_for_equal_checksums(self, nodes: int = 3) -> dict[str, Any]:
        return self.wait(
            lambda state: state["verdict"]["text"].startswith(f"all {nodes} nodes have the same"),
            f"equal checksums on {nodes} nodes",
        )


@pytest.fixture
def lab() -> Iterator[Lab]:
    with PatientCluster() as cluster:
        with TestClient(create_app(Controller(cluster), TOKEN, PORT), base_url=ORIGIN) as browser:
            yield Lab(cluster, browser)
        assert not cluster.directory.exists()


def test_requests_need_the_token_a_loopback_host_and_the_same_origin(lab: Lab) -> None:
    browser = lab.browser
    page = browser.get(f"/{TOKEN}/")
    assert page.status_code == 200
    assert "<title>kvcluster lab</title>" in page.text
    assert page.headers["content-security-policy"].startswith("default-src 'self'")
    assert browser.get(f"/{TOKEN}/static/lab.js").status_code == 200
    assert browser.get(f"/{TOKEN}/static/../controller.py").status_code in (403, 404)

    for path in ("/", "/state", "/wrong-token/", f"/{TOKEN}x/state", "/static/lab.js"):
        assert browser.get(path).status_code == 403, path
    for host in ("example.com", f"example.com:{PORT}", "127.0.0.1", "127.0.0.1:1", ""):
        assert browser.get(f"/{TOKEN}/state", headers={"Host": host}).status_code == 403, host
    assert browser.get(f"/{TOKEN}/state", headers={"Host": f"localhost:{PORT}"}).is_success
    cross_origin = {"Origin": "http://example.com"}
    assert browser.get(f"/{TOKEN}/state", headers=cross_origin).status_code == 403

    heal = {"action": "heal"}
    for origin in ({}, cross_origin, {"Origin": "null"}, {"Origin": f"http://localhost:{PORT}"}):
        assert browser.post(f"/{TOKEN}/act", json=heal, headers=origin).status_code == 403, origin
    form = browser.post(f"/{TOKEN}/act", data=heal, headers={"Origin": ORIGIN})
    assert form.status_code == 415
    huge = browser.post(f"/{TOKEN}/act", json={"action": "x" * 200_000}, headers={"Origin": ORIGIN})
    assert huge.status_code == 413


def test_invalid_actions_are_rejected_and_change_nothing(lab: Lab) -> None:
    for action, arguments, message in (
        ("close", {}, "close"),
        ("_call", {}, "_call"),
        ("kill", {"node": 4}, "there is no node 4"),
        ("kill", {"node": True}, "there is no node True"),
        ("kill", {}, "node"),
        ("restart", {"node": 1}, "node 1 is running"),
        ("resume", {"node": 1}, "not paused"),
        ("write", {"key": "", "value": "v"}, "1 to 511 bytes"),
        ("write", {"key": "k", "value": "v" * 70_000}, "at most 65536 bytes"),
        ("load", {"rate": 7}, "one of 0, 10, 100, 500"),
        ("partition", {"groups": []}, "one group"),
        ("partition", {"groups": [[1], [1, 2]]}, "one group"),
        ("partition", {"groups": [[1], [9]]}, "no node 9"),
        ("partition", {"groups": 5}, "iterable"),
    ):
        code, result = lab.post(action, **arguments)
        assert code == 400, (action, arguments, result)
        assert message in result["error"]
    assert {node["condition"] for node in lab.wait_for_equal_checksums()["nodes"]} == {"running"}


def test_write_kill_restart_and_equal_checksums(lab: Lab) -> None:
    assert lab.perform("write", key="greeting", value="hello").startswith("greeting stored")
    old = lab.wait(lambda state: state["leader"], "a leader")["leader"]
    assert lab.perform("kill", node="leader") == f"node {old} killed"
    state = lab.wait(lambda state: state["leader"] not in (0, old), "another leader")
    assert [node["condition"] for node in state["nodes"] if node["id"] == old] == ["down"]
    lab.wait(
        lambda state: any(f"reach node {old} (" in n.get("why", "") for n in state["nodes"]),
        "a status that names the node without its address",
    )
    assert lab.post("kill", node=old)[1]["error"] == f"node {old} is down: restart it first"
    assert lab.perform("read", key="greeting") == "greeting = hello"
    assert lab.perform("read", key="nothing") == "nothing not found"
    lab.perform("restart", node=old)
    state = lab.wait_for_equal_checksums()
    assert len({node["hash"] for node in state["nodes"]}) == 1
    assert {node["keys"] for node in state["nodes"]} == {1}
    result = [event["text"] for event in state["events"]]
    assert f"node {old} killed" in result
    assert any("became LEADER" in text for text in result)
    assert state["load"]["acknowledged"] == 1


def test_nodes_join_and_leave(lab: Lab) -> None:
    lab.perform("write", key="greeting", value="hello")
    lab.wait(lambda state: state["leader"], "a leader")
    lab.perform("add")
    lab.wait_for_event("node 4 joined the cluster")
    assert [node["id"] for node in lab.wait_for_equal_checksums(nodes=4)["nodes"]] == [1, 2, 3, 4]
    assert lab.perform("partition", groups=[[4], [1, 2, 3]]).startswith("partitioned: ")
    lab.wait(lambda state: state["leader"] not in (0, 4), "a leader on the larger side")
    lab.perform("heal")
    leader = lab.wait(lambda state: state["leader"], "a leader")["leader"]
    lab.perform("remove", node=leader)
    lab.wait_for_event(f"node {leader} left the cluster")
    state = lab.wait_for_equal_checksums()
    assert len(state["nodes"]) == 3
    assert leader not in {node["id"] for node in state["nodes"]}
    assert lab.perform("read", key="greeting") == "greeting = hello"


def test_a_paused_leader_is_replaced_and_resumes_as_a_follower(lab: Lab) -> None:
    old = lab.wait(lambda state: state["leader"], "a leader")["leader"]
    lab.perform("pause", node=old)
    state = lab.wait(lambda state: state["leader"] not in (0, old), "another leader")
    assert [node["condition"] for node in state["nodes"] if node["id"] == old] == ["paused"]
    lab.perform("resume", node=old)
    state = lab.wait_for_equal_checksums()
    assert {node["condition"] for node in state["nodes"]} == {"running"}


def test_a_partitioned_leader_is_replaced_and_the_network_heals(lab: Lab) -> None:
    old = lab.wait(lambda state: state["leader"], "a leader")["leader"]
    others = [node["id"] for node in lab.state()["nodes"] if node["id"] != old]
    assert lab.perform("partition", groups=[[old], others]).startswith("partitioned: ")
    state = lab.wait(lambda state: state["leader"] not in (0, old), "another leader")
    assert sorted(link["nodes"] for link in state["links"] if link["cut"]) == sorted(
        sorted([old, other]) for other in others
    )
    lab.perform("heal")
    state = lab.wait_for_equal_checksums()
    assert not any(link["cut"] for link in state["links"])


def test_an_isolated_leader_shows_its_uncommitted_entries(lab: Lab) -> None:
    lab.perform("load", rate=100)
    lab.wait(lambda state: state["nodes"][0].get("last", 0) > 2 * LOG_COLUMNS, "some load")
    old = lab.state()["leader"]

    def uncommitted(state: dict[str, Any]) -> list[int]:
        log = state["nodes"][old - 1]["log"]
        return [entry["index"] for entry in log if entry["state"] == "durable"]

    lab.perform("partition", groups=[[old], [node for node in (1, 2, 3) if node != old]])
    partitioned = lab.wait(
        lambda state: (
            max(node["last"] for node in state["nodes"])
            > state["nodes"][old - 1]["last"] + LOG_COLUMNS
        ),
        "the isolated leader to fall behind",
    )
    assert uncommitted(partitioned)
    lab.perform("load", rate=0)
    lab.perform("heal")
    # Stale statuses from before the partition can also have equal checksums.
    lab.wait(lambda state: not uncommitted(state), "the old leader to truncate its log")
    lab.wait_for_equal_checksums()


def test_the_load_is_measured(lab: Lab) -> None:
    assert lab.perform("load", rate=100) == "load set to 100 writes per second"
    state = lab.wait(lambda state: state["load"]["acknowledged"] > 50, "fifty writes")
    assert state["load"]["rate"] == 100
    assert state["load"]["p50_ms"] > 0
    assert lab.perform("load", rate=0) == "load stopped"
    # The statuses are polled, so they can lag behind the writes.
    lab.wait(lambda state: max(node["commit"] for node in state["nodes"]) > 50, "fifty entries")
    lab.wait_for_equal_checksums()


def test_node_that_was_killed_from_outside_can_be_removed(lab: Lab) -> None:
    os.kill(lab.cluster.pid(2), signal.SIGKILL)
    wait_until(lambda: 2 not in lab.cluster.running, "the exit")
    wait_until(lambda: lab.state()["leader"], "a leader")
    lab.perform("remove", node=2)
    lab.wait_for_event("node 2 left the cluster")
    lab.wait_for_equal_checksums(2)


def test_node_that_never_joined_is_shown_and_can_be_removed(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    plan = lab.cluster._local._plan
    monkeypatch.setattr(lab.cluster._local, "_plan", lambda node, _: plan(node, {"join": "later"}))
    lab.wait(lambda state: state["leader"], "a leader")
    lab.perform("add")
    assert [node["membership"] for node in lab.state()["nodes"]] == ["voter"] * 3 + ["joining"]
    lab.perform("remove", node=4)
    assert [node["id"] for node in lab.state()["nodes"]] == lab.cluster.running == [1, 2, 3]


def test_removal_of_a_paused_node_waits_for_nothing(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    paused = lab.wait(lambda state: state["leader"], "a leader")["leader"] % 3 + 1
    lab.perform("pause", node=paused)
    monkeypatch.setattr(lab.cluster, "wait_for", None)  # It would block the lab's event loop.
    lab.perform("remove", node=paused)
    wait_until(lambda: len(lab.state()["nodes"]) == 2, "the removal")
    assert lab.cluster.ids == lab.cluster.running == sorted({1, 2, 3} - {paused})


def test_member_that_the_lab_has_not_seen_is_removed_from_the_cluster(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab.wait(lambda state: state["leader"], "a leader")
    monkeypatch.setattr(Roster, "update", lambda *_: None)
    lab.perform("add")
    wait_until(lambda: lab.cluster.membership_changed(joined=4), "the promotion")
    lab.perform("write", key="k", value="v")  # This also commits the promotion.
    lab.perform("remove", node=4)
    wait_until(lambda: lab.cluster.membership_changed(left=4), "the removal")


def test_events_show_causes_first_and_pre_votes_once() -> None:
    with (
        LocalCluster(5) as cluster,
        TestClient(create_app(Controller(cluster), TOKEN, PORT), base_url=ORIGIN) as browser,
    ):
        lab = Lab(cluster, browser)
        for node in (1, 2, 3):
            lab.perform("kill", node=node)
        earlier = len(cluster.timeline())
        cluster.wait_for(lambda: len(cluster.timeline()) > earlier + 50, what="many pre-votes")
        lab.perform("restart", node=1)
        state = lab.wait(
            lambda state: any(
                event["node"] == 1 and event["at"] > state["markers"][-1]["at"]
                for event in state["events"]
            ),
            "the logs to be read",
        )
    events = sorted(state["events"], key=lambda event: (event["at"], event["number"]))
    texts = [f"{event['node']}: {event['text']}" for event in events]
    outage = texts[texts.index("0: node 3 killed") : texts.index("0: node 1 restarted")]
    assert any("node 3 disconnected" in text for text in outage)
    # Each of the two actions lets a repeated event through once more.
    assert max(outage.count(text) for text in outage if "term" in text) <= 2
