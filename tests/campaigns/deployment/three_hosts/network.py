"""Hosts with their own Docker Engine and network namespace, connected by a switch with DNS."""

import signal
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.campaigns.deployment.docker import private_docker
from tests.campaigns.deployment.terminal import Terminal, install_compose
from tests.harness.processes import Process

HOSTS = (1, 2, 3, 4)
NAME_SERVER = 9
# The switch has its own namespace, because Docker's firewall would drop the bridged packets.
SWITCH = "ip -netns switch"
# Keeps the resolver's settings out of this machine's /etc.
PRIVATE_ETC = """mkdir etc etc.work
mount -t overlay -o lowerdir=/etc,upperdir=$PWD/etc,workdir=$PWD/etc.work overlay /etc"""


def address(host: int) -> str:
    return f"10.0.0.{host}"


def name(node: int) -> str:
    return f"kv{node}.example.com"


class Network:
    def __init__(self, stack: ExitStack, hosts: dict[int, Terminal], zone: Path) -> None:
        self.hosts, self._zone = hosts, zone
        self.host_of = {node: node for node in hosts}
        self._first = first = hosts[1]
        first(f"ip netns add switch; {SWITCH} link add lan up type bridge")
        first(f"{SWITCH} address add {address(NAME_SERVER)}/24 dev lan")
        for number, host in hosts.items():
            peer = f"peer name eth0 address 02:00:00:00:00:0{number} netns {host.docker.pid}"
            first(f"{SWITCH} link add cable{number} master lan up type veth {peer}")
            host(f"ip link set eth0 up; ip address add {address(number)}/24 dev eth0")
            # As behind a router, no failed ARP request reveals that another host is dead.
            for other in hosts.keys() - {number}:
                host(f"ip neighbour add {address(other)} lladdr 02:00:00:00:00:0{other} dev eth0")
            host(f"{PRIVATE_ETC}\nrm /etc/resolv.conf")
            host(f"echo nameserver {address(NAME_SERVER)} >/etc/resolv.conf")
        self._write_zone()
        options = "--no-daemon", "--no-resolv", "--no-hosts", "--local=/#/", f"--addn-hosts={zone}"
        command = *first.docker.enter, "ip", "netns", "exec", "switch", "dnsmasq", *options
        self._name_server = stack.enter_context(Process(*command, log=zone.with_suffix(".log")))

    def point(self, node: int, host: int) -> None:
        """Points the node's name at a host."""
        self.host_of[node] = host
        self._write_zone()
        self._name_server.send_signal(signal.SIGHUP)

    def _write_zone(self) -> None:
        lines = (f"{address(host)} {name(node)}\n" for node, host in self.host_of.items())
        self._zone.write_text("".join(lines))

    def unplug(self, host: int) -> None:
        self._first(f"{SWITCH} link set cable{host} nomaster")

    def plug_in(self, host: int) -> None:
        self._first(f"{SWITCH} link set cable{host} master lan")


@contextmanager
def new_network(cache: Path, scratch: Path, image: Path) -> Iterator[Network]:
    """Each host has Compose, the image, and the home directory `scratch`/ADDRESS."""
    with ExitStack() as stack:
        hosts = {}
        for number in HOSTS:
            docker = stack.enter_context(private_docker(cache / f"three_hosts/{number}", cache))
            install_compose(docker, cache)
            docker("load", "--input", image)
            home = scratch / address(number)
            home.mkdir()
            hosts[number] = Terminal(docker, home)
        yield Network(stack, hosts, scratch / "zone")
