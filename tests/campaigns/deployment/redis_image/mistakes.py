"""Departs from the guide in likely ways. No node may then serve empty or stale data."""

from tests.campaigns.deployment.redis_image.procedures import (
    BACK_UP,
    FIRST_NODE,
    GO_BACK,
    GROW,
    RESTORE,
    SWAP,
    grow,
    restart_redis,
    restore,
    start_node,
    swap,
)
from tests.campaigns.deployment.redis_image.project import CLI, ONE_NODE, THREE_NODES, Project


def _expect_refusal(app: Project, advice: str) -> None:
    """Starts the project. The first node must log `advice`, and no node may serve."""
    app.shell("docker compose up --detach")
    app.shell.wait_for(f"docker compose logs redis | grep -F '{advice}'")
    state = "docker inspect --format '{{.State.Health.Status}}'"
    for node in app.shell("docker compose ps --all --quiet").split():
        app.shell.wait_for(f"{state} {node} | grep -x unhealthy")
        assert not app.shell.succeeds(f"docker exec {node} redis-cli -e llen writes")


def three_nodes_first(app: Project) -> None:
    app.start_redis()
    app.follow(SWAP, 2)
    app.follow(GROW, 1)
    app.use(THREE_NODES)
    _expect_refusal(app, "without KVSTORE_JOIN")
    start_node(app)
    grow(app)
    app.compare(servers=3)


def three_nodes_first_on_new_volumes(app: Project) -> None:
    app.follow(GROW, 1)
    app.use(THREE_NODES)
    _expect_refusal(app, "without KVSTORE_JOIN")
    app.use(ONE_NODE)
    app.follow(SWAP, 4, 5)
    app.shell(f"{CLI} set key value")
    grow(app)
    assert app.shell("docker compose exec redis-3 redis-cli get key") == "value"


def going_back_with_two_nodes_running(app: Project) -> None:
    """The two nodes cannot know, so the command that starts Redis must remove them."""
    app.start_redis()
    swap(app)
    grow(app)
    app.write()
    app.follow(GO_BACK, 1)
    assert len(app.servers()) == 2
    restart_redis(app)


def swap_repeated(app: Project) -> None:
    app.start_redis()
    swap(app)
    app.write()
    swap(app)  # The steps do no harm to a running node.
    app.follow(GO_BACK, 1)
    restart_redis(app)
    app.write()  # The node's files, which are still there, lack this write.
    app.follow(SWAP, 2)
    app.use(ONE_NODE)
    _expect_refusal(app, "its own data")
    restart_redis(app)
    app.follow(GO_BACK, 5)
    swap(app)


def restore_onto_used_volume(app: Project) -> None:
    shell = app.shell
    app.start_redis()
    swap(app)
    app.follow(BACK_UP, 0)
    app.follow(BACK_UP, 0, variant=1)
    app.write()

    # A restore in place and a restore of an incomplete backup fail, and keep the data.
    app.follow(RESTORE, 1)
    in_place = "kvcluster restore - --data-dir kvcluster <saved.kvbackup"
    assert "not empty" in shell(f"! docker compose run --rm -T redis {in_place} 2>&1")
    shell("truncate --size=-100 saved.kvbackup")
    assert not shell.succeeds(app.guide.block(RESTORE, 2))
    app.follow(RESTORE, 3)
    app.compare(servers=1)

    # Redis's way to restore must not appear to work.
    app.follow(BACK_UP, 0)
    shell(f"{CLI} save; docker compose stop; docker cp saved.rdb {FIRST_NODE}:/data/dump.rdb")
    _expect_refusal(app, "its own data")
    restore(app)

    # With the file for three nodes, the restored node must not serve next to the old ones.
    grow(app)
    app.write_to_discard()
    app.follow(RESTORE, 1, 2)
    assert not shell.succeeds(app.guide.block(RESTORE, 3))
    app.use(ONE_NODE)
    app.follow(RESTORE, 3)
    app.compare(servers=1)


MISTAKES = (
    three_nodes_first,
    three_nodes_first_on_new_volumes,
    going_back_with_two_nodes_running,
    swap_repeated,
    restore_onto_used_volume,
)
