"""Entry point of `./dev compat`."""

from __future__ import annotations

import argparse
import sys
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from kvcluster.text.tables import table
from tests.campaigns.compatibility.agent_frameworks import FRAMEWORKS, run_framework
from tests.campaigns.compatibility.checks import CheckFactory, run_checks
from tests.campaigns.compatibility.client_differences import NOTE, REASONS
from tests.campaigns.compatibility.comparison import comparison_checks
from tests.campaigns.compatibility.comparison_commands import COMPARISONS
from tests.campaigns.compatibility.job_libraries import LIBRARIES, library_checks
from tests.campaigns.compatibility.juicefs import JUICEFS_MODES, JUICEFS_TITLE, run_juicefs
from tests.campaigns.compatibility.migration import SOURCES, run_migration
from tests.campaigns.compatibility.outcomes import PartResult
from tests.campaigns.compatibility.page import SUMMARY_HEADINGS, Section, summary, update
from tests.campaigns.compatibility.rolling_kills import PROGRAMS, run_rounds
from tests.campaigns.compatibility.runner import run_client_suite, run_suite, run_through_proxy
from tests.campaigns.compatibility.script_comparison import (
    SCRIPT_PARTS,
    SCRIPTS_TITLE,
    script_checks,
)
from tests.campaigns.compatibility.size_cases import FAMILIES
from tests.campaigns.compatibility.size_checks import size_checks
from tests.campaigns.compatibility.sources import RESP_REPOSITORY
from tests.campaigns.compatibility.suites import ClientSuite, suites
from tests.harness import BUILD, ROOT
from tests.harness.failures import FAILURES
from tests.harness.machine import describe_run
from tests.harness.packages import fetch_conda_program
from tests.harness.servers import redis_server, redis_version, three_node_cluster

_PAGE = ROOT / "docs/results/compatibility.md"
_WORK_DIR = BUILD / "compatibility"
_MAX_MESSAGE_LENGTH = 500
# The title and the parts of this project's own suites, which must pass completely.
_OWN_SUITES = {
    "comparison": ("Random comparison with Redis 8 and Valkey 9", list(COMPARISONS)),
    "scripts": (SCRIPTS_TITLE, SCRIPT_PARTS),
    "size": ("Commands at scale", list(FAMILIES)),
    "libraries": ("Job libraries at scale", list(LIBRARIES)),
    "haproxy": ("Applications behind HAProxy", list(PROGRAMS["haproxy"])),
    "sentinel": ("Sentinel clients that read from replicas", list(PROGRAMS["sentinel"])),
    "cluster": ("Redis Cluster clients", list(PROGRAMS["cluster"])),
    "juicefs": (JUICEFS_TITLE, list(JUICEFS_MODES)),
    "agents": ("Agent frameworks while leaders are killed", list(FRAMEWORKS)),
    "migration": ("Migration from Redis and back", list(SOURCES)),
}


def _log(line: str) -> None:
    print(line, flush=True)


def _parse_arguments() -> argparse.Namespace:
    # tools/dev/commands/compat.sh describes the options.
    parser = argparse.ArgumentParser(prog="./dev compat", add_help=False)
    parser.add_argument("--only", choices=[*_OWN_SUITES, *suites()])
    parser.add_argument("--resp-repository", metavar="DIR", default=RESP_REPOSITORY)
    parser.add_argument("--bullmq-repository", metavar="DIR", type=Path)
    parser.add_argument("--redis-repository", metavar="DIR", type=Path)
    parser.add_argument("--proxy", nargs="*", metavar="FILE")
    parser.add_argument("--scale", type=float, default=1.0)
    parser.add_argument("--part")
    parser.add_argument("--on-redis", action="store_true")
    arguments = parser.parse_args()
    arguments.is_trial = arguments.scale != 1 or arguments.part or arguments.on_redis
    if arguments.is_trial and arguments.only not in _OWN_SUITES:
        parser.error(f"--scale, --part and --on-redis need --only {'|'.join(_OWN_SUITES)}")
    if arguments.part and arguments.part not in (parts := _OWN_SUITES[arguments.only][1]):
        parser.error(f"--part must be one of {', '.join(parts)}")
    if arguments.on_redis and arguments.only not in ("comparison", "size", "libraries", "haproxy"):
        parser.error(f"--on-redis does not apply to the {arguments.only} suite")
    if arguments.proxy is not None and arguments.only not in suites().keys() - {"clients"}:
        parser.error("--proxy needs --only with a third-party suite, such as tcl or redis-py")
    return arguments


def _run_own_part(name: str, part: str, arguments: argparse.Namespace) -> PartResult:
    if name in PROGRAMS:
        return run_rounds(name, part, _WORK_DIR, _log, on_redis=arguments.on_redis)
    if name == "juicefs":
        return run_juicefs(part, _WORK_DIR, arguments.scale, _log)
    if name == "agents":
        return run_framework(part, _WORK_DIR, _log)
    if name == "migration":
        program = fetch_conda_program(_WORK_DIR, package) if (package := SOURCES[part]) else None
        return run_migration(part, program, arguments.scale, _log)
    checks: dict[str, CheckFactory] = {
        "comparison": partial(comparison_checks, COMPARISONS, _WORK_DIR),
        "scripts": partial(script_checks, _WORK_DIR),
        "size": size_checks,
        "libraries": partial(library_checks, _WORK_DIR),
    }
    start = redis_server if arguments.on_redis else three_node_cluster
    return run_checks(checks[name], part, start, arguments.scale, _log)


def _run(name: str, arguments: argparse.Namespace) -> Section:
    if name in _OWN_SUITES:
        title, parts = _OWN_SUITES[name]
        selected = [arguments.part] if arguments.part else parts
        units = [_run_own_part(name, part, arguments) for part in selected]
        return Section(title, "-", units, parts=selected)
    _log(f"fetching {name}")
    clones = arguments.resp_repository, arguments.bullmq_repository, arguments.redis_repository
    suite = suites(*clones)[name](_WORK_DIR)
    if arguments.proxy is not None:
        units = run_through_proxy(suite, arguments.proxy or suite.parts(), _WORK_DIR, _log)
        return Section(suite.title, suite.version, units, baseline="direct")
    if isinstance(suite, ClientSuite):
        units = run_client_suite(suite, _WORK_DIR, _log)
        return Section(suite.title, suite.version, units, NOTE, REASONS, baseline="redis-py")
    units = run_suite(suite, _WORK_DIR, _log)
    return Section(suite.title, suite.version, units, baseline=f"Redis {redis_version()}")


def main() -> int:
    arguments = _parse_arguments()
    _WORK_DIR.mkdir(parents=True, exist_ok=True)
    names = [*_OWN_SUITES, *suites()]
    if arguments.bullmq_repository is None:
        names.remove("bullmq")
    command = f"./dev compat --only {arguments.only}" if arguments.only else "./dev compat"
    run, today = describe_run(command, _WORK_DIR), datetime.now(UTC).date()
    sections, errors = [], []
    for name in [arguments.only] if arguments.only else names:
        try:
            section = _run(name, arguments)
        except FAILURES as error:
            errors.append(f"{name} could not be run: {error}")
            continue
        sections.append(section)
        for failure in section.unexplained:
            _log(f"{failure.name}: {failure.message[:_MAX_MESSAGE_LENGTH]!r}")
        if name in (*_OWN_SUITES, "clients"):
            errors += [f"failed: {failure.name}" for failure in section.unexplained]
        if not arguments.is_trial and arguments.proxy is None:
            update(_PAGE, section, run, today)
    _log("\n".join(table(SUMMARY_HEADINGS, summary(sections))))
    for message in errors:
        print(message, file=sys.stderr)
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
