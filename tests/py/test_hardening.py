"""The release's hardening check detects each missing protection."""

import subprocess
from pathlib import Path

import pytest

from conftest import import_ci_script

PROGRAM = """
#include <stdio.h>
int main(int count, char**) { char text[16]; sprintf(text, "%d", count); return puts(text); }
"""
HARDENED = "-O2 -fPIE -pie -fstack-protector-strong -D_FORTIFY_SOURCE=2 -Wl,-z,relro,-z,now"


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ("", []),
        ("-no-pie", ["is not position-independent"]),
        ("-fno-stack-protector", ["lacks a stack protector"]),
        ("-U_FORTIFY_SOURCE", ["lacks FORTIFY_SOURCE"]),
        ("-Wl,-z,lazy", ["lacks BIND_NOW"]),
        ("-Wl,-z,norelro", ["lacks RELRO"]),
        ("-Wl,-z,execstack", ["has an executable stack"]),
        ("-Wl,--enable-new-dtags,-rpath,/build:", ["has a RUNPATH"]),
        ("-Wl,--disable-new-dtags,-rpath,$ORIGIN", ["has an RPATH"]),
        ("-shared -Wl,--disable-new-dtags,-rpath,$ORIGIN", []),
        ("-shared -Wl,--disable-new-dtags,-rpath,$ORIGIN:", ["has an RPATH"]),
    ],
)
def test_weakness_is_detected(
    repository: Path, tmp_path: Path, flags: str, expected: list[str]
) -> None:
    (tmp_path / "main.cpp").write_text(PROGRAM)
    subprocess.run(f"c++ {HARDENED} {flags} main.cpp -o main".split(), cwd=tmp_path, check=True)
    problems = import_ci_script(repository, "hardening").audit(tmp_path.iterdir())
    assert problems == [f"main {problem}" for problem in expected]
