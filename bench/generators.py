"""Runs the load generators of Redis and etcd, and BullMQ. A failed request raises HarnessError."""

from __future__ import annotations

import csv
import json
import re
from dataclasses import dataclass

from bench.systems import etcd_programs
from tests.harness import ROOT, HarnessError
from tests.harness.commands import run
from tests.harness.packages import NODE_DIR, command_for


@dataclass(frozen=True, slots=True)
class Report:
    """The output of a generator.

    Attributes:
        operations: all that the generator sent, including its own warmup.
        latency_ms: the median, the 99th percentile and the maximum, if known.
    """

    operations: int
    per_second: float
    latency_ms: tuple[float, ...] = ()


def redis_benchmark(port: int, requests: int, *arguments: object, stdin: str = "") -> Report:
    output = run("redis-benchmark", "--csv", "-p", port, "-n", requests, *arguments, stdin=stdin)
    [row] = csv.DictReader(output.splitlines())
    latency = tuple(float(row[f"{name}_latency_ms"]) for name in ("p50", "p99", "max"))
    return Report(requests, float(row["rps"]), latency)


def etcd_benchmark(port: int, requests: int, *arguments: object) -> Report:
    options = "--precise", f"--endpoints=127.0.0.1:{port}", f"--total={requests}"
    output = run(etcd_programs() / "benchmark", *arguments, *options)
    if errors := output.partition("Error distribution:")[2]:
        raise HarnessError(f"requests to etcd failed: {errors}")
    values = dict(re.findall(r"^ +(\S+?)(?::| in)\s+(\S+)", output, re.MULTILINE))
    # A short run has no 99th percentile.
    seconds = (values.get(name, values["Slowest"]) for name in ("50%", "99%", "Slowest"))
    return Report(requests, float(values["Requests/sec"]), tuple(float(s) * 1000 for s in seconds))


def _bullmq_command() -> list[str]:
    return command_for(ROOT / "bench" / "bullmq" / "jobs.mjs")


def bullmq_version() -> str:
    _bullmq_command()  # Installs the library.
    return str(json.loads((NODE_DIR / "node_modules/bullmq/package.json").read_text())["version"])


def bullmq(port: int, jobs: int, concurrency: int) -> Report:
    warmup = jobs // 4
    return Report(warmup + jobs, float(run(*_bullmq_command(), port, warmup, jobs, concurrency)))
