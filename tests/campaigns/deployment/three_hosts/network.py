"""Hosts with their own Docker Engine and network namespace, connected by a switch."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.campaigns.deployment.docker import private_docker
from tests.campaigns.deployment.terminal import Terminal, install_compose

NODES = (1, 2, 3)
APPLICATION = 9
# The switch has its own namespace, because Docker's firewall would drop the bridged packets.
SWITCH = "ip -netns switch link"
# Keeps the files that the guide installs out of this machine's /etc.
PRIVATE_ETC = """mkdir etc etc.work
mount -t overlay -o lowerdir=/etc,upperdir=$PWD/etc,workdir=$PWD/etc.work overlay /etc"""


def address(host: int) -> str:
    return f"10.0.0.{host}"


class Network:
    def __init__(self, hosts: dict[int, Terminal]) -> None:
        self.application = hosts[APPLICATION]
        self.nodes = {node: hosts[node] for node in NODES}
        self.application(f"ip netns add switch; {SWITCH} add lan up type bridge")
        for number, host in hosts.items():
            peer = f"peer name eth0 address 02:00:00:00:00:0{number} netns {host.docker.pid}"
            self.application(f"{SWITCH} add cable{number} master lan up type veth {peer}")
            host(f"ip link set eth0 up; ip address add {address(number)}/24 dev eth0")
            # As behind a router, no failed ARP request reveals that another host is dead.
            for other in hosts.keys() - {number}:
                host(f"ip neighbour add {address(other)} lladdr 02:00:00:00:00:0{other} dev eth0")
        for host in self.nodes.values():
            host(PRIVATE_ETC)

    def unplug(self, node: int) -> None:
        self.application(f"{SWITCH} set cable{node} nomaster")

    def plug_in(self, node: int) -> None:
        self.application(f"{SWITCH} set cable{node} master lan")


@contextmanager
def new_network(cache: Path, scratch: Path, image: Path) -> Iterator[Network]:
    """Each host has Compose, the image, and the home directory `scratch`/ADDRESS."""
    with ExitStack() as stack:
        hosts = {}
        for number in (*NODES, APPLICATION):
            docker = stack.enter_context(private_docker(cache / f"three_hosts/{number}", cache))
            install_compose(docker, cache)
            docker("load", "--input", image)
            home = scratch / address(number)
            home.mkdir()
            hosts[number] = Terminal(docker, home)
        yield Network(hosts)
