"""Packages the last release with its own scripts and Dockerfile. Later calls reuse the files."""

import sys
from pathlib import Path

from tests.campaigns.deployment.docker import TRUST_EXTRA_CA_CERTS, private_docker
from tests.campaigns.harness.commands import run
from tests.campaigns.upgrade import old_release

OLD_IMAGE = f"localhost/kvcluster:{old_release.VERSION}"
# The output of `kvcluster upgrade status` before and after an upgrade.
OLD_LEVEL = f"feature level {old_release.LEVEL}: no member supports a higher one"
NEW_LEVEL = f"feature level {old_release.LEVEL + 1}: no member supports a higher one"


def old_packages() -> Path:
    """Returns a directory with the wheel, the tarball and the Debian package."""
    source = old_release.source()
    packages, partial = source / "dist", source / "dist.partial"
    if not packages.exists():
        run(sys.executable, source / ".ci/release.py", old_release.wheel(), partial)
        partial.rename(packages)
    return packages


def old_image(cache: Path) -> Path:
    """Returns an archive of OLD_IMAGE."""
    source = old_release.source()
    archive = old_packages() / "image.tar"
    if archive.exists():
        return archive
    print(f"Building {OLD_IMAGE}")
    # The Dockerfile of 0.3.0 has no EXTRA_CA_CERTS. This changes only its build stage.
    stage = "FROM system AS build\n"
    dockerfile = (source / "deploy/docker/Dockerfile").read_text()
    dockerfile = dockerfile.replace(stage, stage + TRUST_EXTRA_CA_CERTS)
    with private_docker(cache / "old_image", cache) as docker:
        docker.build(OLD_IMAGE, source, "--file=-", "--build-arg=WHEEL_FROM=dist", stdin=dockerfile)
        docker("save", "--output", archive, OLD_IMAGE)
    return archive
