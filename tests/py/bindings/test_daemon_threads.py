"""A program exits normally while a daemon thread is in the native module."""

import subprocess
import sys
from pathlib import Path

import pytest

# The object's destructor runs during the shutdown, and gives the thread time to ask for the GIL.
PROGRAM = """
import sys, threading
from kvcluster import Node, _core

class SlowExit:
    def __del__(self):
        sum(range(10_000_000))

def convert(read):
    _core.migrate.convert_rdb(
        read, 1 << 40, None, max_request_bytes=1 << 20, overwrite=False, now_ms=0, databases={{}}
    )

def read_forever():
    while True:
        pass

def work():
    {setup}
    started.set()
    while True:
        {call}

sys.modules["slow_exit"] = SlowExit()
started = threading.Event()
threading.Thread(target=work, daemon=True).start()
assert started.wait(60)
"""
SIMULATE = "time_us=100_000, dropped=set(), fill_disks=False, timeline=False, history=False"


@pytest.mark.parametrize(
    ("setup", "call"),
    [
        ("", "_core.check.check_by_index([])"),
        ("", f"_core.sim.simulate(1, {SIMULATE})"),
        ("", "convert(read_forever)"),
        ("node = Node(1, data_dir=sys.argv[1], port=0).start()._native", "node.wait_for(10)"),
    ],
    ids=["checker", "simulator", "callback", "node"],
)
def test_exit_is_normal(setup: str, call: str, tmp_path: Path) -> None:
    command = [sys.executable, "-c", PROGRAM.format(setup=setup, call=call), str(tmp_path)]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (0, "")
