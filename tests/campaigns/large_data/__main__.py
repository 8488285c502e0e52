"""Tests three nodes that hold more data than fits in their memory. Requires root."""

import argparse
import gc
import random
import signal
import sys
import tempfile
import textwrap
from contextlib import closing
from pathlib import Path

from tests.campaigns.large_data.containers import Containers
from tests.campaigns.large_data.report import Step, describe_peaks, step_table
from tests.campaigns.large_data.steps import Campaign, Options
from tests.harness import BUILD, ROOT, HarnessError
from tests.harness.failures import FAILURES
from tests.harness.machine import describe_run, is_in_memory

_COMMAND = "./dev large-data-test"
_PAGE = ROOT / "docs/results/large-data.md"
_MARKER = f"<!-- `{_COMMAND}` writes the rest of this page. -->"


def _parse_options() -> Options:
    # tools/dev/commands/large_data_test.sh describes the options.
    parser = argparse.ArgumentParser(prog=_COMMAND, add_help=False)
    parser.add_argument("--data-mb", type=int, default=2000)
    parser.add_argument("--memory-mib", type=int, default=256)
    parser.add_argument("--seconds", type=int, default=20)
    parser.add_argument("--timeout", type=int, default=1800)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--output", type=Path, default=BUILD / "large-data")
    return Options(**vars(parser.parse_args()))


def _results(options: Options, campaign: Campaign, machine: str, failures: list[str]) -> str:
    summary = (
        f"Each node held {options.data_mb:,} MB in {options.memory_mib:,} MiB of memory. The "
        f"cluster sustained {campaign.sustained_rate:,.0f} operations per second. Writes with an "
        f"unknown outcome: {len(campaign.clients.model.unknown):,}. "
        f"{describe_peaks(campaign.steps)}"
    )
    verdict = "\n".join(f"- **Failed:** {each}" for each in failures) or "**All checks passed.**"
    paragraphs = (textwrap.fill(text, 100, break_on_hyphens=False) for text in (machine, summary))
    return "\n\n".join((*paragraphs, step_table(campaign.steps, Step.client_figures), verdict))


def main() -> int:
    options = _parse_options()
    options.output.mkdir(parents=True, exist_ok=True)
    if is_in_memory(options.output):
        raise HarnessError(f"{options.output} is in memory. Choose a disk with --output")
    introduction = _PAGE.read_text().partition(_MARKER)[0]
    machine = describe_run(_COMMAND, options.output)
    print(f"Seed {options.seed}. Writing the logs and {_PAGE.name} to {options.output}")
    gc.disable()  # A collection of the model's objects would count as latency.
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Removes the data and the cgroups.
    with (
        closing(Containers(options.memory_mib << 20)) as containers,
        tempfile.TemporaryDirectory(prefix="data-", dir=options.output) as directory,
    ):
        campaign = Campaign(options, containers, Path(directory))
        campaign.run()
    failures = [failure for step in campaign.steps for failure in step.failures()]
    results = _results(options, campaign, machine, failures)
    (options.output / _PAGE.name).write_text(f"{introduction}{_MARKER}\n\n{results}\n")
    print(f"\n{step_table(campaign.steps, Step.node_figures)}\n\n{results}")
    return 1 if failures else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except FAILURES as error:
        sys.exit(f"FAIL: {error}")
