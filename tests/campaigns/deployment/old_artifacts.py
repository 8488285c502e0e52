"""Packages the last release with its own scripts and Dockerfile. Later calls reuse the files."""

import sys
from pathlib import Path

from tests.campaigns.deployment.docker import private_docker
from tests.campaigns.upgrade.old_release import LAST_RELEASE
from tests.harness import VERSION, HarnessError
from tests.harness.commands import run

OLD_IMAGE = f"localhost/kvcluster:{LAST_RELEASE.version}"
# The output of `kvcluster upgrade status` before and after an upgrade.
OLD_LEVEL = f"feature level {LAST_RELEASE.level}: no member supports a higher one"
NEW_LEVEL = f"feature level {LAST_RELEASE.level + 1}: no member supports a higher one"


def old_packages() -> Path:
    """Returns a directory with the wheel, the tarball and the Debian package."""
    if LAST_RELEASE.version == VERSION:
        raise HarnessError(
            f"this build and the last release both have version {VERSION}, so their packages and "
            "images have the same names. Set the next version, as CONTRIBUTING.md describes."
        )
    source = LAST_RELEASE.source()
    packages, partial = source / "dist", source / "dist.partial"
    if not packages.exists():
        script = source / "tools/release/packages.py"
        if not script.exists():
            script = source / ".ci/release.py"  # Its path up to version 0.7.0.
        run(sys.executable, script, LAST_RELEASE.wheel(), partial)
        partial.rename(packages)
    return packages


def old_image(cache: Path) -> Path:
    """Returns an archive of OLD_IMAGE."""
    source = LAST_RELEASE.source()
    archive = old_packages() / "image.tar"
    if archive.exists():
        return archive
    print(f"Building {OLD_IMAGE}")
    dockerfile = source / "deploy/docker/Dockerfile"
    with private_docker(cache / "old_image", cache) as docker:
        docker.build(OLD_IMAGE, source, f"--file={dockerfile}", "--build-arg=WHEEL_FROM=dist")
        docker("save", "--output", archive, OLD_IMAGE)
    return archive
