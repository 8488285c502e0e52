"""Builds both images from the wheel in dist/ and saves them there. Run by ./dev release, as root.

The base is built with debootstrap, so no registry is needed.
"""

import argparse
import platform
import sys
import tempfile
from pathlib import Path

from tests.campaigns.deployment.docker import Docker, private_docker
from tests.harness import HarnessError

ROOT = Path(__file__).resolve().parents[2]
DIST = ROOT / "dist"


def write_image(docker: Docker, tag: str, archive: Path, *options: str) -> None:
    dockerfile = ROOT / "deploy/docker/Dockerfile"
    docker.build(tag, ROOT, f"--file={dockerfile}", "--build-arg=WHEEL_FROM=dist", *options)
    archive.unlink(missing_ok=True)
    docker("save", "--output", archive, tag)
    docker("rmi", "--no-prune", tag)
    docker("load", "--input", archive)
    docker("run", "--rm", "--network=none", tag, "kvstore", "--version")
    docker("run", "--rm", "--network=none", tag, "kv_proxy", "--help")
    archive.chmod(0o644)


def write_images(scratch: Path, cache: Path) -> None:
    [wheel] = DIST.glob("kvcluster-*.whl")
    version, machine = wheel.name.split("-")[1], platform.machine()
    # With this prefix, a missing image is never pulled from a public registry.
    tag = f"localhost/kvcluster:{version}"
    with private_docker(scratch, cache) as docker:
        write_image(docker, tag, DIST / f"kvcluster-{version}-image-{machine}.tar")
        archive = DIST / f"kvcluster-{version}-remote-{machine}.tar"
        write_image(docker, f"{tag}-remote", archive, "--target=remote")
        docker(
            "run", "--rm", "--network=none", f"{tag}-remote", "python", "-c", "import gcsfs, s3fs"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cache", type=Path, help="reuse the base in this directory")
    cache = parser.parse_args().cache
    with tempfile.TemporaryDirectory(dir=ROOT / "build") as scratch:
        try:
            write_images(Path(scratch), cache or Path(scratch))
        except HarnessError as error:
            sys.exit(f"{error}\nTo build the other artifacts, run ./dev release --no-image.")


if __name__ == "__main__":
    main()
