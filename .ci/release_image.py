"""Builds the image from the wheel in dist/ and saves it there. Run by ./dev release, as root.

The base is built with debootstrap, so no registry is needed.
"""

import argparse
import platform
import sys
import tempfile
from pathlib import Path

from tests.deployment.podman import CommandError, private_podman

ROOT = Path(__file__).resolve().parents[1]
DIST = ROOT / "dist"


def write_image(scratch: Path, cache: Path) -> None:
    [wheel] = DIST.glob("kvcluster-*.whl")
    version = wheel.name.split("-")[1]
    # With this prefix, a missing image is never pulled from a public registry.
    tag = f"localhost/kvcluster:{version}"
    # Podman 4.3 fails to load this archive if it is compressed with gzip.
    archive = DIST / f"kvcluster-{version}-image-{platform.machine()}.tar"
    archive.unlink(missing_ok=True)
    with private_podman(scratch, cache) as podman:
        dockerfile = ROOT / "deploy/docker/Dockerfile"
        podman.build(tag, ROOT, f"--file={dockerfile}", "--build-arg=WHEEL_FROM=dist")
        podman("save", "--output", archive, tag)
        podman("rmi", tag)
        podman("load", "--input", archive)
        podman("run", "--rm", "--network=none", tag, "--version")
    archive.chmod(0o644)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cache", type=Path, help="reuse the base in this directory")
    cache = parser.parse_args().cache
    with tempfile.TemporaryDirectory(dir=ROOT / "build") as scratch:
        try:
            write_image(Path(scratch), cache or Path(scratch))
        except CommandError as error:
            sys.exit(f"{error}\nTo build the other artifacts, run ./dev release --no-image.")


if __name__ == "__main__":
    main()
