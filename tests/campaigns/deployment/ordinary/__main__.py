"""Runs deploy/docker/redis/three-nodes.yaml with scheduled backups under a light application.

No fault is injected. The run fails on an error, a closed connection, an election or a warning.
It prints each node's resource use over time, and writes it with the logs to --output.
"""

import json
import re
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

from tests.campaigns.deployment.artifacts import argument_parser, find_artifact
from tests.campaigns.deployment.docker import private_docker
from tests.campaigns.deployment.redis_image.project import (
    EXAMPLE,
    PASSWORD,
    SERVICES,
    THREE_NODES,
)
from tests.campaigns.deployment.soak.usage import measure
from tests.campaigns.deployment.terminal import Terminal, install_compose
from tests.harness import BUILD
from tests.harness.commands import python
from tests.harness.processes import Process

SAMPLE_SECONDS = 60
TROUBLE = re.compile(r"\b(warn|warning|error|critical|election|elected)\b", re.IGNORECASE)
SETUP = f"""
    cp {EXAMPLE / THREE_NODES} compose.yaml
    printf '%s\\n' REDIS_PASSWORD={PASSWORD} COMPOSE_PROFILES=backup >.env
    printf '%s\\n' BACKUP_EVERY=10m BACKUP_KEEP=1h >>.env
    mkdir backups
    mkdir -m 700 secrets && (umask 022; head -c 32 /dev/urandom | base64 > secrets/peer-secret)
    docker compose up --wait {" ".join(SERVICES)}
    docker compose exec redis kvcluster status --wait 5m
    docker compose up --detach backup
"""


class Node:
    def __init__(self, shell: Terminal, service: str) -> None:
        self.service = service
        self._docker = shell.docker
        self._name = f"app-{service}-1"
        [details] = json.loads(self._docker("inspect", self._name))
        self._pid = details["State"]["Pid"]
        address = details["NetworkSettings"]["Networks"]["app_default"]["IPAddress"]
        self.url = f"redis://:{PASSWORD}@{address}"

    def log(self) -> str:
        return Terminal(self._docker, Path()).output(f"docker logs {self._name} 2>&1")

    def sample(self) -> dict[str, object]:
        # /proc/PID/io would count a whole large folio for each small write.
        block_io = self._docker("stats", "--no-stream", "--format={{.BlockIO}}", self._name)
        return {
            **measure(self._pid, Path(f"/proc/{self._pid}/root/data")),
            "written": block_io.split()[-1],
            "log lines": len(self.log().splitlines()),
        }


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--minutes", type=float, default=120, help="[default: 120]")
    parser.add_argument(
        "--output",
        type=Path,
        default=BUILD / time.strftime("ordinary-%Y%m%d-%H%M%S"),
        metavar="DIR",
        help="new directory for logs and samples [default: build/ordinary-TIME]",
    )
    options = parser.parse_args()
    directory, output = options.directory.resolve(), options.output.resolve() / "app"
    output.mkdir(parents=True)
    with private_docker(directory / "ordinary", directory) as docker:
        install_compose(docker, directory)
        docker("load", "--input", find_artifact(options.artifacts, "kvcluster-*-image-*"))
        shell = Terminal(docker, output)
        shell(SETUP)
        nodes = [Node(shell, service) for service in SERVICES]
        start_lines = {node: len(node.log().splitlines()) for node in nodes}
        command = (
            *(*docker.enter, "env", f"--chdir={output}"),
            f"REDIS_URLS={','.join(node.url for node in nodes)}",
            *(*python(), "-m", f"{__package__}.application", options.minutes * 60),
        )
        start = time.monotonic()
        with Process(*command) as application, (output / "samples.jsonl").open("w") as samples:
            while application.exit_code is None:
                minute = round((time.monotonic() - start) / 60)
                for node in nodes:
                    line = json.dumps({"minute": minute, "node": node.service} | node.sample())
                    print(line, file=samples, flush=True)
                    print(line)
                with suppress(subprocess.TimeoutExpired):
                    application.child.wait(SAMPLE_SECONDS)
            failures = ["the application failed"] if application.exit_code else []
        for node in nodes:
            log = node.log()
            (output / f"{node.service}.txt").write_text(log)
            later = log.splitlines()[start_lines[node] :]
            failures += [f"{node.service}: {line}" for line in later if TROUBLE.search(line)]
        print(shell("docker compose logs backup; ls -l backups"))
        newest = max((output / "backups").glob("*.kvbackup"))
        shell(f"docker compose exec -T redis kvcluster backup verify - <{newest}")
        print(shell("docker compose exec redis kvcluster status --check"))
    if failures:
        sys.exit("\n".join(f"FAIL: {failure}" for failure in failures))
    print("PASS: no error, closed connection, election or warning")


if __name__ == "__main__":
    main()
