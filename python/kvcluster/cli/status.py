"""`kvcluster status`, `leader` and `transfer`."""

import json
import time
from collections.abc import Callable
from contextlib import nullcontext, suppress
from functools import partial
from typing import Annotated, Any

import typer
from rich.console import Group
from rich.live import Live
from rich.text import Text

from kvcluster.cli import Exit, health, show
from kvcluster.cli.connection import ConnectionOptions, Seconds, connects
from kvcluster.cli.help_format import in_range
from kvcluster.cli.polling import poll
from kvcluster.cli.progress import ProgressDisplay
from kvcluster.cli.survey import NodeReport, Survey, Surveyor
from kvcluster.cli.tls_hints import tls_hints
from kvcluster.cli.units import duration_option, format_duration
from kvcluster.client.replies import mapping, text

_REFRESH_SECONDS = 0.5
_NODE_TIMEOUT_SECONDS = 2.0
# The first login in an outage waits for a leader, for 4 s with the settings that `init` writes.
_STATUS_TIMEOUT_SECONDS = 5.0


@connects
def status(
    connection: ConnectionOptions,
    watch: Annotated[bool, typer.Option("--watch", help="Refresh until Ctrl-C.")] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print one line of JSON.")] = False,
    check: Annotated[
        bool, typer.Option("--check", help="Exit with 1 on a warning, or if a node has no report.")
    ] = False,
    wait: Annotated[
        float | None,
        duration_option("Wait until all members are ready and have caught up, or exit with 1."),
    ] = None,
    timeout: Annotated[
        float, duration_option("Time limit for each node's reply.", default="5s")
    ] = _STATUS_TIMEOUT_SECONDS,
) -> None:
    """Show the cluster's health: its members, their data, and warnings with the next step.

    One address is enough to find all members. Exits with 1 if there is no leader, or if two members
    have different checksums at the same index.
    """
    if watch and wait:
        raise ValueError("--watch and --wait are mutually exclusive")
    observe = partial(_survey, connection, timeout)
    survey, is_done = _wait(observe, wait) if wait else (observe(), True)
    if watch:
        survey = _watch(observe, survey, as_json)
    else:
        _print(survey, as_json)
    if wait and not is_done:
        show.note(f"kvcluster: not all members were ready after {format_duration(wait)}")
    passes = health.is_healthy(survey) if check else not health.disputed_indices(survey)
    if not (survey.leader and is_done and passes):
        raise typer.Exit(Exit.FAILED)


@connects
def leader(connection: ConnectionOptions, timeout: Seconds = 5.0) -> None:
    """Print the ID and address of the leader. Exit with 3 if there is none."""
    node = _surveyor(connection, min(timeout, _NODE_TIMEOUT_SECONDS)).wait_for_leader(timeout)
    show.line(f"{node.id} {node.address}")


@connects
def transfer(
    connection: ConnectionOptions,
    member: Annotated[
        int | None,
        typer.Argument(
            metavar="ID", help="New leader. [default: any other voter]", callback=in_range(1)
        ),
    ] = None,
    timeout: Seconds = 10.0,
) -> None:
    """Transfer leadership to another member, and wait until that member leads."""
    node = _surveyor(connection, min(timeout, _NODE_TIMEOUT_SECONDS)).transfer(member, timeout)
    show.line(f"node {node.id} at {node.address} is the leader")
    if node.status:
        members = map(mapping, node.status.fields["members"])
        preferred = max(members, key=lambda fields: fields["priority"])
        if preferred["priority"] > node.status.fields["priority"]:
            show.note(f"warning: node {preferred['id']} has a higher --priority and will take over")


def render(survey: Survey, title: str | None = None) -> Group:
    rows = [(str(node.id or "?"), node.address, node.status or node.role) for node in survey.nodes]
    learners = [
        f"node {node.id}: learner, not a voter yet" for node in survey.nodes if node.is_learner
    ]
    hints = tls_hints(" ".join(survey.problems))
    notes = survey.problems + hints + learners + _jobs(survey)
    return Group(show.node_table(rows, title), *map(Text, notes))


def _jobs(survey: Survey) -> list[str]:
    """Describes the snapshots, backups and compactions in progress."""
    return [
        f"node {node.id}: {text(mapping(job)['text'])}"
        for node in survey.nodes
        if node.status
        for job in node.status.fields.get("jobs", [])
    ]


def _surveyor(connection: ConnectionOptions, timeout: float) -> Surveyor:
    options = {"timeout": timeout, **connection.redis_options()}
    if cluster := connection.background_cluster():
        return cluster.surveyor(**options)
    return Surveyor(connection.addresses(), options)


def _survey(connection: ConnectionOptions, timeout: float) -> Survey:
    return _surveyor(connection, timeout).survey()


def _wait(observe: Callable[[], Survey], timeout: float) -> tuple[Survey, bool]:
    """Returns the last survey, and whether all members have applied the writes made so far."""
    target = 0
    with ProgressDisplay() as progress:
        for _ in poll(timeout, _REFRESH_SECONDS):
            survey = observe()
            if survey.leader and survey.leader.status:
                target = target or survey.leader.status.commit_index
            pending = survey.problems + [
                f"node {node.id}: catching up"
                for node in survey.nodes
                if node.is_learner or (node.status and node.status.applied_index < target)
            ]
            pending += (
                "the peers to join"
                for warning in health.warnings(survey)
                if warning["name"] == "peer_not_member"
            )
            if survey.leader and not pending:
                return survey, True
            waiting = f"Waiting for {pending[0] if pending else 'a leader'}"
            progress.status("; ".join([waiting, *_jobs(survey)]))
    return survey, False


def _watch(observe: Callable[[], Survey], survey: Survey, as_json: bool) -> Survey:
    in_place = show.console().is_terminal and not as_json
    display = Live(console=show.console()) if in_place else nullcontext()
    with display as live, suppress(KeyboardInterrupt):
        while True:
            if live:
                live.update(Group(render(survey), health.render(survey)), refresh=True)
            else:
                _print(survey, as_json)
            time.sleep(_REFRESH_SECONDS)
            survey = observe()
    return survey


def _print(survey: Survey, as_json: bool) -> None:
    if as_json:
        leader_id = survey.leader.id if survey.leader else None
        nodes = [_to_json(node) | health.figures(node, survey) for node in survey.nodes]
        warnings = health.warnings(survey)
        show.line(json.dumps({"leader": leader_id, "nodes": nodes, "warnings": warnings}))
    else:
        show.console().print(render(survey), health.render(survey))


def _to_json(node: NodeReport) -> dict[str, Any]:
    fields = {
        "id": node.id,
        "address": node.address,
        "role": node.role,
        "ready": node.problem is None,
        "problem": node.problem,
    }
    if node.status is None:
        return fields
    state = mapping(node.status.fields["state"])
    return fields | {
        "term": node.status.term,
        "applied_index": node.status.applied_index,
        "keys": node.status.keys,
        "hash": text(state["state"]),
        "hash_index": state["index"],
    }
