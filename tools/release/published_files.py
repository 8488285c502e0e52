"""Packs the Helm chart and the Compose files, with the published image in place of the local one.

Run by the workflow on a tag, with only the standard library. Prints the name of the image.
"""

import argparse
import io
import re
import sys
import tarfile
import time
from pathlib import Path

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
LOCAL_IMAGE = "localhost/kvcluster"
# Docker looks for a name on its default registry unless the first part has a dot or a port.
REGISTRY = r"[a-z0-9-]+((\.[a-z0-9-]+)+(:[0-9]+)?|:[0-9]+)"
# From the OCI distribution specification.
NAME_PART = r"[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*"
# The Compose settings that build the image from a clone, each with its nested lines.
LOCAL_SETTINGS = r"(?m)^( +)(build|pull_policy):.*\n(\1 .*\n)*"
# A secret cannot be published, so the file that needs one says how to create it.
CREATE_SECRETS = """\
# Create the secrets once, and start the nodes:
#   echo "REDIS_PASSWORD=$(openssl rand -hex 24)" >> .env
#   mkdir -m 700 secrets && (umask 022; head -c 32 /dev/urandom | base64 > secrets/peer-secret)
#   docker compose --file three-nodes.yaml up --wait
"""


def image_name(registry: str, repository: str) -> str:
    if not re.fullmatch(REGISTRY, registry.lower()):
        sys.exit(
            f"The registry is {registry!r}. Set the repository variable IMAGE_REGISTRY to a host "
            "name, without a scheme or a path. See CONTRIBUTING.md."
        )
    if not re.fullmatch(f"{NAME_PART}/{NAME_PART}", repository.lower()):
        sys.exit(f"{repository!r} is not a valid name for an image. Rename the repository.")
    return f"{registry}/{repository}".lower()


def require_line(path: Path, line: str) -> None:
    if line not in map(str.strip, path.read_text().splitlines()):
        sys.exit(f"{path} lacks the line {line!r}. Correct the file or the tag.")


def chart_files(version: str, image: str) -> dict[str, str]:
    chart = DEPLOY / "helm" / "kvcluster"
    require_line(chart / "Chart.yaml", f"version: {version}")
    require_line(chart / "Chart.yaml", f"appVersion: {version}")
    require_line(chart / "values.yaml", f"repository: {LOCAL_IMAGE}")
    files = {
        str(path.relative_to(chart)): path.read_text()
        for path in chart.rglob("*")
        if path.is_file() and "__pycache__" not in path.parts
    }
    files["values.yaml"] = files["values.yaml"].replace(LOCAL_IMAGE, image)
    return files


def compose_files(version: str, image: str, source_url: str) -> dict[str, str]:
    files = {}
    for path in (DEPLOY / "docker").rglob("*.yaml"):
        require_line(path, f"image: {LOCAL_IMAGE}:{version}")
        text = re.sub(LOCAL_SETTINGS, "", path.read_text())
        text = text.replace(" docs/", f" {source_url}/docs/").replace(LOCAL_IMAGE, image)
        files[str(path.relative_to(DEPLOY / "docker"))] = text
    three_nodes = "redis/three-nodes.yaml"
    files[three_nodes] = files[three_nodes].replace("x-node:", CREATE_SECRETS + "x-node:", 1)
    return files


def write_archive(path: Path, directory: str, files: dict[str, str]) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(path, "w:gz") as archive:
        for name, text in sorted(files.items()):
            content = text.encode()
            member = tarfile.TarInfo(f"{directory}/{name}")
            member.size, member.mtime = len(content), int(time.time())
            archive.addfile(member, io.BytesIO(content))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--version", required=True, help="version of the release, such as 1.2.3")
    parser.add_argument("--registry", required=True, help="host name of the registry")
    parser.add_argument("--repository", required=True, help="OWNER/NAME, in any case")
    parser.add_argument("--source-url", required=True, help="address of the tagged source tree")
    parser.add_argument("output", type=Path, help="directory for the two archives")
    arguments = parser.parse_args()
    version, image = arguments.version, image_name(arguments.registry, arguments.repository)
    chart, compose = (
        chart_files(version, image),
        compose_files(version, image, arguments.source_url),
    )
    prefix = f"kvcluster-{version}"
    write_archive(arguments.output / f"{prefix}-chart.tgz", "kvcluster", chart)
    write_archive(arguments.output / f"{prefix}-compose.tar.gz", f"{prefix}-compose", compose)
    print(image)


if __name__ == "__main__":
    main()
