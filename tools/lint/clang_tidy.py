"""Runs clang-tidy on the compiled sources, and skips files that passed before.

It checks the files of the unity build, because parsing library headers dominates the time.
A file is skipped if its preprocessed text, its sources (including NOLINT comments), the
configuration and clang-tidy are all unchanged.
"""

import argparse
import concurrent.futures
import hashlib
import json
import pathlib
import re
import shlex
import subprocess
import sys

TIDY = "clang-tidy-19"
# A unity file includes sources on purpose, and the compiler options are for GCC.
FLAGS = ("--checks=-bugprone-suspicious-include", "--extra-arg=-Wno-unknown-warning-option")
ROOT = pathlib.Path(__file__).resolve().parents[2]
QUICK_BASE = "a6326ce5"  # version 0.7.0
LAST_RELEASE = "a67b14f0"  # version 0.8.0, all of whose files have passed


def sources_of(entry: dict[str, str]) -> list[pathlib.Path]:
    """A unity file includes its sources by absolute path. A few sources are compiled alone."""
    text = pathlib.Path(entry["file"]).read_text()
    names = re.findall('^#include "(/.*)"', text, re.M) or [entry["file"]]
    return [pathlib.Path(name) for name in names]


def cpp_files(*query: str) -> set[str]:
    result = subprocess.run(
        ["git", *query, "--", "*.[ch]pp"], cwd=ROOT, stdout=subprocess.PIPE, text=True
    )
    if result.returncode != 0:
        sys.exit("--quick needs the commits of the releases. Use a full clone, or omit --quick")
    return set(result.stdout.splitlines())


def added_files() -> list[pathlib.Path]:
    """Returns the files that were added after QUICK_BASE, unless they are as in LAST_RELEASE."""
    added = cpp_files("diff", "--name-only", "--find-renames", "--diff-filter=A", QUICK_BASE)
    changed = cpp_files("diff", "--name-only", LAST_RELEASE)
    untracked = cpp_files("ls-files", "--others", "--exclude-standard")
    return sorted(ROOT / name for name in added & changed | untracked)


def write_quick_database(entries: list[dict[str, str]], build: pathlib.Path) -> None:
    """Writes unity files that include only the added files, and their compile commands."""
    owners: dict[pathlib.Path, int] = {}
    for number, entry in enumerate(entries):
        for source in sources_of(entry):
            owners[source] = owners[source.parent] = number
    groups: dict[int, str] = {}
    for file in added_files():
        # A header is compiled with the flags of a source in its directory.
        owner = owners.get(file if file.suffix == ".cpp" else file.parent)
        if owner is not None:
            groups[owner] = groups.get(owner, "") + f'#include "{file}"\n'
    build.mkdir(exist_ok=True)
    selected = []
    for number, text in groups.items():
        entry, unity = entries[number], build / f"added_{number}.cxx"
        unity.write_text(text)
        command = entry["command"].replace(entry["file"], str(unity))
        selected.append(entry | {"file": str(unity), "command": command})
    (build / "compile_commands.json").write_text(json.dumps(selected))


def cache_key(entry: dict[str, str], tool_config: bytes) -> str:
    """Returns a digest of all inputs that affect clang-tidy's result for one file."""
    command = shlex.split(entry["command"])
    if pathlib.Path(command[0]).name == "ccache":
        command = command[1:]
    del command[command.index("-o") : command.index("-o") + 2]
    preprocessed = subprocess.run(
        [*command, "-E", "-P"], cwd=entry["directory"], capture_output=True, check=True
    ).stdout
    sources = [source.read_bytes() for source in sources_of(entry)]
    return hashlib.sha256(b"\0".join([tool_config, *sources, preprocessed])).hexdigest()


def check_file(
    entry: dict[str, str], tool_config: bytes, build: pathlib.Path, force: bool
) -> str | None:
    """Returns clang-tidy's diagnostics for one file, or None if there are none."""
    stamp = build / "passed" / cache_key(entry, tool_config)
    if stamp.exists() and not force:
        return None
    result = subprocess.run(
        [TIDY, "--quiet", *FLAGS, "-p", str(build), entry["file"]], capture_output=True, text=True
    )
    if result.returncode != 0:
        return result.stdout or result.stderr
    stamp.touch()
    return None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=pathlib.Path, required=True)
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--all", action="store_true", help="ignore cached results")
    parser.add_argument("--quick", action="store_true", help="skip old and released files")
    options = parser.parse_args()

    if options.quick:
        database = json.loads((options.build / "compile_commands.json").read_text())
        options.build = options.build.resolve() / "quick"
        write_quick_database(database, options.build)
    (options.build / "passed").mkdir(exist_ok=True)
    version = subprocess.run([TIDY, "--version"], capture_output=True, check=True).stdout
    tool_config = version + " ".join(FLAGS).encode() + (ROOT / ".clang-tidy").read_bytes()
    entries = json.loads((options.build / "compile_commands.json").read_text())
    failed = 0
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        futures = [
            pool.submit(check_file, entry, tool_config, options.build, options.all)
            for entry in entries
        ]
        for future in concurrent.futures.as_completed(futures):
            if diagnostics := future.result():
                failed += 1
                print(diagnostics, flush=True)
    print(f"clang-tidy: {len(entries)} translation units, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
