"""The benchmarks measure and report what they claim to."""

import itertools
import random
import socket
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

import pytest

from bench import systems
from bench.experiments.latency import percentiles_ms
from bench.load import Load, drive, gets, saturate, sets
from bench.models import delayed, fixed_syncs
from bench.options import Options
from bench.page import PAGE_FILE, Section, split_sections, update_page
from bench.readme import with_figures
from bench.tables import TableData, parse_rows
from tests.harness import HarnessError
from tests.harness.commands import run
from tests.harness.resp import ClosedError, Connection
from tests.harness.servers import redis_server

OK, VALUE = b"+OK\r\n", b"$1\r\nv\r\n"


@contextmanager
def server(*replies: bytes, before_reply: Callable[[], None] = lambda: None) -> Iterator[int]:
    """Answers each batch of one client with the next reply."""

    def serve() -> None:
        with listener.accept()[0] as connection:
            for reply in replies:
                connection.recv(1 << 16)
                before_reply()
                connection.sendall(reply)

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as threads:
        served = threads.submit(serve)
        yield listener.getsockname()[1]
        served.result()


def test_a_stall_counts_for_every_request_that_was_due_during_it() -> None:
    with patch("bench.load.time") as clock:
        clock.perf_counter.return_value = 0

        def stall() -> None:
            clock.perf_counter.return_value = 10

        with server(VALUE, VALUE, VALUE, before_reply=stall) as port:
            assert drive(port, Load(gets(range(3)), [0, 1, 7], clients=1)) == [[10, 9, 3]]


def test_a_request_is_neither_sent_nor_timed_before_it_is_due() -> None:
    start = time.perf_counter()
    with server(VALUE) as port:
        [[latency]] = drive(port, Load(gets([0]), [0.1], clients=1))
    assert 0 <= latency <= time.perf_counter() - start - 0.1


@pytest.mark.parametrize(
    ("reply", "message"),
    [
        pytest.param(OK + b":0\r\n", "returned 0", id="no replica"),
        pytest.param(OK, "closed the connection", id="no reply to WAIT"),
        pytest.param(b"-OOM\r\n:1\r\n", "OOM", id="error"),
        pytest.param(b"$-1\r\n:1\r\n", "returned None", id="null"),
    ],
)
def test_a_bad_reply_fails_the_run(reply: bytes, message: str) -> None:
    with server(reply) as port, pytest.raises(HarnessError, match=message):
        saturate(port, sets([0], 1, wait=True), clients=1)


def test_replicated_redis_syncs_everywhere_and_waits_once_per_batch(tmp_path: Path) -> None:
    with systems.redis(Options(tmp_path, print), replicas=2) as servers:
        nodes = servers.nodes()
        saturate(nodes[0].port, sets(range(10), 1, depth=4, wait=True), clients=2)
        with Connection(nodes[0].port, encoding="utf-8") as primary:
            info = primary.call(["INFO", "all"])
        assert info.count("state=online") == 2
        assert "cmdstat_wait:calls=4," in info, "three batches, and one call at the start"
        for node in nodes:
            with Connection(node.port, encoding="utf-8") as connection:
                for name, value in ("appendonly", "yes"), ("appendfsync", "always"):
                    assert connection.call(["CONFIG", "GET", name]) == [name, value]


def test_the_delay_line_delays_both_directions_and_keeps_the_bytes(tmp_path: Path) -> None:
    value = random.randbytes(300_000)  # The line reads this in several parts.
    with (
        redis_server() as redis,
        delayed(tmp_path, redis.port, round_trip_ms=50) as port,
        Connection(port) as connection,
    ):
        start = time.perf_counter()
        assert connection.pipeline([("ECHO", value), ("QUIT",)]) == [value, b"OK"]
        assert time.perf_counter() - start >= 0.05
        with pytest.raises(ClosedError):
            connection.receive()


def test_a_fixed_wait_replaces_each_sync(tmp_path: Path) -> None:
    # Descriptor 1 is a pipe, whose real sync fails.
    timed = "timeit.timeit(lambda: (os.fsync(1), os.fdatasync(1)), number=1)"
    with fixed_syncs(tmp_path, sync_ms=50):
        assert float(run(sys.executable, "-c", f"import os, timeit; print({timed})")) >= 0.1


def test_the_systems_take_turns_to_run_first(tmp_path: Path) -> None:
    clock = itertools.count()
    results = Options(tmp_path, print).alternate("", dict.fromkeys("abc", clock.__next__))
    assert results == {"a": [0, 5, 7], "b": [1, 3, 8], "c": [2, 4, 6]}


def test_percentiles() -> None:
    seconds = [ms / 1000 for ms in range(1000, 0, -1)]
    assert percentiles_ms(seconds, 0.99, 0.999, 1) == "990.0 / 999.0 / 1000.0"


def test_the_readme_compares_each_measured_workload_with_the_best_peer() -> None:
    page = """
## Latency in three zones

| command | ms | time/replicated Redis |
| SET | 3.00 | 0.50 (0.40-0.60) |
| GET | 1.00 | 2.00 (1.90-2.10) |

Redis
8.8.0 has its primary in one zone.

## Throughput

| | operations/s | relative to Redis | relative to Redis with io-threads | relative to etcd |
| SET c=50 P=1 | 1,000 | 0.25 (0.20-0.30) | 0.50 (0.40-0.60) | 3.00 (2.00-4.00) |
| GET c=50 P=1 | 2,000 | 1.20 (1.10-1.30) | 0.98 (0.90-1.10) |  |

The load goes to Redis 7.0.15.

- **etcd** 3.7 has three members.
"""
    readme = with_figures("<!-- `./dev bench` writes these figures. -->\n\n<!-- End", page)
    assert [row[1:] for row in parse_rows(readme.replace("\N{MULTIPLICATION SIGN}", ""))[1:]] == [
        ["replicated Redis 8.8.0", "3.00 ms", "2.0 faster"],
        ["replicated Redis 8.8.0", "1.00 ms", "2.0 slower"],
        ["etcd 3.7", "1,000/s", "3.0 faster"],
        ["Redis 7.0.15", "1,000/s", "4.0 slower"],
        ["Redis 7.0.15 with io-threads", "2,000/s", "equal"],
    ]


def test_the_page_names_the_run_of_each_section_and_keeps_long_tables_apart(tmp_path: Path) -> None:
    def update(title: str, run: str) -> str:
        section = Section([], ["Method."], files={"long.csv": TableData(("a",), [("1,000",)])})
        update_page(tmp_path, ["A", "B"], title, section, run)
        return split_sections((tmp_path / PAGE_FILE).read_text())["Machine and build"]

    update("A", "Monday.")
    assert update("B", "Monday.") == "Monday."
    assert update("B", "Friday.") == "- **A.** Monday.\n\n- **B.** Friday."
    assert (tmp_path / "long.csv").read_text() == 'a\n"1,000"\n'
