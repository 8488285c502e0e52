"""Starts with the image and the Compose files of the last release, and changes only the tag."""

from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.old_artifacts import NEW_LEVEL, OLD_IMAGE
from tests.campaigns.deployment.redis_image.procedures import (
    BACK_UP,
    RUN_THREE,
    SWAP,
    restore,
    revert,
    running_jobs,
)
from tests.campaigns.deployment.redis_image.project import (
    CLI,
    EXAMPLE,
    ONE_NODE,
    SERVICES,
    THREE_NODES,
    Project,
)
from tests.campaigns.deployment.runbooks import IN_PLACE_OF_REDIS
from tests.campaigns.upgrade.old_release import LAST_RELEASE
from tests.harness import ROOT


def start_old(app: Project, file: str) -> None:
    app.shell(f"cp '{LAST_RELEASE.source() / EXAMPLE.relative_to(ROOT) / file}' compose.yaml")
    app.shell("docker compose up --detach")
    app.shell.wait_for(f"{CLI} dbsize")
    assert app.shell(f"{CLI} kv.upgrade status").split()[:2] == ["level", str(LAST_RELEASE.level)]
    app.write()


def swap_to_old(app: Project) -> None:
    app.start_redis()
    app.follow(SWAP, 2)
    start_old(app, ONE_NODE)


def upgrade(app: Project, *services: str) -> None:
    app.shell(BACK_UP)
    app.shell(f"sed -i 's|{OLD_IMAGE}|{IMAGE}|' compose.yaml")
    for service in services:
        print(app.shell(IN_PLACE_OF_REDIS.restart(service)))
    for _ in range(2):  # The last step can be repeated.
        print(app.shell(IN_PLACE_OF_REDIS.finish_upgrade("redis")))
    assert app.shell("docker compose exec redis kvcluster upgrade status") == NEW_LEVEL


def upgrade_one_node(app: Project) -> None:
    swap_to_old(app)
    app.shell(f"{CLI} save")
    app.compare(servers=1)
    upgrade(app, "redis")
    app.compare(servers=1)
    revert(app)
    app.use(ONE_NODE)
    app.write_to_discard()
    restore(app)  # The old release wrote this backup.


def upgrade_three_nodes(app: Project) -> None:
    swap_to_old(app)
    app.follow(RUN_THREE, 2)
    start_old(app, THREE_NODES)
    app.shell.wait_for(f"{CLI} kv.member list | grep -cw voter | grep -x 3")
    app.compare(servers=3)
    with running_jobs(app):
        upgrade(app, *SERVICES)
    app.write()
    app.compare(servers=3)

    app.use(THREE_NODES)  # The members accept the settings of this release's file.
    app.follow(RUN_THREE, 3)
    app.compare(servers=3)


UPGRADES = (upgrade_one_node, upgrade_three_nodes)
