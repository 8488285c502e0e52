"""Checks the source conventions of CONTRIBUTING.md, and prints each violation.

Run by ./dev lint.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
MAX_LINES = 500
NO_SLEEP = "wait for a condition instead of sleeping"
IN_VIRTUAL_TIME = ROOT / "tests/py/simulated"  # A sleep is exact there, and takes no real time.
NO_SKIP = "do not skip or disable tests"
EXEMPT = {(NO_SLEEP, IN_VIRTUAL_TIME), (NO_SKIP, ROOT / "tests/py/support/user_namespaces.py")}
MISSING_IN_CONDA = re.compile(r"(?<!`)\b(?:os|signal|fcntl)\.(?:memfd_|pidfd_|MFD_|F_\w*SEAL)\w*")
FORBIDDEN_IN_TESTS = {
    NO_SKIP: re.compile(r"GTEST_SKIP|DISABLED_|pytest\.(?:mark\.)?(?:skip|xfail)"),
    NO_SLEEP: re.compile(r"\b(?:u|nano)?sleep\(|\bsleep_(?:for|until)\(|import .*\bsleep\b"),
    "poll with kvcluster.testing.wait_until": re.compile(
        r"\b(?:while|and|assert) (?:time\.)?monotonic\(\) < deadline|\S +for _ in poll\("
    ),
}


def find_files(directory: str, *suffixes: str) -> list[Path]:
    return sorted(file for file in (ROOT / directory).rglob("*") if file.suffix in suffixes)


def malformed_mutants(source: str) -> list[str]:
    """Returns the uses of mutated() that are not a whole `if (mutated(X))` without an `else`."""
    source = re.sub(r"//.*", "", source)
    malformed = []
    # A declaration of the function has a parameter of type Mutant.
    for use in re.finditer(r"^( *).*\bmutated\((?!Mutant[ )]).*", source, re.MULTILINE):
        block_or_statement = rf" \{{\n.*?^{use[1]}\}}|[^;]*;"
        form = rf" *if \(mutated\(Mutant::k\w+\)\)(?:{block_or_statement})(\s*else\b)?"
        match = re.compile(form, re.MULTILINE | re.DOTALL).match(source, use.start())
        if not match or match[1] or use[0].count("mutated(") > 1:
            malformed.append(use[0].strip())
    return malformed


def violations() -> Iterator[str]:
    cpp = find_files("cpp", ".hpp", ".cpp")
    for file in cpp:
        for use in malformed_mutants(file.read_text()):
            yield f"{file}: write a mutant as one `if (mutated(X))` without `else`: {use}"
    for file in (*cpp, *find_files("tests", ".cpp"), *find_files("bindings", ".cpp")):
        if "fmt::join" in (text := file.read_text()) and "<fmt/ranges.h>" not in text:
            yield f"{file}: include <fmt/ranges.h>, where newer versions of fmt declare fmt::join"
    for file in (*cpp, *find_files("python", ".py", ".pyi")):
        if (lines := len(file.read_text().splitlines())) > MAX_LINES:
            yield f"{file}: {lines} lines exceed the limit of {MAX_LINES}. Split the file."
    for file in (*find_files("python", ".py"), *find_files("tests", ".py")):
        for name in MISSING_IN_CONDA.findall(file.read_text()):
            yield f"{file}: the Python of conda-forge lacks {name}. Use ctypes."
    for file in find_files("tests", ".cpp", ".hpp", ".py"):
        for number, line in enumerate(file.read_text().splitlines(), start=1):
            for rule, pattern in FORBIDDEN_IN_TESTS.items():
                if pattern.search(line) and not EXEMPT & {(rule, file), (rule, file.parent)}:
                    yield f"{file}:{number}: {rule}: {line.strip()}"
    for file in find_files("tests/cpp", ".cpp"):
        layer = ROOT.joinpath(*file.relative_to(ROOT).parts[:3])
        cmake_file = layer / "CMakeLists.txt"
        words = cmake_file.read_text().split() if cmake_file.exists() else []
        if str(file.relative_to(layer)) not in (word.strip("()") for word in words):
            yield f"{file}: add it to a target in {cmake_file}"


if __name__ == "__main__":
    sys.exit("\n".join(violations()) or None)
