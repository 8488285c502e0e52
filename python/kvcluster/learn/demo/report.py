"""The one-page report: architecture, measurements and next steps."""

import re
from collections.abc import Iterator
from datetime import UTC, datetime

from kvcluster.errors import KvError
from kvcluster.learn.demo.measure import BENCHMARK, Measurements
from kvcluster.learn.demo.script import Demo
from kvcluster.learn.source_tree import source_tree
from kvcluster.text.tables import markdown_table

_TEMPLATE = """\
# Month 3 report: a replicated key-value store

{now:%Y-%m-%d %H:%M} UTC. Three nodes on one machine: {machine}.
Result of the failover demonstration: **{verdict}**.

## Architecture

```
 client (RESP) --> server --> replica --> raft     consensus: elections, log, read index
                      |          '------> kv       state machine: records, sessions, checksums
                      +--> net                     frames between nodes
                      '--> storage                 WAL, LMDB checkpoints, snapshots
```

Each node is one native process, and each write is one entry in a replicated log. The leader
acknowledges a write once a majority has synced it to disk. Reads are linearizable, because the
leader confirms its leadership before it replies. Consensus and the state machine are deterministic
and perform no I/O. The nodes maintain checksums of the log and the state, and compare them.

## Measurements

{measurements}

## Demonstration

{steps}

{hashes}

## Next steps

{next_steps}
"""
_NEXT_STEPS = 3


def report_text(demo: Demo, measured: Measurements) -> str:
    """Formats the report of a run in Markdown."""
    steps = [(r.number, r.title, r.seen, "PASS" if r.passed else "**FAIL**") for r in demo.results]
    hashes = "The final hashes were not verified."
    if demo.passed:
        final = demo.hashes[-1]
        hashes = f"All nodes ended at index {final.index} with state hash `{final.state}`."
    return _TEMPLATE.format(
        now=datetime.now(UTC),
        machine=measured.machine,
        verdict="PASS" if demo.passed else "FAIL",
        measurements="\n".join(markdown_table(("metric", "value"), _metrics(measured))),
        steps="\n".join(markdown_table(("", "step", "observed", "result"), steps)),
        hashes=hashes,
        next_steps=_next_steps(),
    )


def known_problems(roadmap: str) -> list[str]:
    """Returns the list items below the roadmap's headings, each as one line without links."""
    items = re.findall(r"^- (.+(?:\n  .+)*)", roadmap.partition("\n## ")[2], re.MULTILINE)
    return [re.sub(r"\[(.+?)\]\(.+?\)", r"\1", " ".join(item.split())) for item in items]


def _next_steps() -> str:
    try:
        problems = known_problems((source_tree() / "docs/roadmap.md").read_text())
    except (KvError, OSError):  # The installed package does not include the documentation.
        return "See `docs/roadmap.md` in the source tree."
    items = "\n".join(f"- {problem}" for problem in problems[:_NEXT_STEPS])
    return f"Fix the most serious problems in `docs/roadmap.md`:\n\n{items}"


def _metrics(measured: Measurements) -> Iterator[tuple[str, str]]:
    if failover := measured.failover:
        yield "failure detection", failover.detection
        yield "election time, from the kill", f"{failover.elected_ms:.1f} ms"
        yield "first write after the kill", f"{failover.writable_ms:.1f} ms"
    if measured.latency:
        yield "write latency, one client", str(measured.latency)
    rate = measured.writes_per_second
    yield "writes per second", f"{rate:,.0f} (`{BENCHMARK}`)" if rate else "not measured"
