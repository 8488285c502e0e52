"""No data directory is opened with an LMDB whose page format is unknown."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.harness.commands import capture
from tests.py.support.clusters import StartCluster

# The native module always loads LMDB as a shared library, unlike the programs of the wheel.
OPEN = """
import sys, kvcluster
from kvcluster import _core
for start in (
    lambda: kvcluster.Node(id=1, data_dir=sys.argv[1]).start(),
    lambda: _core.backup.Directory(sys.argv[1]),
):
    try:
        start()
    except kvcluster.KvError as error:
        print(error)
"""


@pytest.mark.parametrize("version", ["1.0.0", "0.9.90"])
def test_data_stays_untouched(start_cluster: StartCluster, tmp_path: Path, version: str) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    cluster.stop(1)
    directory = cluster.data_dir(1)
    major, minor, patch = version.split(".")
    source = f"""extern "C" const char* mdb_version(int* major, int* minor, int* patch) {{
        *major = {major}, *minor = {minor}, *patch = {patch};
        return "";
    }}"""
    library = tmp_path / "version.so"
    compile_ = ["c++", "-shared", "-fPIC", "-xc++", "-o", str(library), "-"]
    subprocess.run(compile_, input=source, text=True, check=True)

    def files() -> dict[Path, int]:
        return {path: path.stat().st_ctime_ns for path in directory.rglob("*")}

    before = files()
    result = capture(
        sys.executable, "-c", OPEN, directory, env=os.environ | {"LD_PRELOAD": str(library)}
    )
    assert result.stdout.count(f"has loaded LMDB {version}") == 2, result
    assert files() == before
