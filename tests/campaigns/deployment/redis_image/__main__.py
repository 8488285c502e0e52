"""Starts the image like Redis's, and follows docs/guides/replacing-redis.md."""

import tempfile
import time
from pathlib import Path

from tests.campaigns.deployment.artifacts import argument_parser, find_artifact
from tests.campaigns.deployment.docker import private_docker
from tests.campaigns.deployment.old_artifacts import old_image
from tests.campaigns.deployment.redis_image.listeners import LISTENERS
from tests.campaigns.deployment.redis_image.mistakes import MISTAKES
from tests.campaigns.deployment.redis_image.procedures import PROCEDURES
from tests.campaigns.deployment.redis_image.project import EXAMPLE, Project
from tests.campaigns.deployment.redis_image.starts import (
    REDIS_DOCKERFILE,
    REDIS_IMAGE,
    check_starts,
    report_footprint,
)
from tests.campaigns.deployment.redis_image.upgrades import UPGRADES
from tests.campaigns.deployment.terminal import Terminal, install_compose
from tests.harness.guide import Guide
from tests.harness.packages import NPM_INSTALL, tool


def starts(app: Project) -> None:
    report_footprint(app.shell)
    check_starts(app.shell)


def testcontainers(app: Project) -> None:
    """Version 12 needs a newer Node.js than Debian's. Ryuk's image would need a registry."""
    example = app.guide.block("Use the image with Testcontainers", 0)
    (app.shell.directory / "example.mjs").write_text(example)
    tool("npm", *NPM_INSTALL, "@testcontainers/redis@11", cwd=app.shell.directory)
    # On a machine that looks like a container, the URL would otherwise name the gateway.
    variables = "TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_HOST_OVERRIDE=localhost"
    count, url = app.shell(f"{variables} node example.mjs").split()
    assert (count, url.startswith("redis://localhost:")) == ("1", True), (count, url)


SCENARIOS = {
    scenario.__name__: scenario
    for scenario in (starts, testcontainers, *LISTENERS, *PROCEDURES, *UPGRADES, *MISTAKES)
}


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--scenarios", nargs="+", choices=SCENARIOS, help="[default: all]")
    options = parser.parse_args()
    directory = options.directory.resolve()
    guide = Guide("docs/guides/replacing-redis.md")
    with (
        tempfile.TemporaryDirectory() as scratch,
        private_docker(directory / "redis_image", directory) as docker,
    ):
        install_compose(docker, directory)
        docker.build(REDIS_IMAGE, EXAMPLE, "--file=-", stdin=REDIS_DOCKERFILE)
        docker("load", "--input", find_artifact(options.artifacts, "kvcluster-*-image-*"))
        docker("load", "--input", old_image(directory))
        for name in options.scenarios or SCENARIOS:
            started = time.monotonic()
            shell = Terminal(docker, Path(scratch, name, "app"))
            shell.directory.mkdir(parents=True)
            SCENARIOS[name](Project(shell, guide))
            docker.clear()
            print(f"ok: {name} ({time.monotonic() - started:.0f} s)")
    # The Kubernetes campaign follows that section.
    unused = {block for block in guide.unused if block[0] != "In a Kubernetes Deployment"}
    assert options.scenarios or not unused, f"These steps did not run: {unused}"


if __name__ == "__main__":
    main()
