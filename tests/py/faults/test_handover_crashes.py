"""A swap and a second swap are killed before each change to Redis's directory."""

import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.py.support.machine import Machine, on_node, on_redis

# Leaves the directories killed-N and resumed-N for each step N, and prints the number of steps.
DRIVER = """
import itertools, os, signal, subprocess, sys
from pathlib import Path
from kvcluster.admin.migration.first_start import load_redis_files
from kvcluster.admin.migration.handover import unused_path
from kvcluster.admin.migration.redis_files import RedisFiles
from kvcluster.admin.migration.replacement import replacing, restore_any
from kvcluster.admin.migration.start_plan import LoadFailed, StartOptions

options = StartOptions(appendonly=sys.argv[1] == "yes")
CHANGES = {"os.rename", "os.link", "os.remove", "os.rmdir", "os.mkdir"}

def swap(directory):
    names = ("", "kvcluster", "dump.rdb", "appendonly.aof", "appendonlydir")
    files = RedisFiles(*(directory / name for name in names))
    try:
        load_redis_files(files, options, lambda *_: None)
    except LoadFailed as error:
        source = str(error).partition("`kvcluster restore ")[2].split()[0]
        with replacing(files.data_dir, unused_path(directory, "replaced")) as new:
            restore_any(source, new, node=1, min_revision=0, resume_ttls=False, identities=[],
                        progress=lambda *_: None, users_from=files.data_dir)
        load_redis_files(files, options, lambda *_: None)

def run(origin, name, step):
    subprocess.run(["cp", "-a", origin, name], check=True)
    if child := os.fork():
        return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    directory, steps = Path(name).absolute(), itertools.count(1)
    def hook(event, args):
        if event in CHANGES or (event == "open" and args[2] & (os.O_WRONLY | os.O_CREAT)):
            paths = [str(path) for path in args[:2] if str(path).startswith(str(directory))]
            if any(".loading/" not in path for path in paths) and next(steps) == step:
                os.kill(os.getpid(), signal.SIGKILL)
    sys.addaudithook(hook)
    swap(directory)
    os._exit(0)

for step in itertools.count(1):
    if (code := run("volume", f"killed-{step}", step)) == 0:
        break
    assert code == -signal.SIGKILL, step
    assert run(f"killed-{step}", f"resumed-{step}", 0) == 0, step
print(step - 1)
"""


@pytest.mark.timeout(3600)
@pytest.mark.parametrize(
    ("appendonly", "earlier_swap"),
    [
        pytest.param("no", "none", marks=pytest.mark.full),
        pytest.param("no", "kept", marks=pytest.mark.full),
        pytest.param("yes", "none", marks=pytest.mark.full),
        pytest.param("yes", "deleted", marks=pytest.mark.full),
        ("yes", "kept"),
    ],
)
def test_redis_has_every_write_or_refuses_after_a_kill_at_any_step(
    tmp_path: Path, appendonly: str, earlier_swap: str
) -> None:
    (tmp_path / "volume").mkdir()
    with ExitStack() as cleanup:
        machine, options = Machine(tmp_path, cleanup), f"--appendonly {appendonly} --dir"
        first = on_redis if earlier_swap == "none" else on_node
        assert first(machine, f"{options} volume", "incr n") == "1"
        assert on_redis(machine, f"{options} volume", "incr n") == "2"
        if earlier_swap == "deleted":
            (tmp_path / "volume/kvcluster").rename(tmp_path / "deleted")
        command = [sys.executable, "-c", DRIVER, appendonly]
        steps = int(subprocess.check_output(command, cwd=tmp_path))
        assert steps > 10
        allowed = {"2", None} if appendonly == "yes" else {"2"}
        for step in range(1, steps + 1):
            assert on_redis(machine, f"{options} killed-{step} --save ''", "get n") in allowed, step
            assert not list(tmp_path.glob(f"resumed-{step}/kvcluster.*")), step
            assert on_redis(machine, f"{options} resumed-{step} --save ''", "get n") == "2", step
