"""The C++ project of docs/internals/architecture.md, which adds this tree as a subdirectory."""

from pathlib import Path

import pytest

from kvcluster import Client, LocalCluster
from tests.harness import BUILD
from tests.harness.commands import run
from tests.py.support.docs_sandbox import code_blocks

pytestmark = pytest.mark.full


def test_example_builds_and_writes(
    repository: Path, tmp_path: Path, shared_cluster: LocalCluster, kv: Client
) -> None:
    blocks = dict(code_blocks(repository / "docs/internals/architecture.md"))
    # The project's own names must not collide with ours.
    (tmp_path / "CMakeLists.txt").write_text(blocks["cmake"] + "add_custom_target(tests)\n")
    (tmp_path / "app.cpp").write_text(blocks["cpp"].replace("9001", str(shared_cluster.port(1))))
    (tmp_path / "kvcluster").symlink_to(repository)
    build = tmp_path / "build"
    run("cmake", "-GNinja", "-S", tmp_path, "-B", build)
    commands = run("ninja", "-t", "commands", "app", cwd=build)
    for flag in "-DNDEBUG", "KVCLUSTER_MUTANTS", "-Werror":
        assert flag not in commands

    # The libraries would take minutes to compile, so use those of ./dev.
    [compile_app] = [line for line in commands.splitlines() if line.endswith("/app.cpp")]
    link = commands.splitlines()[-1].replace(" kvcluster/cpp/", f" {BUILD}/cpp/")
    run("sh", "-c", f"{compile_app} && {link}", cwd=build)
    run(build / "app")
    assert kv.get("greeting") == b"hello"
