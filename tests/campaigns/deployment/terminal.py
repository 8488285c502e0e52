"""A shell on the host of a private Docker Engine."""

import sys
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from kvcluster.testing.waiting import wait_until
from tests.campaigns.deployment.docker import Docker
from tests.harness.commands import run
from tests.harness.packages import fetch_conda_program

DOCKER_COMPOSE = "docker-compose=5.5.1"


def install_compose(docker: Docker, cache: Path) -> None:
    docker.add_plugin(fetch_conda_program(cache, DOCKER_COMPOSE))


@dataclass(frozen=True)
class Terminal:
    """Call it with a script, which it prints and runs in `directory` until a command fails."""

    docker: Docker
    directory: Path

    def __call__(self, command: str) -> str:
        print(f"$ {command}")
        return self.output(command)

    def wait_for(self, command: str) -> None:
        """Repeats a command until it succeeds."""
        print(f"$ until {command}")
        wait_until(partial(self.succeeds, command), what=command, timeout=120, interval=0.3)

    def wait_for_health(self, container: str) -> None:
        status = "docker inspect --format '{{.State.Health.Status}}'"
        self.wait_for(f"{status} {container} | grep -x healthy")

    def succeeds(self, command: str) -> bool:
        return self.output(f"if {command}; then echo done; fi").endswith("done")

    def output(self, command: str) -> str:
        """Runs a script without printing it."""
        setup = f'PATH="{Path(sys.executable).parent}:$PATH"; cd "{self.directory}"'
        return run(*self.docker.enter, "bash", "-ec", f"{setup}\n{command}").strip()
