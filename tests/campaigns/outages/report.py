"""The trials of docs/results/outages.md, their results by client, and their requirements."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from kvcluster.text.tables import markdown_table
from tests.campaigns.outages.trial import LIMIT_SECONDS, Result

_RECOVERY_SECONDS_MAX = 10
_FAULTS = {
    "kill": "Killed process",
    "dead-host": "Dead host",
    "freeze": "Frozen node",
    "cut-off": "Cut off",
    "outage": "No majority",
    "restart": "Rolling restart",
}
# The trials of each table, with their titles. The name of a trial is SETUP/FAULT.
TABLES = {
    "With the proxy": {
        **{f"proxy/{fault}": title for fault, title in _FAULTS.items()},
        "proxy/stop": "Proxy restarts",
    },
    "Behind a plain Service": {
        **{f"service/{fault}": title for fault, title in _FAULTS.items()},
        "timeouts/dead-host": "Dead host, with timeouts",
    },
    "Subscribers of one node": {
        "direct/followers-killed": "Followers killed",
        "direct/others-paused": "Other nodes frozen",
        "direct/leader-cut-off": "Cut off",
    },
    "Redis behind HAProxy": {
        "haproxy-10/dead-host": "Dead host, Sentinel at 10 s",
        "haproxy-1/dead-host": "Dead host, Sentinel at 1 s",
        "haproxy-10/cut-off": "Cut off, Sentinel at 10 s",
    },
    "Redis": {
        "sentinel-30/dead-host": "Dead host, Sentinel at 30 s",
        **{
            f"sentinel-5/{fault}": f"{title}, Sentinel at 5 s"
            for fault, title in _FAULTS.items()
            if fault != "outage"
        },
        "redis/outage": "Down for 20 s",
        "redis/restart": "Restart",
    },
}

# The results by trial and client.
Results = Mapping[str, Mapping[str, Result]]


def tables(results: Results) -> Iterator[str]:
    for title, columns in TABLES.items():
        if trials := [trial for trial in columns if trial in results]:
            rows = [
                [client, *(_cell(results[trial][client]) for trial in trials)]
                for client in results[trials[0]]
            ]
            headings = "Client", *(columns[trial] for trial in trials)
            yield from (f"## {title}", "", *markdown_table(headings, rows), "")


def _cell(result: Result) -> str:
    text = "**exited**" if result.has_exited else f"**over {LIMIT_SECONDS}**"
    if result.seconds is not None and result.seconds <= LIMIT_SECONDS:
        text = f"{result.seconds:.1f}"
    counts = {
        "error" if result.errors == 1 else "errors": result.errors,
        "lost": result.lost,
        "repeated": result.repeated,
        "lost pop" if result.lost_pops == 1 else "lost pops": result.lost_pops,
        "closed": result.closed,
        "missed": result.missed,
        "failed read" if result.failed_reads == 1 else "failed reads": result.failed_reads,
    }
    return ", ".join([text, *(f"{count} {what}" for what, count in counts.items() if count)])


def violations(results: Results) -> Iterator[str]:
    """Describes each broken requirement. A library may be slow if it is also slow with Redis."""
    for trial in TABLES["With the proxy"].keys() & results.keys():
        on_redis = results.get("redis/outage" if trial == "proxy/outage" else "redis/restart", {})
        for client, result in results[trial].items():
            is_excused = client in on_redis and _is_slow(on_redis[client])
            is_disturbed = trial != "proxy/outage" and _is_disturbed(trial, client, result)
            if result.lost or is_disturbed or (_is_slow(result) and not is_excused):
                yield f"{trial}: {client}: {_cell(result)}"
    for trial in TABLES["Subscribers of one node"].keys() & results.keys():
        for client, result in results[trial].items():
            if result.seconds is None or result.seconds > LIMIT_SECONDS or result.has_exited:
                yield f"{trial}: {client}: {_cell(result)}"


def _is_disturbed(trial: str, client: str, result: Result) -> bool:
    """Returns whether the fault did more harm than it must."""
    if trial == "proxy/stop":  # All connections close, so Celery runs its jobs again.
        return bool(result.lost_pops or (result.repeated and not client.startswith("Celery")))
    harms = result.errors, result.repeated, result.lost_pops, result.closed
    return any((*harms, result.missed, result.failed_reads))


def _is_slow(result: Result) -> bool:
    return result.seconds is None or result.seconds > _RECOVERY_SECONDS_MAX
