"""Combines the health reports of the members, for `kvcluster status`.

The units and the verdict match those of the status page (cpp/server/status_page.html).
"""

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

from rich.console import Group
from rich.text import Text

from kvcluster.cli import show
from kvcluster.cli.survey import NodeReport, Survey
from kvcluster.client.replies import mapping, text
from kvcluster.errors import AuthenticationError

_SIZE_UNITS = ("bytes", "KiB", "MiB", "GiB", "TiB")


def warnings(survey: Survey) -> list[dict[str, str]]:
    """Returns the name, severity, problem and next step of each warning, critical ones first."""
    reported = [
        {"name": name} | {field: text(value) for field, value in mapping(warning).items()}
        for node in survey.nodes
        for name, warning in _node_warnings(node, survey).items()
    ]
    reported += [
        {
            "name": "password_refused",
            "severity": "warning",
            "problem": f"The member at {node.address} refuses a password that others accept.",
            "next_step": "Check that member's password. During a rotation, use the other password.",
        }
        for node in survey.nodes
        if isinstance(node.error, AuthenticationError)
    ]
    reported += [
        {
            "name": "checksums_differ",
            "severity": "critical",
            "problem": f"The members have different checksums at index {index}.",
            "next_step": "See docs/runbooks/lost-quorum.md#directories-that-contradict-each-other.",
        }
        for index in disputed_indices(survey)
    ]
    distinct: dict[str, dict[str, str]] = {}
    for warning in sorted(reported, key=lambda warning: warning["severity"] != "critical"):
        distinct.setdefault(warning["problem"], warning)
    return list(distinct.values())


def disputed_indices(survey: Survey) -> set[int]:
    """Returns the log indices with more than one checksum. A node at index 0 has no data yet."""
    states = [mapping(node.status.fields["state"]) for node in survey.nodes if node.status]
    indices = [index for index, _ in {(state["index"], state["state"]) for state in states}]
    return {index for index in indices if index and indices.count(index) > 1}


def _node_warnings(node: NodeReport, survey: Survey) -> dict[str, Any]:
    found = dict(mapping(node.status.fields["warnings"])) if node.status else {}
    # An isolated node reports the majority as down, which would suggest a needless recovery.
    if survey.leader is not None and "node_not_ready" in found:
        found.pop("member_down", None)
    return found


def is_healthy(survey: Survey) -> bool:
    """A node without a report may have warnings that are unknown here."""
    return survey.leader is not None and not survey.problems and not warnings(survey)


def figures(node: NodeReport, survey: Survey) -> dict[str, Any]:
    """Returns a node's version, lag in log entries, sizes, clients, latencies and backup times."""
    if node.status is None:
        return {}
    leader = survey.leader.status if survey.leader else None
    members = map(mapping, leader.fields["members"] if leader else [])
    lags = {member["id"]: 0 if member["leader"] else member.get("lag") for member in members}
    storage = mapping(node.status.fields["storage"])
    state = mapping(node.status.fields["state"])
    sizes = ("data_bytes", "max_data_bytes", "free_disk_bytes", "required_disk_bytes")
    return {
        "version": text(node.status.fields["version"]),
        "lag": lags.get(node.id),
        **{name: storage[name] for name in sizes},
        "clients": mapping(node.status.fields["clients"])["connections_open"],
        "latency": dict(mapping(node.status.fields["latency"])),
        **{name: state[name] for name in ("last_backup_time", "last_archive_time")},
    }


def render(survey: Survey) -> Group:
    table = show.table("node", "version", "lag", "data", "quota", "usable disk", "clients")
    for node in survey.nodes:
        if row := figures(node, survey):
            table.add_row(
                str(node.id),
                row["version"],
                "?" if row["lag"] is None else str(row["lag"]),
                _size(row["data_bytes"]),
                _size(row["max_data_bytes"]) if row["max_data_bytes"] else "none",
                _size(max(row["free_disk_bytes"] - row["required_disk_bytes"], 0)),
                str(row["clients"]),
            )
    lines = [_verdict(survey)]
    for warning in warnings(survey):
        color = "red" if warning["severity"] == "critical" else "yellow"
        heading = f"{warning['severity']}: {warning['problem']}"
        lines.append(Text.assemble((heading, color), f"\n  {warning['next_step']}"))
    if not table.row_count:
        return Group(*lines)
    return Group(table, *_latencies(survey), _backup_times(survey), *lines)


def _latencies(survey: Survey) -> Iterator[Text]:
    for node in survey.nodes:
        if medians := figures(node, survey).get("latency"):
            times = (
                f"{name.removesuffix('_us')} {us / 1000:.{1 if us < 10_000 else 0}f} ms"
                for name, us in medians.items()
            )
            yield Text(f"Median latency of node {node.id} in the last minute: {', '.join(times)}.")


def _verdict(survey: Survey) -> Text:
    found = warnings(survey)
    if is_healthy(survey):
        return Text("The cluster is healthy.", "green")
    if not any(node.status for node in survey.nodes):
        return Text("No member responds.", "bold red")
    if survey.leader is None:
        return Text("Outage: the cluster has no leader.", "bold red")
    if not found:
        return Text("Serving, but not all members respond.", "bold yellow")
    if found[0]["severity"] == "critical":
        return Text("Critical: some requests fail.", "bold red")
    return Text(f"Serving, with {len(found)} warning{'s' if found[1:] else ''}.", "bold yellow")


def _backup_times(survey: Survey) -> Text:
    backup, archive = (
        _time(max(figures(node, survey).get(name, 0) for node in survey.nodes))
        for name in ("last_backup_time", "last_archive_time")
    )
    return Text(f"Last backup: {backup}. Last archived: {archive}.")


def _time(seconds: int) -> str:
    try:
        return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M} UTC" if seconds else "never"
    except (OverflowError, OSError, ValueError):  # CONFIG SET accepts any number.
        return str(seconds)


def _size(size: int) -> str:
    power = min(max(size.bit_length() - 1, 0) // 10, len(_SIZE_UNITS) - 1)
    tenths = int(size * 10 / 1024**power + 0.5)  # Rounds a half up, as JavaScript does.
    return f"{tenths / 10 if power else size} {_SIZE_UNITS[power]}"
