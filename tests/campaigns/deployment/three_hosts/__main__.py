"""Follows docs/guides/three-hosts.md on four hosts, and lets the host of a node die.

The systemd campaign runs the guide's section on systemd.
"""

import re
import tempfile
import time
from pathlib import Path

from tests.campaigns.deployment.artifacts import argument_parser, find_artifact
from tests.campaigns.deployment.guide import Guide
from tests.campaigns.deployment.redis_image.project import CLI, PASSWORD, WRITES
from tests.campaigns.deployment.terminal import Terminal
from tests.campaigns.deployment.three_hosts.application import Application
from tests.campaigns.deployment.three_hosts.network import NODES, Network, address, new_network
from tests.campaigns.deployment.three_hosts.writer import CLIENTS

PREPARE, MOVE, PROXY = "Prepare the hosts", "Move the data", "Start the proxy"
RESTART = "Restart a node or the proxy"
OUTAGE_SECONDS_MAX = 10
ADMIN = "docker compose exec node kvcluster"


class Site:
    def __init__(self, network: Network, guide: Guide) -> None:
        self.network = network
        self.guide = guide
        self.shell = network.application
        self.application = Application(self.shell)

    def follow(self, host: Terminal, section: str, step: int, variant: int = 0) -> str:
        """Runs a step as root. The home directories are siblings, so cp can replace scp."""
        commands = self.guide.block(section, step, variant).replace("sudo ", "")
        output = host(re.sub(r"(?m)^scp (.*) (\S+):$", r"cp \1 ../\2", commands))
        print(output)
        return output

    def follow_and_compare(self, host: Terminal, section: str, step: int) -> None:
        """Also checks that the output has the lines that the guide shows, apart from numbers."""
        lines = re.sub(r"\d+", "0", self.follow(host, section, step)).splitlines()
        shown = re.sub(r"\d+", "0", self.guide.block(section, step, 1)).splitlines()
        assert set(shown) <= {*lines, "..."}, shown

    def save_compose_file(self, host: Terminal, section: str, step: int) -> None:
        (host.directory / "compose.yaml").write_text(self.guide.block(section, step))


def start_one_node(site: Site) -> None:
    site.shell("docker compose up --wait redis && docker compose up --detach")
    site.shell.wait_for(f"{CLI} dbsize")
    site.shell(f"({WRITES}) | {CLI}")
    site.shell(f"{CLI} acl setuser reader on '>secret' '~*' +@read")
    site.application.wait_for_writes()


def prepare_hosts(site: Site) -> None:
    site.follow_and_compare(site.shell, PREPARE, 1)
    site.follow(site.shell, PREPARE, 2)
    for host in site.network.nodes.values():
        site.follow(host, PREPARE, 3)
        site.save_compose_file(host, PREPARE, 4)


def move_data(site: Site) -> None:
    hosts = site.network.nodes
    site.follow(site.shell, MOVE, 1)
    site.application.writes()  # The next container has a new log.

    # The guide says how to recover from starting the nodes too early.
    for host in hosts.values():
        site.follow(host, MOVE, 3)
    site.follow(hosts[1], MOVE, 4)
    for host in hosts.values():
        host("docker compose down --volumes")

    site.follow_and_compare(hosts[1], MOVE, 2)
    for host in hosts.values():
        site.follow(host, MOVE, 3)
    site.follow_and_compare(hosts[3], MOVE, 4)
    old = site.shell("docker compose exec redis hostname --ip-address")
    for node in NODES:
        urls = f"redis://:{PASSWORD}@{old} rediss://{address(node)}:9001"
        print(site.shell(f". kvcluster-config/client/env.sh; kvcluster diff {urls}"))


def start_proxy(site: Site) -> None:
    site.follow(site.shell, PROXY, 1)
    site.save_compose_file(site.shell, PROXY, 2)
    site.follow_and_compare(site.shell, PROXY, 3)
    site.follow(site.shell, PROXY, 4)
    site.application.wait_for_writes()
    assert site.application.redis_cli("--user reader --pass secret hget hash 7") == "7"
    assert site.application.check_writes() == 0


def restart_nodes(site: Site) -> None:
    for host in site.network.nodes.values():
        site.follow(host, RESTART, 0)
        site.application.wait_for_writes()
    assert site.application.check_writes() == 0


def replace_proxy(site: Site) -> None:
    site.follow(site.shell, RESTART, 0, variant=1)
    site.application.wait_for_writes()
    assert site.application.check_writes() <= len(CLIENTS)


def let_host_die(site: Site, *, is_leader: bool) -> None:
    """The host of the application's node sends nothing more, and later returns."""
    node = site.application.node()
    host = site.network.nodes[node]
    host(f"{ADMIN} transfer {node if is_leader else node % len(NODES) + 1}")
    site.application.wait_for_writes()
    site.network.unplug(node)
    death = time.monotonic()
    host("docker kill kvcluster-node-1")
    for client, reply in site.application.wait_for_writes(since=death).items():
        print(f"The client {client} works again after {reply - death:.1f} s")
        assert reply - death < OUTAGE_SECONDS_MAX
    assert site.application.node() != node
    site.application.check_writes()

    site.network.plug_in(node)
    site.follow(host, MOVE, 3)
    site.follow(host, MOVE, 4)


def leader_dies(site: Site) -> None:
    let_host_die(site, is_leader=True)


def follower_dies(site: Site) -> None:
    let_host_die(site, is_leader=False)


STAGES = (
    start_one_node,
    prepare_hosts,
    move_data,
    start_proxy,
    restart_nodes,
    replace_proxy,
    leader_dies,
    follower_dies,
)


def main() -> None:
    options = argument_parser(__doc__).parse_args()
    image = find_artifact(options.artifacts, "kvcluster-*-image-*")
    guide = Guide("docs/guides/three-hosts.md")
    with (
        tempfile.TemporaryDirectory() as scratch,
        new_network(options.directory.resolve(), Path(scratch), image) as network,
    ):
        site = Site(network, guide)
        for stage in STAGES:
            stage(site)
            print(f"ok: {stage.__name__}")
    unused = {block for block in guide.unused if block[0] != "With systemd"}
    assert not unused, f"These steps did not run: {unused}"


if __name__ == "__main__":
    main()
