"""Checks that ELF files are hardened and load libraries only from trusted directories."""

from collections.abc import Iterable
from pathlib import Path

from elftools.elf.constants import P_FLAGS
from elftools.elf.dynamic import DynamicSection
from elftools.elf.elffile import ELFFile
from elftools.elf.enums import ENUM_DT_FLAGS_1
from elftools.elf.sections import SymbolTableSection

# The wheel bundles these libraries as the distribution compiled them.
THIRD_PARTY = ("libabsl_", "liblmdb.", "liblua")


def is_elf(path: Path) -> bool:
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return file.read(4) == b"\x7fELF"


def weaknesses(path: Path) -> list[str]:
    """Returns the problems of one dynamically linked program or library."""
    with path.open("rb") as file:
        elf = ELFFile(file)
        dynamic, table = elf.get_section_by_name(".dynamic"), elf.get_section_by_name(".dynsym")
        assert isinstance(dynamic, DynamicSection) and isinstance(table, SymbolTableSection), path
        segments = {segment["p_type"]: segment["p_flags"] for segment in elf.iter_segments()}
        symbols = {symbol.name for symbol in table.iter_symbols()}
        tags = {tag["d_tag"]: tag for tag in dynamic.iter_tags()}

    is_program = "PT_INTERP" in segments
    flags = tags["DT_FLAGS_1"]["d_val"] if "DT_FLAGS_1" in tags else 0
    # The Python module finds the bundled libraries in its own directory.
    has_safe_rpath = "DT_RPATH" not in tags or (
        not is_program and vars(tags["DT_RPATH"])["rpath"] == "$ORIGIN"
    )
    problems = {
        "has a RUNPATH": "DT_RUNPATH" in tags,
        "has an RPATH": not has_safe_rpath,
        "has an executable stack": segments.get("PT_GNU_STACK", P_FLAGS.PF_X) & P_FLAGS.PF_X,
        "is not position-independent": elf["e_type"] != "ET_DYN",
        "lacks RELRO": "PT_GNU_RELRO" not in segments,
    }
    if not path.name.startswith(THIRD_PARTY):
        problems["lacks BIND_NOW"] = not flags & ENUM_DT_FLAGS_1["DF_1_NOW"]
        problems["lacks a stack protector"] = "__stack_chk_fail" not in symbols
    if is_program:  # A small library may call no function that has a fortified variant.
        problems["lacks FORTIFY_SOURCE"] = not any(name.endswith("_chk") for name in symbols)
    return [problem for problem, found in problems.items() if found]


def audit(paths: Iterable[Path]) -> list[str]:
    """Returns one message for each problem of the ELF files among `paths`."""
    return [
        f"{path.name} {problem}" for path in paths if is_elf(path) for problem in weaknesses(path)
    ]
