"""The hosts of the guide, with their files and their application."""

import re
import shutil
from collections.abc import Sequence

from tests.campaigns.deployment.redis_image.project import EXAMPLE, PASSWORD
from tests.campaigns.deployment.terminal import Terminal
from tests.campaigns.deployment.three_hosts.application import Application
from tests.campaigns.deployment.three_hosts.network import Network, address, name
from tests.harness.guide import Guide

GROW = "Grow to three hosts"
OUTAGE_SECONDS_MAX = 10


class Site:
    def __init__(self, network: Network, guide: Guide, members: Sequence[int]) -> None:
        self.network, self.guide, self.members = network, guide, list(members)
        self.application = Application(self.directory(1, "app"))
        self.secret = self.follow(self.application.shell, GROW, 1)

    def directory(self, host: int, path: str) -> Terminal:
        home = self.network.hosts[host]
        (home.directory / path).mkdir(exist_ok=True)
        return Terminal(home.docker, home.directory / path)

    def node(self, node: int) -> Terminal:
        return self.directory(self.network.host_of[node], "kvcluster")

    def follow(self, shell: Terminal, section: str, step: int = 0, variant: int = 0) -> str:
        return self.run(shell, self.guide.block(section, step, variant))

    def run(self, shell: Terminal, commands: str) -> str:
        output = shell(f"HOME=$(dirname $PWD)\n{commands}")
        print(output)
        return output

    def save_files(self, node: int) -> None:
        """Keeps the guide's values for node 1, and its command for all nodes."""
        text = self.guide.block(GROW, 2)
        values = {
            "REDIS_PASSWORD": PASSWORD,
            "PEER_SECRET": self.secret,
            "PEERS": ",".join(f"{n}@{name(n)}:9001" for n in self.members if n != node),
        }
        if node != 1:
            values |= {"ID": str(node), "DNS_NAME": name(node), "VOLUME": "kvcluster"}
            values["PRIVATE_IP"] = address(self.network.host_of[node])
        for variable, value in values.items():
            text, count = re.subn(f"(?m)^{variable}=.*", f"{variable}={value}", text)
            assert count == 1, variable
        directory = self.node(node).directory
        (directory / ".env").write_text(f"{text}\n")
        shutil.copy(EXAMPLE / "three-hosts.yaml", directory / "compose.yaml")

    def wait_until_healthy(self, node: int) -> None:
        lines = self.follow(self.node(node), GROW, 5).splitlines()
        assert set(self.guide.block(GROW, 5, 1).splitlines()) <= {*lines, "..."}
        assert len([line for line in lines if ".example.com:9001" in line]) == len(self.members)
        self.application.wait_for_writes()

    def check_outage(self, start: float, end: float) -> None:
        """Checks that each client works again soon after a fault that lasted until `end`."""
        for client, reply in self.application.wait_for_writes(since=end).items():
            print(f"The client {client} works again after {reply - start:.1f} s")
            assert reply - end < OUTAGE_SECONDS_MAX
