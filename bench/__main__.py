"""Entry point of `./dev bench`."""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

from rich.console import Console

from bench.machine import describe_machine, is_in_memory
from bench.page import page
from bench.plots import can_plot, plot_throughput
from bench.process import BenchError, file_system
from bench.record import Record
from bench.suite import Plan, run_suite
from bench.tables import (
    background_load_warning,
    comparison_table,
    experiment_tables,
    goals_table,
    show,
)
from kvcluster.testing.guard import Guard

_ROOT = Path(__file__).resolve().parents[1]
_CHART_FILE = "benchmarks.svg"
_RECORD_FILE = "benchmarks.pickle"
_WIDTH = 140


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="./dev bench",
        description="Compare kvcluster with Redis, etcd and PySyncObj on this machine.",
    )
    parser.add_argument("--quick", action="store_true", help="run a 15-minute subset")
    parser.add_argument(
        "--rounds", type=int, help="runs per workload and system [default: 5, or 3 with --quick]"
    )
    parser.add_argument(
        "--only", metavar="NAME", action="append", help="run only this benchmark (repeatable)"
    )
    parser.add_argument("--list", action="store_true", help="list the benchmarks and exit")
    parser.add_argument(
        "--directory", type=Path, default=_ROOT / "build", help="directory for temporary data"
    )
    parser.add_argument(
        "--output",
        type=Path,
        help="directory for benchmarks.md [default: docs/results, or none with --only or --quick]",
    )
    parser.add_argument(
        "--no-report", action="store_true", help="print the results without writing benchmarks.md"
    )
    parser.add_argument(
        "--report-only",
        action="store_true",
        help="write benchmarks.md from the saved results of the last full run",
    )
    return parser.parse_args()


def _measure(plan: Plan, directory: Path, console: Console) -> Record:
    machine = describe_machine(directory)
    start = time.monotonic()
    scratch = Path(tempfile.mkdtemp(prefix="bench-", dir=directory))
    with closing(Guard()) as guard:  # Cleans up even if this process is killed.
        guard.remove(scratch)
        suite = run_suite(plan, scratch, lambda line: console.print(line, highlight=False))
    machine["duration"] = f"{(time.monotonic() - start) / 60:.1f} minutes"
    return Record(suite, " ".join(["./dev bench", *sys.argv[1:]]), plan.rounds, machine)


def _write_page(record: Record, output: Path) -> None:
    output.mkdir(parents=True, exist_ok=True)
    results = record.suite.results
    chart = _CHART_FILE if can_plot() and results.samples else None
    if chart is not None:
        plot_throughput(results, output / chart)
    (output / "benchmarks.md").write_text(page(record, chart))


def main() -> int:
    arguments = _arguments()
    # Use a fixed width when the output is not a terminal.
    console = Console(width=None if sys.stdout.isatty() else _WIDTH)
    plan = Plan.quick() if arguments.quick else Plan.full()
    if arguments.rounds is not None:
        plan.rounds = max(1, arguments.rounds)
    if arguments.list:
        console.print("\n".join(plan.names()))
        return 0
    full = not arguments.only and not arguments.quick
    record_file = arguments.directory / _RECORD_FILE
    try:
        plan.select(arguments.only)
        arguments.directory.mkdir(parents=True, exist_ok=True)
        if is_in_memory(arguments.directory):
            raise BenchError(
                f"{arguments.directory} is on an in-memory file system "
                f"({file_system(arguments.directory)}), where syncs are free. Use --directory to "
                "select a directory on a disk."
            )
        if arguments.report_only:
            record = Record.load(record_file)
        else:
            record = _measure(plan, arguments.directory, console)
            if full:
                record.save(record_file)
    except BenchError as error:
        print(f"bench: {error}", file=sys.stderr)
        return 2
    if not arguments.no_report and (arguments.output or full):
        _write_page(record, arguments.output or _ROOT / "docs" / "results")
    suite = record.suite
    show(console, comparison_table(suite.results))
    if warning := background_load_warning(suite.results):
        console.print(warning, style="bold red")
    for table in experiment_tables(suite.experiments):
        show(console, table)
    show(console, goals_table(suite.goals))
    console.print(f"Duration: {record.machine['duration']}", highlight=False)
    for failure in (failures := suite.failures()):
        console.print(f"not measured: {failure}", style="bold red", highlight=False)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
