"""Compares Lua's libraries and the replies of scripts with Redis 7.4, on generated arguments.

Redis must run on x86-64, because some of its results depend on the processor.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import partial
from itertools import product
from pathlib import Path
from random import Random

from tests.campaigns.compatibility.checks import Check, CheckError
from tests.campaigns.compatibility.script_cases import LIBRARIES, REPLIES
from tests.campaigns.compatibility.script_values import Generator
from tests.harness.packages import fetch_conda_program
from tests.harness.resp import Connection
from tests.harness.servers import redis_server

SCRIPTS_TITLE = "Random comparison of scripts with Redis 7.4"
SCRIPT_PARTS = [*LIBRARIES, "replies"]

_REDIS = "redis-server=7.4.7"  # a package of conda-forge
_PROGRAMS_PER_CHECK = 5000
_PROGRAMS_PER_PIPELINE = 100
_DIFFERENCES_SHOWN = 5
_SEPARATOR = "end of the reply"
_DRIVER = Path(__file__).with_name("script_driver.lua").read_text()

# Runs programs on the server at a port, and returns a result for each.
Runner = Callable[[int, list[str]], list[bytes]]


def script_checks(work_dir: Path, part: str, port: int, scale: float) -> Iterator[Check]:
    count = max(1, round(_PROGRAMS_PER_CHECK * scale))
    with redis_server(fetch_conda_program(work_dir, _REDIS)) as reference:
        compare = partial(_compare, (port, reference.port), count)
        if part == "replies":
            for (name, generate), protocol in product(REPLIES.items(), "23"):
                run = partial(_replies, protocol)
                yield f"{name}, RESP{protocol}", partial(compare, name, generate, run)
        else:
            for name, generate in LIBRARIES[part].items():
                yield name, partial(compare, name, generate, _values)


def _compare(
    ports: tuple[int, int], count: int, seed: str, generate: Generator, run: Runner
) -> None:
    rng = Random(seed)
    programs = sorted({generate(rng) for _ in range(count)}, key=lambda each: (len(each), each))
    differences = [
        f"\n    {program}\n        expected {expected!r}\n        got      {actual!r}"
        for program, actual, expected in zip(
            programs, *(run(port, programs) for port in ports), strict=True
        )
        if actual != expected
    ]
    if differences:
        shortest = "".join(differences[:_DIFFERENCES_SHOWN])
        raise CheckError(f"{len(differences)} of {len(programs)} programs differ:{shortest}")


def _values(port: int, programs: list[str]) -> list[bytes]:
    replies = _evaluate(port, "2", _DRIVER, programs)
    for program, reply in zip(programs, replies, strict=True):
        if not reply.startswith(b"$"):
            raise CheckError(f"the driver failed on port {port}: {program}: {reply!r}")
    return [reply.partition(b"\r\n")[2].removesuffix(b"\r\n") for reply in replies]


def _replies(protocol: str, port: int, programs: list[str]) -> list[bytes]:
    replies = _evaluate(port, protocol, "return loadstring(ARGV[1])()", programs)
    return [_without_known_differences(reply) for reply in replies]


def _without_known_differences(reply: bytes) -> bytes:
    """Reduces a raised error to its code, and big numbers and verbatim strings to bulk strings."""
    reply = re.sub(rb"(?s)^(-\S*).* script: .*", rb"\1", reply)
    reply = re.sub(rb"(?m)^\((.*)\r$", lambda m: b"$%d\r\n%b\r" % (len(m[1]), m[1]), reply)
    return re.sub(rb"(?m)^=(\d+)\r\ntxt:", lambda m: b"$%d\r\n" % (int(m[1]) - 4), reply)


def _evaluate(port: int, protocol: str, script: str, programs: list[str]) -> list[bytes]:
    """Passes each program to the script. Returns the raw replies."""
    replies = []
    separator = f"${len(_SEPARATOR)}\r\n{_SEPARATOR}\r\n".encode()
    with Connection(port) as client:
        client.call(["HELLO", protocol])
        sha = client.call(["SCRIPT", "LOAD", script])
        for start in range(0, len(programs), _PROGRAMS_PER_PIPELINE):
            commands = [
                command
                for program in programs[start : start + _PROGRAMS_PER_PIPELINE]
                for command in (["EVALSHA", sha, "0", program], ["ECHO", _SEPARATOR])
            ]
            replies += client.call_raw([*commands, ["PING"]]).split(separator)[:-1]
    return replies
