"""Checks the Helm chart and the Compose files that the workflow publishes on a tag."""

import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
import yaml

from kvcluster import __version__
from tests.py.support.processes import HANG_SECONDS
from tests.py.support.repository import ROOT

IMAGE = "registry.example/some-owner/store"
SOURCE_URL = "https://source.example/Some-Owner/Store/blob/tag"


def pack(output: Path, *options: str) -> subprocess.CompletedProcess[str]:
    """Runs the script without installed packages. `options` override the valid ones."""
    command = [
        *(sys.executable, "-S", str(ROOT / "tools/release/published_files.py"), str(output)),
        *(f"--version={__version__}", f"--source-url={SOURCE_URL}"),
        *("--registry=registry.example", "--repository=Some-Owner/Store", *options),
    ]
    return subprocess.run(command, capture_output=True, text=True, timeout=HANG_SECONDS)


def published(output: Path, suffix: str, directory: str) -> dict[str, str]:
    """Returns the contents of one archive, whose files must all be in `directory`."""
    result = pack(output)
    assert (result.returncode, result.stdout) == (0, f"{IMAGE}\n"), result.stderr
    files = {}
    with tarfile.open(output / f"kvcluster-{__version__}-{suffix}") as archive:
        for member in archive:
            content = archive.extractfile(member)
            assert content is not None
            files[str(Path(member.name).relative_to(directory))] = content.read().decode()
    return files


@pytest.fixture
def compose_files(tmp_path: Path) -> dict[str, str]:
    files = published(tmp_path, "compose.tar.gz", f"kvcluster-{__version__}-compose")
    assert set(files) == {
        "compose.yaml",
        *(f"redis/{name}.yaml" for name in ("compose", "three-nodes", "three-hosts")),
    }
    return files


def test_chart_differs_only_in_its_image(tmp_path: Path) -> None:
    chart = ROOT / "deploy/helm/kvcluster"
    files = published(tmp_path, "chart.tgz", "kvcluster")
    values = yaml.safe_load((chart / "values.yaml").read_text())
    values["image"]["repository"] = IMAGE
    assert yaml.safe_load(files.pop("values.yaml")) == values
    sources = {path for path in (*chart.glob("*"), *chart.glob("*/*")) if path.is_file()}
    assert files == {
        str(path.relative_to(chart)): path.read_text() for path in sources - {chart / "values.yaml"}
    }


def test_compose_services_differ_only_in_pulling_the_image(compose_files: dict[str, str]) -> None:
    for name, text in compose_files.items():
        expected = yaml.safe_load((ROOT / "deploy/docker" / name).read_text())
        for service in expected["services"].values():
            service["image"] = f"{IMAGE}:{__version__}"
            service.pop("build", None)
            service.pop("pull_policy", None)
        actual = yaml.safe_load(text)
        for section in ("name", "services", "networks", "secrets", "volumes"):
            assert actual.get(section) == expected.get(section), name


def test_compose_files_refer_to_nothing_in_a_clone(compose_files: dict[str, str]) -> None:
    for text in compose_files.values():
        assert f"See {SOURCE_URL}/docs/" in text
        assert [word for word in (" docs/", "deploy/", "../", "localhost/") if word in text] == []


def test_compose_files_say_how_to_create_their_secrets(compose_files: dict[str, str]) -> None:
    secrets = [
        (secret["file"], text)
        for text in compose_files.values()
        for secret in yaml.safe_load(text).get("secrets", {}).values()
        if "file" in secret
    ]
    assert secrets
    for path, text in secrets:
        assert f"> {path}" in text


@pytest.mark.parametrize(
    ("option", "advice"),
    [
        ("--registry=", "Set the repository variable IMAGE_REGISTRY"),
        ("--registry=registry", "Set the repository variable IMAGE_REGISTRY"),
        ("--registry=https://registry.example", "without a scheme or a path"),
        ("--registry=registry.example/owner", "without a scheme or a path"),
        ("--repository=owner/store-", "Rename the repository"),
        ("--version=0.0.1", "Chart.yaml lacks the line 'version: 0.0.1'"),
    ],
)
def test_wrong_setting_writes_nothing(tmp_path: Path, option: str, advice: str) -> None:
    result = pack(tmp_path, option)
    assert (result.returncode, result.stdout) == (1, "")
    assert advice in result.stderr
    assert list(tmp_path.iterdir()) == []
