"""Restores the cluster from a backup, from an archive and from one surviving node."""

import time
from datetime import UTC, datetime

import yaml

from tests.campaigns.deployment.runbooks import BACKUP, THREE_HOSTS
from tests.campaigns.deployment.three_hosts.site import Site
from tests.harness.guide import Guide

SCHEDULE_BACKUPS = Guide(BACKUP).block("Schedule backups", 0)
POINT_IN_TIME = "Point-in-time restore"
SOURCE = 3  # The node that is restored. The runbook's survivor has this ID.


def _start_new_cluster(site: Site, restore: str) -> None:
    for node in site.members:
        site.run(site.node(node), THREE_HOSTS.stop())
    for node in site.members:
        site.run(site.node(node), restore if node == SOURCE else THREE_HOSTS.remove_other_data())
    for node in site.members:
        site.run(site.node(node), THREE_HOSTS.start())
    site.wait_until_healthy(1)


def back_up_and_restore(site: Site) -> None:
    start = time.monotonic()
    site.run(site.node(SOURCE), SCHEDULE_BACKUPS)
    site.node(SOURCE).wait_for("cp backups/*.kvbackup saved.kvbackup")
    site.application.redis_cli("set discarded yes")
    _start_new_cluster(site, THREE_HOSTS.restore())
    assert site.application.redis_cli("exists discarded") == "0"
    site.application.check_writes(before=start)
    site.application.forget_writes()


def restore_to_a_time(site: Site) -> None:
    page, shell = Guide(BACKUP), site.node(SOURCE)
    file = shell.directory / "compose.yaml"
    project = yaml.safe_load(file.read_text())
    archive = project["services"]["backup"] | yaml.safe_load(page.block(POINT_IN_TIME, 1, 1))
    del archive["profiles"]
    project["services"]["archive"] = archive
    file.write_text(yaml.safe_dump(project))
    site.run(shell, page.block(POINT_IN_TIME, 1, 2).replace("sudo ", ""))
    shell.wait_for("kvcluster backup list archive | grep entries")

    site.application.redis_cli("set kept yes")
    kept_at = time.monotonic()
    # A second of writes on each side of the restore point allows for the archive's precision.
    site.application.wait_for_writes(since=kept_at + 1)
    point = datetime.now(UTC).isoformat()
    site.application.wait_for_writes(since=time.monotonic() + 1)
    site.application.redis_cli("del kept")
    shell("docker compose stop archive")
    _start_new_cluster(site, page.block(POINT_IN_TIME, 3, 1).replace("2026-12-01T14:03:00Z", point))
    assert site.application.redis_cli("get kept") == "yes"
    site.application.check_writes(before=kept_at)
    site.application.forget_writes()
    site.save_files(SOURCE)
    shell("docker compose up --detach --remove-orphans")


def recover_from_one_survivor(site: Site) -> None:
    shell = site.node(SOURCE)
    start = time.monotonic()
    site.wait_until_healthy(SOURCE)
    for node in set(site.members) - {SOURCE}:
        site.node(node)("docker compose kill")
    site.run(shell, Guide("docs/runbooks/lost-quorum.md").block("A lost quorum", 2))
    site.run(shell, f"kvcluster recover node-{SOURCE} --yes")
    _start_new_cluster(site, THREE_HOSTS.install_recovered())
    site.application.check_writes(before=start)
