"""The guide's Compose project, and a separate Redis that holds the expected data."""

from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.redis_image.starts import REDIS_IMAGE
from tests.campaigns.deployment.terminal import Terminal
from tests.harness import ROOT
from tests.harness.guide import Guide

EXAMPLE = ROOT / "deploy/docker/redis"
ONE_NODE, THREE_NODES = "compose.yaml", "three-nodes.yaml"
SERVICES = ("redis", "redis-2", "redis-3")
PASSWORD = "correct-horse"
IN_NETWORK = "docker run --network app_default --no-healthcheck"
CLI = "docker compose exec -T redis redis-cli -e"
EXPECTED_CLI = "docker exec expected redis-cli -e"
WRITES = r"""
    for i in $(seq 500); do
      echo "SET string:$i $i EX 86400"; echo "HSET hash $i $i"; echo "RPUSH list $i"
      echo "SADD set $i"; echo "ZADD zset $i $i"; echo "XADD stream * field $i"
    done
    printf 'XGROUP CREATE stream group 0\nXREADGROUP GROUP group worker COUNT 9 STREAMS stream >\n'
    printf 'SELECT 3\nINCR counter\n'
"""


class Project:
    def __init__(self, shell: Terminal, guide: Guide) -> None:
        self.shell = shell
        self.guide = guide
        self._writes = 0
        shell(f"echo REDIS_PASSWORD={PASSWORD} >.env")

    def follow(self, section: str, *steps: int) -> str:
        """Runs steps of the guide, and returns their output."""
        return "\n".join(self.shell(self.guide.block(section, step)) for step in steps)

    def use(self, file: str, image: str = IMAGE, appendonly: str = "yes") -> None:
        """Makes one of the example's files the project's compose.yaml."""
        text = (EXAMPLE / file).read_text().replace(IMAGE, image)
        text = text.replace('--appendonly, "yes"', f'--appendonly, "{appendonly}"')
        (self.shell.directory / "compose.yaml").write_text(text)

    def start_redis(self, appendonly: str = "yes") -> None:
        """Starts the project as it is before the swap, with data of every type."""
        shell = self.shell
        self.use(ONE_NODE, REDIS_IMAGE, appendonly)
        shell("docker compose up --detach")
        shell.wait_for(f"{CLI} dbsize")
        shell(f"({WRITES}) | {CLI}")
        assert shell(f"{CLI} dbsize") == "505"
        shell(f"{CLI} save; docker compose cp redis:/data expected; chown -R 999 expected")
        server = f"{REDIS_IMAGE} redis-server --protected-mode no --save ''"
        shell(f"{IN_NETWORK} --detach --name expected --volume $PWD/expected:/data {server}")
        shell.wait_for(f"{EXPECTED_CLI} dbsize")
        if appendonly == "yes":  # The next write is only in the incremental file.
            shell(f"{CLI} config set save ''; {CLI} bgrewriteaof")
            shell.wait_for(f"{CLI} info | grep aof_rewrite_in_progress:0")
        self.write()

    def write(self, service: str = "redis") -> None:
        """Changes the data, so that every earlier state fails the comparison."""
        self._writes += 1
        command = f"rpush writes {self._writes}"
        self.shell(
            f"docker compose exec {service} redis-cli -e {command}; {EXPECTED_CLI} {command}"
        )

    def write_to_discard(self) -> None:
        """Makes a change that the next restore must undo."""
        self.shell(f"{CLI} rpush writes discarded")

    def servers(self) -> list[str]:
        """Returns the addresses to which the applications' host name leads."""
        lines = self.shell("docker exec expected getent ahostsv4 redis").splitlines()
        return sorted({line.split()[0] for line in lines})

    def compare(self, servers: int) -> None:
        """Checks that every server that an application can reach has the expected data."""
        addresses = self.servers()
        assert len(addresses) == servers, addresses
        for address in addresses:
            urls = f"redis://expected redis://:{PASSWORD}@{address}"
            print(self.shell(f"{IN_NETWORK} --rm {IMAGE} kvcluster diff {urls}"))
