"""Follows the guide. The code here does only what the guide says in prose, and checks the data."""

import sysconfig
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.redis_image.project import (
    CLI,
    EXAMPLE,
    IN_NETWORK,
    ONE_NODE,
    PASSWORD,
    THREE_NODES,
    Project,
)
from tests.campaigns.deployment.redis_image.starts import REDIS_IMAGE

SWAP = "Swap the image"
BACK_UP = "Back up and restore"
RESTORE = "Restore one node"
GROW = "Grow to three nodes"
GO_BACK = "Go back"
FIRST_NODE = "app-redis-1"


def swap(app: Project, appendonly: str = "yes") -> None:
    app.follow(SWAP, 2)
    start_node(app, appendonly)


def start_node(app: Project, appendonly: str = "yes") -> None:
    assert app.guide.block(SWAP, 3) in (EXAMPLE / ONE_NODE).read_text()
    app.use(ONE_NODE, appendonly=appendonly)
    app.follow(SWAP, 4)
    print(app.follow(SWAP, 5))
    app.shell.wait_for_health(FIRST_NODE)
    app.compare(servers=1)


def restore(app: Project, variant: int = 0) -> None:
    app.follow(RESTORE, 1)
    app.follow(RESTORE, 2, variant=variant)
    app.follow(RESTORE, 3, 4)
    assert app.shell("docker compose exec redis sh -c 'echo kvcluster*'") == "kvcluster"
    app.compare(servers=1)


def grow(app: Project) -> None:
    if not (app.shell.directory / "secrets").exists():
        app.follow(GROW, 1)
    app.use(THREE_NODES)
    app.follow(GROW, 3)
    started_at = f"docker inspect --format '{{{{.State.StartedAt}}}}' {FIRST_NODE}"
    restart = app.shell(started_at)
    print(app.follow(GROW, 4, 5))
    members = app.shell(f"{CLI} kv.member list")
    assert members.count("voter") == 3 and "redis-1:6379" in members, members
    assert app.shell(started_at) == restart


def restart_redis(app: Project, appendonly: str = "no") -> None:
    app.use(ONE_NODE, REDIS_IMAGE, appendonly)
    app.follow(GO_BACK, 3)
    app.shell.wait_for(f"{CLI} dbsize")
    assert "kvcluster" not in app.shell(f"{CLI} info server")
    app.compare(servers=1)


@contextmanager
def running_jobs(app: Project) -> Iterator[Callable[[], None]]:
    """Runs BullMQ, and checks that it loses no job. Yields a function that waits for more jobs."""
    shell = app.shell

    def wait_for_jobs() -> None:
        progress = "$(docker logs jobs | grep -c progress || true)"
        shell.wait_for(f"test {progress} -gt {int(shell(f'echo {progress}')) + 2}")

    packages = sysconfig.get_path("purelib")
    mounts = f"--volume {packages}:/packages:ro --volume {Path(__file__).parent}:/test:ro"
    program = f"python /test/jobs.py redis://:{PASSWORD}@redis/5"
    shell(f"{IN_NETWORK} --detach --name jobs {mounts} -e PYTHONPATH=/packages {IMAGE} {program}")
    wait_for_jobs()
    yield wait_for_jobs
    wait_for_jobs()
    shell("docker kill --signal TERM jobs")
    assert shell("docker wait jobs") == "0"
    print(shell("docker logs jobs 2>&1 | grep -v progress | tail"))
    shell("docker compose exec redis-2 redis-cli -e -n 5 flushdb")


def three_nodes(app: Project) -> None:
    app.start_redis()
    swap(app)
    app.write()
    app.follow(BACK_UP, 0)
    with running_jobs(app) as wait_for_jobs:
        grow(app)
        wait_for_jobs()
        app.shell(f"docker kill {FIRST_NODE}")
    app.write("redis-2")
    app.compare(servers=2)

    # Without its volume, the first node rejoins instead of serving an empty cluster.
    app.shell(f"docker rm {FIRST_NODE}; docker volume rm app_redis; docker compose up --detach")
    app.shell.wait_for(f"{CLI} dbsize")
    app.compare(servers=3)

    app.follow(BACK_UP, 0)
    app.write_to_discard()
    app.follow("Restore three nodes", 1, 2)
    app.use(ONE_NODE)
    restore(app)
    grow(app)
    app.compare(servers=3)
    app.write()

    app.shell("docker compose exec redis kvcluster transfer 2")  # A follower writes the dump.
    app.write("redis-2")
    app.follow(GO_BACK, 1, 2)
    restart_redis(app)
    app.follow(GO_BACK, 4)
    app.shell.wait_for(f"{CLI} info | grep aof_rewrite_in_progress:0")
    restart_redis(app, appendonly="yes")
    app.follow(GO_BACK, 5)
    app.compare(servers=1)


def one_node(app: Project) -> None:
    app.start_redis(appendonly="no")
    swap(app, appendonly="no")
    assert app.shell("docker compose exec redis ls imported") == "dump.rdb"
    for variant in (1, 0):  # A dump, and then a backup.
        app.write()
        app.follow(BACK_UP, 0, variant=variant)
        app.write_to_discard()
        app.shell(f"{CLI} save")
        restore(app, variant)
        app.shell("docker compose rm --stop --force; docker volume rm app_redis")
        restore(app, variant)
    app.write()
    app.follow(GO_BACK, 1, variant=1)
    restart_redis(app)


def discarded_writes(app: Project) -> None:
    app.start_redis()
    app.shell("docker compose stop")  # Without SAVE, only the append-only file is complete.
    start_node(app)
    app.write_to_discard()
    app.shell(f"{CLI} save")
    app.follow("Discard the writes since the swap", 0)
    restart_redis(app, appendonly="yes")


PROCEDURES = (three_nodes, one_node, discarded_writes)
