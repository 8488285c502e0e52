"""Departs from the guide in likely ways. No node may then serve empty or stale data."""

import re

from tests.campaigns.deployment.redis_image.procedures import (
    BACK_UP,
    COPY_DUMP,
    FIRST_NODE,
    GO_BACK,
    REMOVE_OTHERS,
    START_RESTORED,
    STOP_AND_RESTORE,
    SWAP,
    revert,
    start_node,
    start_three,
    swap,
)
from tests.campaigns.deployment.redis_image.project import CLI, ONE_NODE, Project
from tests.campaigns.deployment.redis_image.starts import REDIS_IMAGE


def _expect_refusal(app: Project, reason: str) -> str:
    """Starts the first service, which must log `reason` and serve nothing. Returns its log."""
    app.shell("docker compose up --detach redis")
    app.shell.wait_for(f"docker logs {FIRST_NODE} 2>&1 | grep -F '{reason}'")
    assert not app.shell.succeeds(f"{CLI} llen writes")
    return app.shell(f"docker logs {FIRST_NODE} 2>&1")


def _expect_exit(app: Project, reason: str) -> str:
    log = _expect_refusal(app, reason)
    app.shell.wait_for(f"docker inspect --format '{{{{.RestartCount}}}}' {FIRST_NODE} | grep -vx 0")
    app.shell("docker compose stop redis")
    return log


def _expect_redis_to_exit(app: Project) -> None:
    app.use(ONE_NODE, REDIS_IMAGE)
    _expect_exit(app, "written-when-kvcluster-stops.rdb")


def _follow_advice(app: Project) -> None:
    """The node must exit and name one command, after which it has the data of Redis's files."""
    app.use(ONE_NODE)
    log = _expect_exit(app, "its own data")
    [command] = set(re.findall("`(docker compose run --rm redis kvcluster restore .*?)`", log))
    app.shell(command)
    start_node(app)


def reverted_after_kill(app: Project) -> None:
    app.start_redis()
    swap(app)
    app.write()
    app.shell(f"docker kill {FIRST_NODE}")
    _expect_redis_to_exit(app)
    start_node(app)
    revert(app)


def reverted_after_kill_without_appendonly(app: Project) -> None:
    """Redis has the last dump, which the node wrote after its first load."""
    app.start_redis(appendonly="no")
    swap(app, appendonly="no")
    app.write_to_discard()
    app.shell(f"docker kill {FIRST_NODE}")
    revert(app, appendonly="no")


def going_back_with_two_nodes_running(app: Project) -> None:
    """The two nodes cannot know, so the command that starts Redis must remove them."""
    app.start_redis()
    swap(app)
    start_three(app)
    app.write()
    app.follow(GO_BACK, 1)
    _expect_redis_to_exit(app)
    assert len(app.servers()) == 2
    revert(app, appendonly="no")


def swap_repeated(app: Project) -> None:
    app.start_redis()
    swap(app)
    app.write()
    swap(app)  # The steps do no harm to a running node.
    revert(app)
    app.write()  # The node's files, which are still there, lack this write.
    app.follow(SWAP, 2)
    _follow_advice(app)
    app.write()
    revert(app)


def dump_copied_back(app: Project) -> None:
    app.start_redis()
    swap(app)
    copy, stop = f"docker cp saved.rdb {FIRST_NODE}:/data/dump.rdb", "docker compose stop"
    for steps in (f"{stop}; {copy}", f"{copy}; {stop}"):
        app.write()
        app.shell(COPY_DUMP)
        app.write_to_discard()
        app.shell(f"{CLI} save; {steps}; docker compose rm --force")
        _follow_advice(app)


def restore_onto_used_volume(app: Project) -> None:
    shell = app.shell
    app.start_redis()
    swap(app)
    shell(BACK_UP)
    app.write()

    # A restore fails and keeps the data while the node runs, without --replace, and from an
    # incomplete backup.
    failing = "! docker compose run --rm -T redis kvcluster restore - <saved.kvbackup 2>&1"
    assert "in use" in shell(f"{failing} --replace")
    shell("docker compose stop")
    assert "not empty" in shell(f"{failing} --data-dir kvcluster")
    shell("truncate --size=-100 saved.kvbackup")
    assert not shell.succeeds(STOP_AND_RESTORE)
    shell(START_RESTORED)
    app.compare(servers=1)

    # The restored node must neither join the old ones nor serve next to them.
    shell(BACK_UP)
    start_three(app)
    app.write_to_discard()
    shell(STOP_AND_RESTORE)
    shell("docker compose up --detach")
    _expect_refusal(app, "data of another cluster")
    assert not shell.succeeds(f"docker exec {FIRST_NODE} healthcheck.sh")
    shell(REMOVE_OTHERS)
    shell(START_RESTORED)
    app.compare(servers=3)


MISTAKES = (
    reverted_after_kill,
    reverted_after_kill_without_appendonly,
    going_back_with_two_nodes_running,
    swap_repeated,
    dump_copied_back,
    restore_onto_used_volume,
)
