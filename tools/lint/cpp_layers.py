"""Checks the includes of cpp/ against cpp_layers.toml, and prints each violation.

Run by ./dev lint.
"""

import re
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

CPP = Path(__file__).resolve().parents[2] / "cpp"
RULES = Path(__file__).with_suffix(".toml")

QUOTED_INCLUDE = re.compile(r'\s*#\s*include\s*"([^"]+)"')
LUA = re.compile(r"#include <lua|dep_lua")

# A pure layer never uses clocks, randomness, threads, files, sockets or the environment.
# It gets the time from events and randomness from a seed.
IMPURE_INCLUDE = re.compile(
    r"^\s*#\s*include\s*[<\"](?:"
    r"thread|mutex|shared_mutex|condition_variable|future|stop_token|semaphore|latch|barrier"
    r"|fstream|iostream|filesystem|ctime|time\.h|csignal|signal\.h"
    r"|unistd\.h|fcntl\.h|poll\.h|netdb\.h|sys/(?!mman\.h).+|netinet/.+|arpa/.+"
    r"|asio(?:/.+|\.hpp)|lmdb\.h|spdlog/.+|openssl/(?!evp\.h).+"
    r")[>\"]"
)
# ARM64 has no other way to detect the CRC instructions. The checksum is the same without them.
CRC_DETECTION = (CPP / "base/crc32c.cpp", "#include <sys/auxv.h>")
IMPURE_NAME = re.compile(
    r"\b(?:steady_clock|system_clock|high_resolution_clock|clock_gettime|gettimeofday"
    r"|random_device|s?rand|getenv|secure_getenv|fopen|sleep_for|sleep_until|std::time)\b"
)


Table = dict[str, list[str]]


def without_comments(file: Path) -> Iterator[tuple[int, str]]:
    """Yields the numbered lines of a C++ source, without comments."""
    text = file.read_text()
    text = re.sub(r"/\*.*?\*/", lambda found: "\n" * found[0].count("\n"), text, flags=re.DOTALL)
    return enumerate((line.partition("//")[0] for line in text.splitlines()), start=1)


def layer_of(file: Path, table: Table) -> str | None:
    """Returns the directory of `table` that contains a file, given relative to cpp/."""
    return next((str(parent) for parent in file.parents if str(parent) in table), None)


def include_violations(directory: Path, table: Table) -> Iterator[str]:
    for position, (layer, allowed) in enumerate(table.items()):
        for other in sorted(set(allowed) - set(list(table)[:position])):
            yield f"{RULES}: {layer} lists {other}, which does not appear before it"
    for file in sorted(directory.rglob("*.[ch]pp")):
        own = layer_of(file.relative_to(CPP), table)
        if own is None:
            yield f"{file}: add its directory to {RULES.name}"
            continue
        for number, line in without_comments(file):
            include = QUOTED_INCLUDE.match(line)
            used = layer_of(Path(include[1]), table) if include else None
            if used and used not in (own, *table[own]):
                yield f"{file}:{number}: {own}/ may not include {used}/"


def inner_violations(layer: str, subdirectories: Table) -> Iterator[str]:
    """Checks the order inside one layer, whose top-level files are at the bottom."""
    table: Table = {layer: []}
    for name, allowed in subdirectories.items():
        table[f"{layer}/{name}"] = [layer, *(f"{layer}/{other}" for other in allowed)]
    yield from include_violations(CPP / layer, table)
    for file in sorted((CPP / layer).glob("*/**/*.[ch]pp")):
        if layer_of(file.relative_to(CPP), table) == layer:
            yield f"{file}: add its directory to {RULES.name}"


def violations() -> Iterator[str]:
    rules = tomllib.loads(RULES.read_text())
    yield from include_violations(CPP, rules["layers"])
    for layer, subdirectories in rules["inside"].items():
        if layer not in rules["layers"]:
            yield f"{RULES}: the layer of [inside.{layer}] is missing from [layers]"
        yield from inner_violations(layer, subdirectories)
    for layer in rules["pure"]:
        if layer not in rules["layers"]:
            yield f"{RULES}: the pure layer {layer} is missing from [layers]"
        for file in sorted((CPP / layer).rglob("*.[ch]pp")):
            for number, line in without_comments(file):
                if (file, line.strip()) == CRC_DETECTION:
                    continue
                if IMPURE_INCLUDE.match(line) or IMPURE_NAME.search(line):
                    yield f"{file}:{number}: not allowed in a pure layer: {line.strip()}"
    for file in (*CPP.rglob("*.[ch]pp"), *CPP.rglob("CMakeLists.txt")):
        if file.parent != CPP / "script" and LUA.search(file.read_text()):
            yield f"{file}: only script/ may include or link Lua"


if __name__ == "__main__":
    sys.exit("\n".join(violations()) or None)
