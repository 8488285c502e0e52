"""A node reads keys that are not in memory without stopping its event loop."""

import errno
import re
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.request import urlopen

import pytest

from kvcluster.native.binaries import find_binary
from tests.py.support.clusters import PatientCluster
from tests.py.support.cold_data import SLOW_SCRUB, restart_with_cold_data

# Each value has a page of its own.
VALUES = {f"key:{i}": b"%04d" % i * 1000 for i in range(400)}


def counters(port: int) -> dict[str, float]:
    with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as response:
        samples = re.findall(r"^kvcluster_(\w+)_total (\S+)", response.read().decode(), re.M)
    return {name: float(value) for name, value in samples}


def server_without(call: str, error: int, directory: Path) -> Path:
    """Returns a directory with a server in which a system call only returns `error` (or 0)."""
    program = directory / "kvstore"
    program.write_text(f"""#!{sys.executable} -S
import ctypes, os, sys
ALLOW, ERRNO = 0x7FFF0000, 0x50000
seccomp = ctypes.CDLL("libseccomp.so.2")
seccomp.seccomp_init.restype = ctypes.c_void_p
rules = ctypes.c_void_p(seccomp.seccomp_init(ALLOW))
number = seccomp.seccomp_syscall_resolve_name(b"{call}")
assert seccomp.seccomp_rule_add(rules, ERRNO | {error}, number, 0) == 0
assert seccomp.seccomp_load(rules) == 0
os.execv("{find_binary("kvstore")}", sys.argv)
""")
    program.chmod(0o755)
    return directory


@pytest.mark.parametrize("error", [errno.EPERM, 0])
def test_node_warns_if_it_cannot_tell_which_pages_are_cold(error: int, tmp_path: Path) -> None:
    programs = server_without("mincore", error, tmp_path)
    with PatientCluster(1, faults=False, bin_dir=programs) as cluster:
        cluster.wait_for(
            lambda: "SystemCallFilter=mincore" in cluster.log(1).read_text(), what="the warning"
        )


# On ZFS, the advice to read ahead does not fill the page cache.
@pytest.mark.parametrize("ignores_advice", [False, True])
def test_evicted_keys_are_served_as_cold_reads(
    ignores_advice: bool, reserved_port: int, tmp_path: Path
) -> None:
    options = SLOW_SCRUB | {"http-port": reserved_port}
    programs = server_without("fadvise64", 0, tmp_path) if ignores_advice else None
    with (
        TemporaryDirectory(dir="/var/tmp") as directory,  # /tmp may be in memory.
        PatientCluster(
            1, directory=directory, faults=False, options=options, bin_dir=programs
        ) as cluster,
    ):
        with cluster.node_client(1) as client:
            client.mset(VALUES)
        restart_with_cold_data(cluster, 1)

        before = counters(reserved_port)
        with cluster.node_client(1) as client:
            assert {key: client.get(key) for key in VALUES} == VALUES
        added = {name: value - before[name] for name, value in counters(reserved_port).items()}
        assert "cold_reads_block" not in cluster.log(1).read_text()

    assert len(VALUES) / 2 < added["cold_reads"] <= len(VALUES)
    assert added["cold_read_wait_seconds"] > 0
    assert added["blocking_reads"] < len(VALUES) / 4
