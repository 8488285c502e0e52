"""Follows docs/guides/three-hosts.md on four hosts, of which the first runs the application.

The systemd campaign runs the guide's section on systemd.
"""

import re
import tempfile
import time
from pathlib import Path

from tests.campaigns.deployment.artifacts import IMAGE, argument_parser, find_artifact
from tests.campaigns.deployment.redis_image.project import CLI, PASSWORD, WRITES
from tests.campaigns.deployment.runbooks import THREE_HOSTS
from tests.campaigns.deployment.three_hosts.network import address, name, new_network
from tests.campaigns.deployment.three_hosts.restores import (
    SCHEDULE_BACKUPS,
    back_up_and_restore,
    recover_from_one_survivor,
    restore_to_a_time,
)
from tests.campaigns.deployment.three_hosts.site import GROW, Site
from tests.harness.guide import Guide

LEAVE = "If the first host is not one of the three"
TLS = "Add TLS"
RESTART = THREE_HOSTS.restart("node")
ADMIN = "docker compose exec node kvcluster"


def start_one_node(site: Site) -> None:
    shell = site.application.shell
    shell("docker compose up --wait redis")
    shell.wait_for(f"{CLI} dbsize")
    shell(f"docker compose up --detach; ({WRITES}) | {CLI}")
    shell(f"{CLI} acl setuser reader on '>secret' '~*' +@read")
    site.application.wait_for_writes()


def grow(site: Site) -> None:
    application = site.application
    for node in site.members:
        site.save_files(node)
    for node in site.members[1:]:
        site.follow(site.node(node), GROW, 3)
    names = ",".join(map(name, site.members))
    settings = site.guide.block(GROW, 4)
    application.turn_node_into_proxy(re.sub(r"kv1\S+", names, settings))
    mistyped = f"HOME=$(dirname $PWD); export VOLUME=mistyped; {site.guide.block(GROW, 4, 1)}"
    assert not application.shell.succeeds(mistyped)
    application.wait_for_writes()
    start = time.monotonic()
    site.follow(application.shell, GROW, 4, variant=1)
    site.check_outage(start, time.monotonic())
    site.wait_until_healthy(3)
    assert application.redis_cli("--user reader --pass secret hget hash 7") == "7"
    assert application.check_writes() == 0

    # The old published port leads to the proxy. The nodes' ports are private and need the password.
    cli = f"docker run --rm {IMAGE} redis-cli -h {address(1)}"
    assert site.node(2)(f"{cli} -a {PASSWORD} --no-auth-warning hget hash 7") == "7"
    assert "NOAUTH" in site.node(2)(f"{cli} -p 9001 ping")
    assert site.node(1)("docker compose port node 6379") == f"{address(1)}:9001"


def restart_nodes(site: Site) -> None:
    for node in site.members:
        site.run(site.node(node), RESTART)
        site.application.wait_for_writes()
    assert site.application.check_writes() == 0


def let_host_die(site: Site, *, is_leader: bool) -> int:
    """The host of the application's node sends nothing more. Returns that node."""
    if site.application.node() == 1:  # The application must survive, so it leaves its own host.
        site.node(1)("docker compose stop")
        site.application.wait_for_writes()
        site.node(1)("docker compose start")
        site.wait_until_healthy(1)
    node = site.application.node()
    site.node(node)(f"{ADMIN} transfer {node if is_leader else 1}")
    site.application.wait_for_writes()
    site.network.unplug(node)
    death = time.monotonic()
    site.node(node)("docker kill kvcluster-node-1")
    site.check_outage(death, death)
    assert site.application.node() != node
    site.application.check_writes()
    return node


def follower_dies_and_returns(site: Site) -> None:
    node = let_host_die(site, is_leader=False)
    site.network.plug_in(node)
    site.node(node)("docker compose start")
    site.wait_until_healthy(node)


def leader_dies_and_is_replaced(site: Site) -> None:
    node = let_host_die(site, is_leader=True)
    site.network.point(node, 4)
    site.save_files(node)
    site.follow(site.node(node), GROW, 3)
    site.wait_until_healthy(node)
    log = "docker compose logs --no-log-prefix redis"
    site.application.shell.wait_for(
        f"{log} | grep 'Z node {name(node)}:[0-9]* is' | tail -1 | grep 'is ready'"
    )
    print(site.application.shell(f"{log} 2>/dev/null | tail -12"))
    site.application.check_writes()
    site.application.finish_jobs()


def remove_first_node(site: Site) -> None:
    site.follow(site.node(2), LEAVE, 1)
    site.node(1)("docker compose down")
    site.members.remove(1)
    for node in site.members:
        site.save_files(node)
        site.run(site.node(node), RESTART)
    site.wait_until_healthy(2)
    site.application.check_writes()
    site.application.finish_jobs()


def add_tls(site: Site) -> None:
    page, shell = site.guide, site.application.shell
    names = " ".join(map(name, site.members))
    shell(re.sub(r"kv1.*\.com", names, page.block(TLS, 1)))
    optional, required = page.block(TLS, 3), page.block(TLS, 5)
    for number, node in enumerate(site.members, 1):
        source = shell.directory / f"kvcluster-config/node-{number}"
        site.node(node)(f"cp -r {source} .\n{page.block(TLS, 2).replace('sudo ', '')}")
    mount = "--volume $PWD/kvcluster-config/client/ca.pem:/ca.pem"
    cli = f"docker compose run --rm --no-deps {mount} app redis-cli -e -h redis"
    for text in (optional, required):
        for node in site.members:
            (site.node(node).directory / "compose.override.yaml").write_text(text)
            site.run(site.node(node), RESTART)
        if text == optional:
            shell(f"cp -r kvcluster-config/proxy .\n{page.block(TLS, 4).replace('sudo ', '')}")
            settings = re.sub(r"kv1.*\.com", names.replace(" ", ","), page.block(TLS, 4, 1))
            site.application.change_proxy(settings)
            shell("docker compose up --wait redis")
        shell.wait_for(f"{cli} --tls --cacert /ca.pem hget hash 7 | grep -x 7")
        assert shell.succeeds(f"{cli} hget hash 7 | grep -x 7") == (text == optional)
    assert "cannot terminate TLS" not in shell("docker compose logs redis")
    site.run(site.node(2), SCHEDULE_BACKUPS)
    site.node(2).wait_for("ls backups/*.kvbackup")


# The members and the stages of each run.
RUNS = {
    (1, 2, 3): (
        start_one_node,
        grow,
        restart_nodes,
        follower_dies_and_returns,
        leader_dies_and_is_replaced,
        back_up_and_restore,
        restore_to_a_time,
        recover_from_one_survivor,
    ),
    (1, 2, 3, 4): (start_one_node, grow, remove_first_node, add_tls),
}


def main() -> None:
    options = argument_parser(__doc__).parse_args()
    image = find_artifact(options.artifacts, "kvcluster-*-image-*")
    guide = Guide("docs/guides/three-hosts.md")
    for members, stages in RUNS.items():
        with (
            tempfile.TemporaryDirectory() as scratch,
            new_network(options.directory.resolve(), Path(scratch), image) as network,
        ):
            site = Site(network, guide, members)
            for stage in stages:
                stage(site)
                print(f"ok: {stage.__name__}")
    unused = {block for block in guide.unused if block[0] != "With systemd"}
    assert not unused, f"These steps did not run: {unused}"


if __name__ == "__main__":
    main()
