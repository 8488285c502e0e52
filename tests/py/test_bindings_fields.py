"""Python sees every field of the structs that the native module hands out."""

import re
from collections import defaultdict
from pathlib import Path

BOUND = re.compile(r"&(?:\w+::)*(\w+)::(\w+)")
STRUCT = re.compile(r"\bstruct (\w+)(?: final)?(?: : [^{;]+)? \{")
NO_FIELD = re.compile(r"(?:using|friend|enum|static|struct|template|public|private)\b")


def bound_fields(repository: Path) -> dict[str, set[str]]:
    """What the bindings name of each type: fields and methods. Those of settings are in rows."""
    found = defaultdict(set)
    settings = repository / "cpp" / "settings" / "setting_table.hpp"
    for source in (*(repository / "bindings").glob("*.cpp"), settings):
        for owner, member in BOUND.findall(source.read_text()):
            found[owner].add(member)
    return found


def top_level(text: str) -> str:
    """Up to the brace that closes it, without what stands in braces of its own."""
    depth, kept = 0, []
    for char in text:
        if char == "}" and depth == 0:
            break
        depth += (char == "{") - (char == "}")
        if depth == 0 and char != "}":
            kept.append(char)
    return "".join(kept)


def fields(body: str) -> list[str]:
    """The names that the declarations of a struct's body end with."""
    names = []
    for statement in top_level(body).split(";"):
        declared = statement.split("=")[0].strip()
        if declared and "(" not in declared and not NO_FIELD.match(declared):
            names.append(declared.split()[-1])
    return names


def structs(repository: Path) -> dict[str, list[list[str]]]:
    """The fields of all structs of this name: several layers may have one."""
    found = defaultdict(list)
    for header in (repository / "cpp").rglob("*.hpp"):
        text = re.sub(r"//[^\n]*", "", header.read_text())
        for struct in STRUCT.finditer(text):
            found[struct[1]].append(fields(text[struct.end() :]))
    return found


def test_every_field_of_a_struct_that_is_handed_out_is_bound(repository: Path) -> None:
    declared = structs(repository)
    bound = bound_fields(repository)
    handed_out = {
        f"{name}.{field}": field in members
        for name, members in bound.items()
        for known in declared.get(name, [])
        if members & set(known)
        # An unrelated struct of the same name may share a field with the bound one.
        and not any(members & set(known) < members & set(other) for other in declared[name])
        for field in known
    }
    assert len(handed_out) > 200
    assert [field for field, is_bound in handed_out.items() if not is_bound] == []
