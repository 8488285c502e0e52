"""The type stubs and exception classes of the native module."""

import ast
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

import pytest

import kvcluster
from kvcluster import _core, errors
from kvcluster.native.wal import Wal

SUBMODULES = [value for value in vars(_core).values() if isinstance(value, ModuleType)]


def public_members(owner: object) -> dict[str, object]:
    return {name: value for name, value in vars(owner).items() if not name.startswith("_")}


def stub(repository: Path, module: ModuleType) -> ast.Module:
    name = module.__name__.rpartition(".")[2]
    return ast.parse((repository / f"python/kvcluster/_core/{name}.pyi").read_text())


def stub_members(body: list[ast.stmt]) -> Iterator[str]:
    for node in body:
        if isinstance(node, ast.FunctionDef | ast.ClassDef):
            yield node.name
        elif isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name):
            yield node.target.id
        elif isinstance(node, ast.Assign):
            yield from (target.id for target in node.targets if isinstance(target, ast.Name))


def stub_classes(body: list[ast.stmt]) -> dict[str, ast.ClassDef]:
    return {node.name: node for node in body if isinstance(node, ast.ClassDef)}


@pytest.mark.parametrize("module", SUBMODULES, ids=lambda module: str(module.__name__))
class TestSubmodule:
    def test_every_name_has_stub(self, module: ModuleType, repository: Path) -> None:
        stubbed = set(stub_members(stub(repository, module).body))
        assert set(public_members(module)) - stubbed == set()

    def test_class_members_match_stub(self, module: ModuleType, repository: Path) -> None:
        stubs = stub_classes(stub(repository, module).body)
        classes = {
            name: value for name, value in public_members(module).items() if isinstance(value, type)
        }
        assert set(stubs) == set(classes)
        for name, value in classes.items():
            stubbed = {item for item in stub_members(stubs[name].body) if not item.startswith("_")}
            assert set(public_members(value)) == stubbed, name

    def test_field_order_matches_stub(self, module: ModuleType, repository: Path) -> None:
        for name, node in stub_classes(stub(repository, module).body).items():
            fields = tuple(
                item.target.id
                for item in node.body
                if isinstance(item, ast.AnnAssign) and isinstance(item.target, ast.Name)
                if not ast.unparse(item.annotation).startswith("ClassVar[")
            )
            if fields:
                assert getattr(module, name).__match_args__ == fields, name


def test_native_code_raises_package_exceptions(tmp_path: Path) -> None:
    Wal.create(tmp_path, node=1).close()
    with pytest.raises(errors.StorageError) as raised:
        Wal.open(tmp_path, node=2)
    assert type(raised.value) is kvcluster.StorageError
