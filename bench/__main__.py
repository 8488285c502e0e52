"""Entry point of `./dev bench`."""

from __future__ import annotations

import argparse
import shlex
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path

from rich.console import Console

from bench.experiments import (
    disk_writes,
    failover,
    features,
    footprint,
    large_values,
    latency,
    pipelines,
    proxies,
    replicated,
    throughput,
    zones,
)
from bench.options import Options
from bench.page import PAGE_FILE, Section, update_page
from bench.readme import with_figures
from bench.systems import current_redis
from kvcluster.testing.guard import Guard
from tests.harness import HarnessError
from tests.harness.machine import describe_run, file_system, is_in_memory

_ROOT = Path(__file__).resolve().parents[1]
_RESULTS = _ROOT / "docs" / "results"
_WIDTH = 140

# The section title and the function of each benchmark, in page order.
BENCHMARKS: dict[str, tuple[str, Callable[[Options], Section]]] = {
    "zones": (zones.TITLE, zones.run),
    "replicated": (replicated.TITLE, replicated.run),
    "throughput": (throughput.TITLE, throughput.run),
    "large-values": (large_values.TITLE, large_values.run),
    "proxies": (proxies.TITLE, proxies.run),
    "features": (features.TITLE, features.run),
    "failover": (failover.TITLE, failover.run),
    "pipelines": (pipelines.TITLE, pipelines.run),
    "latency": (latency.TITLE, latency.run),
    "disk-writes": (disk_writes.TITLE, disk_writes.run),
    "footprint": (footprint.TITLE, footprint.run),
}
# These take minutes each, and run only on request.
_LONG = ("pipelines", "latency", "disk-writes", "footprint")
_DEFAULT = [name for name in BENCHMARKS if name not in _LONG]


def _arguments() -> argparse.Namespace:
    """`./dev bench --help` describes the options."""
    parser = argparse.ArgumentParser(prog="./dev bench")
    add = parser.add_argument
    add("--only", choices=BENCHMARKS, action="append")
    add("--filter", default="", metavar="REGEX")
    add("--loopback", action="store_true")
    add("--no-etcd", action="store_true")
    add("--quick", action="store_true")
    add("--rounds", type=int)
    add("--directory", type=Path, default=_ROOT / "build")
    add("--output", type=Path)
    add("--no-report", action="store_true")
    return parser.parse_args()


def run_benchmarks(
    names: Sequence[str], options: Options, output: Path | None, provenance: str, console: Console
) -> list[str]:
    """Runs the benchmarks and writes their sections. Returns a message for each failure."""
    titles = [title for title, _ in BENCHMARKS.values()]
    failures = []
    for name in names:
        title, run = BENCHMARKS[name]
        start = time.monotonic()
        try:
            section = run(options)
        except Exception as error:  # The page keeps this section, and the other benchmarks run.
            failures.append(f"{name}: {error!r}")
            options.log(failures[-1])
            continue
        options.log(f"{title} ({time.monotonic() - start:.0f} s)")
        for table in (*section.tables, *section.files.values()):
            table.show(console)
        if output is not None:
            update_page(output, titles, title, section, provenance)
    return failures


def main() -> int:
    arguments = _arguments()
    # Use a fixed width when the output is not a terminal.
    console = Console(width=None if sys.stdout.isatty() else _WIDTH, highlight=False, markup=False)
    directory = arguments.directory.resolve()
    directory.mkdir(parents=True, exist_ok=True)
    if is_in_memory(directory):
        print(
            f"bench: {directory} is on an in-memory file system ({file_system(directory)}), where "
            "syncs are free. Use --directory to select a directory on a disk.",
            file=sys.stderr,
        )
        return 2
    try:
        redis = current_redis()
    except HarnessError as error:
        print(f"bench: {error}", file=sys.stderr)
        return 2
    rounds = max(1, arguments.rounds or (1 if arguments.quick else 3))
    partial = arguments.quick or arguments.filter or arguments.loopback
    output = None if arguments.no_report else arguments.output or (None if partial else _RESULTS)
    provenance = describe_run(shlex.join(["./dev", "bench", *sys.argv[1:]]), directory)
    provenance += f" Rounds: {rounds}."
    options = Options(
        scratch=Path(tempfile.mkdtemp(prefix="bench-", dir=directory)),
        log=console.print,
        redis=redis,
        etcd=not arguments.no_etcd,
        rounds=rounds,
        quick=arguments.quick,
        pattern=arguments.filter,
        loopback=arguments.loopback,
    )
    with closing(Guard()) as guard:  # Cleans up even if this process is killed.
        guard.remove(options.scratch)
        failures = run_benchmarks(arguments.only or _DEFAULT, options, output, provenance, console)
    if output is not None and output.resolve() == _RESULTS:
        readme = _ROOT / "README.md"
        readme.write_text(with_figures(readme.read_text(), (output / PAGE_FILE).read_text()))
    for failure in failures:
        console.print(f"failed: {failure}", style="bold red")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
