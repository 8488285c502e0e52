"""The faults that a conversation must survive. Each scenario gets a new cluster."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial

from kvcluster import LocalCluster
from kvcluster.testing.waiting import wait_until
from tests.campaigns.compatibility.checks import CheckError
from tests.campaigns.compatibility.conversations.conversation import Conversation, Framework
from tests.campaigns.compatibility.outcomes import outcome_line
from tests.harness.failures import FAILURES
from tests.harness.processes import in_background
from tests.harness.servers import haproxy, local_cluster

_CONVERSATIONS = 3  # One for each node.
_KILLS = 5
_TURNS_PER_STEP = 2
_TIMEOUT_SECONDS = 60

_Scenario = Callable[[LocalCluster, Sequence[Conversation]], None]


def _url(port: int) -> str:
    return f"redis://127.0.0.1:{port}"


def _errors(conversations: Sequence[Conversation]) -> dict[str, int]:
    return dict(sum((each.errors for each in conversations), Counter[str]()))


def _wait_for_progress(conversations: Sequence[Conversation]) -> None:
    goals = [(each, len(each.acknowledged) + _TURNS_PER_STEP) for each in conversations]
    wait_until(
        lambda: all(len(each.acknowledged) >= goal for each, goal in goals),
        "every conversation to continue",
        timeout=_TIMEOUT_SECONDS,
    )


def _kill_leaders(
    cluster: LocalCluster, conversations: Sequence[Conversation], url_for: Callable[[int], str]
) -> None:
    """Resumes the conversations at `url_for(leader)` before each kill, and runs them through it."""
    for _ in range(_KILLS):
        leader = cluster.wait_for_leader()
        with ExitStack() as stack:
            tasks = [
                partial(each.run, stack.enter_context(each.connect(url_for(leader))))
                for each in conversations
            ]
            with in_background(*tasks):
                _wait_for_progress(conversations)
                cluster.kill(leader)
                _wait_for_progress(conversations)
        cluster.restart(leader)
        cluster.wait_for_convergence()


def _on_follower(cluster: LocalCluster, conversations: Sequence[Conversation]) -> None:
    def follower_url(leader: int) -> str:
        return _url(cluster.port(min(set(cluster.ids) - {leader})))

    _kill_leaders(cluster, conversations, follower_url)
    if errors := _errors(conversations):
        raise CheckError(f"turns failed on a node that was not killed: {errors}")


def _on_leader(cluster: LocalCluster, conversations: Sequence[Conversation]) -> None:
    _kill_leaders(cluster, conversations, lambda _leader: cluster.url)


def _behind_haproxy(cluster: LocalCluster, conversations: Sequence[Conversation]) -> None:
    with haproxy([cluster.port(node) for node in cluster.ids]) as port:
        _kill_leaders(cluster, conversations, lambda _leader: _url(port))


def _lose_replies(cluster: LocalCluster, conversations: Sequence[Conversation]) -> None:
    """Shows whether a client repeats a write. A kill rarely falls between a write and its reply."""
    for conversation in conversations:
        with conversation.connect(cluster.url) as chat:
            conversation.take_turn(chat)
            lost = cluster.lose_next_reply(conversation.framework.append_command)
            conversation.take_turn(chat)
        if not lost.is_set():
            raise CheckError(f"the turn did not send {conversation.framework.append_command}")


SCENARIOS: dict[str, _Scenario] = {
    "clients of a follower": _on_follower,
    "clients of the killed leader": _on_leader,
    "clients of HAProxy": _behind_haproxy,
    "lost replies": _lose_replies,
}


def _verify_damage_is_found(cluster: LocalCluster, conversation: Conversation) -> None:
    """Damages the list in which a framework keeps its messages or the IDs of its checkpoints."""
    with cluster.client() as client, conversation.connect(cluster.url) as chat:
        [key] = client.scan_iter(f"*{conversation.name}*", _type="list")
        items = client.lrange(key, 0, -1)
        # Both ends of the list belong to acknowledged turns.
        for damage, damaged in {
            "lost": items[:-1],
            "repeated": [*items, items[-1]],
            "misplaced": [*items[:-2], items[-1], items[-2]],
        }.items():
            client.delete(key)
            client.rpush(key, *damaged)
            try:
                conversation.verify(chat)
            except CheckError:
                continue
            raise CheckError(f"the comparison did not report a {damage} element")


def _run(framework: Framework, scenario: _Scenario) -> str:
    conversations = [Conversation(framework, f"user-{index}") for index in range(_CONVERSATIONS)]
    with local_cluster(faults=scenario is _lose_replies) as cluster:
        scenario(cluster, conversations)
        errors = _errors(conversations)
        cluster.kill_all()
        for node in cluster.ids:
            cluster.restart(node)
        cluster.wait_for_leader()
        for node, conversation in zip(cluster.ids, conversations, strict=True):
            with conversation.connect(_url(cluster.port(node))) as chat:
                conversation.take_turn(chat)
                conversation.verify(chat)
        if _errors(conversations) != errors:
            raise CheckError("a conversation did not resume after the restart of all nodes")
        cluster.assert_hashes_equal()
        _verify_damage_is_found(cluster, conversations[0])
    turns = sum(len(each.acknowledged) for each in conversations)
    return f"{turns} turns acknowledged, errors: {errors or 'none'}"


def main(framework: Framework) -> None:
    """Prints the outcome of each scenario. The program's argument is the framework's name."""
    for title, scenario in SCENARIOS.items():
        try:
            status, message = "passed", _run(framework, scenario)
        except FAILURES as error:
            status, message = "failed", str(error)
        print(outcome_line(status, f"{sys.argv[1]}::{title}", message), end="")
