"""Follows the guide. The code here does only what the guide says in prose, and checks the data."""

import sysconfig
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.redis_image.project import (
    CLI,
    IN_NETWORK,
    ONE_NODE,
    PASSWORD,
    SERVICES,
    THREE_NODES,
    Project,
)
from tests.campaigns.deployment.redis_image.starts import REDIS_IMAGE
from tests.campaigns.deployment.runbooks import IN_PLACE_OF_REDIS
from tests.harness.guide import Guide

SWAP = "Change the image"
GO_BACK = "Go back from three nodes"
RUN_THREE = "Run three nodes"
FIRST_NODE = "app-redis-1"
COPY_DUMP = f"{CLI} save && docker compose cp redis:/data/dump.rdb saved.rdb"
BACK_UP = IN_PLACE_OF_REDIS.back_up()
STOP_AND_RESTORE = f"{IN_PLACE_OF_REDIS.stop()} && {IN_PLACE_OF_REDIS.restore()}"
REMOVE_OTHERS = IN_PLACE_OF_REDIS.remove_other_data()
START_RESTORED = f"{IN_PLACE_OF_REDIS.start()} && {IN_PLACE_OF_REDIS.wait_for_copies()}"


def swap(app: Project, appendonly: str = "yes") -> None:
    app.follow(SWAP, 2)
    start_node(app, appendonly)


def start_node(app: Project, appendonly: str = "yes") -> None:
    app.use(ONE_NODE, appendonly=appendonly)
    print(app.follow(SWAP, 3))
    app.compare(servers=1)


def start_three(app: Project) -> None:
    app.use(THREE_NODES)
    print(app.follow(RUN_THREE, 2, 3))
    members = app.shell(f"{CLI} kv.member list")
    assert members.count("voter") == 3 and "redis-1:6379" in members, members


def restore(app: Project, file: str = "saved.kvbackup", servers: int = 1) -> None:
    app.shell(STOP_AND_RESTORE.replace("saved.kvbackup", file))
    if servers > 1:
        app.shell(REMOVE_OTHERS)
    app.shell(START_RESTORED)
    app.compare(servers)


def revert(app: Project, appendonly: str = "yes") -> None:
    """Starts Redis on the first volume. Compose stops the node if it is still running."""
    app.use(ONE_NODE, REDIS_IMAGE, appendonly)
    app.follow(GO_BACK, 3)
    app.shell.wait_for(f"{CLI} dbsize")
    assert "kvcluster" not in app.shell(f"{CLI} info server")
    app.compare(servers=1)


def finish_going_back(app: Project) -> None:
    revert(app, appendonly="no")
    app.follow(GO_BACK, 4)
    app.shell.wait_for(f"{CLI} info | grep aof_rewrite_in_progress:0")
    revert(app)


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


def reverted(app: Project, appendonly: str = "yes") -> None:
    app.start_redis(appendonly)
    for _ in range(2):
        swap(app, appendonly)
        app.write()
        revert(app, appendonly)
        app.write()
        app.shell("docker compose exec redis rm -r kvcluster")


def reverted_without_appendonly(app: Project) -> None:
    reverted(app, appendonly="no")


def exported(app: Project) -> None:
    app.start_redis()
    assert "No command is missing" in app.follow("Check your Redis", 0)
    swap(app)
    app.write()
    app.shell(f"{CLI} hexpire hash 86400 fields 1 1")  # Redis 7.0 cannot read the node's dump.
    app.shell(app.guide.block(GO_BACK, 1, 1).replace("--force", "--force --drop-field-ttls"))
    finish_going_back(app)


def discarded_writes(app: Project) -> None:
    app.start_redis()
    app.shell("docker compose stop")  # Without SAVE, only the append-only file is complete.
    start_node(app)
    app.write_to_discard()
    app.follow("Discard the writes since the change", 0)
    revert(app)


def one_node_restored(app: Project) -> None:
    app.start_redis(appendonly="no")
    swap(app, appendonly="no")
    assert app.shell("docker compose exec redis ls imported") == "dump.rdb"
    for file, save in (("saved.rdb", COPY_DUMP), ("saved.kvbackup", BACK_UP)):
        app.write()
        app.shell(save)
        app.write_to_discard()
        restore(app, file)
        app.shell("docker compose exec redis ls replaced/kvcluster/identity replaced/dump.rdb")
        app.shell("docker compose rm --stop --force; docker volume rm app_redis")
        restore(app, file)
    revert(app, appendonly="no")


def three_nodes_from_one(app: Project) -> None:
    app.start_redis()
    swap(app)
    app.write()
    with running_jobs(app) as wait_for_jobs:
        start_three(app)
        wait_for_jobs()
        app.shell(f"docker kill {FIRST_NODE}")
    app.write("redis-2")
    app.compare(servers=2)
    app.follow(RUN_THREE, 3)

    # Without its volume, the first node rejoins instead of serving an empty cluster.
    app.shell(f"docker rm --force {FIRST_NODE}; docker volume rm app_redis")
    app.shell("docker compose up --detach")
    app.shell.wait_for(f"{CLI} dbsize 2>&1 | grep 'LOADING.*waiting to join'")
    app.follow(RUN_THREE, 3)
    app.compare(servers=3)

    app.shell("docker compose exec redis kvcluster transfer 2")  # A follower writes the dump.
    app.write("redis-2")
    app.follow(GO_BACK, 1, 2)
    finish_going_back(app)


def three_nodes_from_redis(app: Project) -> None:
    app.start_redis()
    app.follow(SWAP, 2)
    start_three(app)
    app.compare(servers=3)
    assert _last_backup_time(app) == 0
    app.shell(BACK_UP)
    assert _last_backup_time(app) > 0
    app.write_to_discard()
    restore(app, servers=3)

    app.write()
    app.shell(COPY_DUMP)
    app.write_to_discard()
    restore(app, "saved.rdb", servers=3)


def scheduled_backups(app: Project) -> None:
    """Starts three nodes from nothing, and restores them after the loss of all volumes."""
    shell = app.shell
    start_three(app)
    shell(f"{CLI} set key value")
    shell(
        "install -d -o 1234 backups; printf 'COMPOSE_PROFILES=backup\\nBACKUP_EVERY=2s\\n' >>.env"
    )
    app.follow(RUN_THREE, 3)
    shell.wait_for("test $(ls backups/*.kvbackup | wc -l) -ge 2")
    assert _last_backup_time(app) > 0
    shell("docker compose down --volumes")
    assert shell("stat -c %u backups/*.kvbackup | uniq") == "1234"
    shell("cp $(ls backups/*.kvbackup | tail -1) saved.kvbackup")
    shell(STOP_AND_RESTORE)
    shell(START_RESTORED)
    for service in SERVICES:
        assert shell(f"docker compose exec {service} redis-cli get key") == "value"


def rotated_password(app: Project) -> None:
    """Rotates twice, because only the second rotation retires a password of ACL SETUSER."""
    shell, runbook = app.shell, Guide("docs/runbooks/rotating-secrets.md")
    add, store, recreate = (runbook.block("With Compose", step) for step in (1, 2, 3))
    passwords = [PASSWORD]

    def expect_accepted(expected: list[str]) -> None:
        for service in SERVICES:
            log_in = f"docker exec app-{service}-1 env -u REDISCLI_AUTH redis-cli auth"
            assert [each for each in passwords if shell(f"{log_in} {each}") == "OK"] == expected

    start_three(app)
    for _ in range(2):
        assert shell(f"{add}\n{store}") == "OK"
        passwords.append(shell("cut -d= -f2 .env"))
        expect_accepted(passwords[-2:])
        shell(recreate)
        expect_accepted(passwords[-1:])
        assert "extra_passwords" not in shell("docker compose exec redis kvcluster status --json")


def _last_backup_time(app: Project) -> int:
    return int(app.shell(f"{CLI} config get last-backup-time").split()[1])


PROCEDURES = (
    reverted,
    reverted_without_appendonly,
    exported,
    discarded_writes,
    one_node_restored,
    three_nodes_from_one,
    three_nodes_from_redis,
    scheduled_backups,
    rotated_password,
)
