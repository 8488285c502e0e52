"""Checks of the image and compose.yaml that need no container engine, unlike ./dev deploy-test."""

import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
import yaml

from kvcluster import LocalCluster
from kvcluster.native.binaries import find_binary
from kvcluster.testing import Authority
from kvcluster.testing.waiting import wait_until
from tests.harness.processes import killed_on_exit


@pytest.fixture(scope="module")
def dockerfile(repository: Path) -> str:
    return (repository / "deploy/docker/Dockerfile").read_text().replace("\\\n", " ")


@pytest.fixture(scope="module")
def build_context(repository: Path) -> set[str]:
    ignored, *patterns = (repository / ".dockerignore").read_text().split()
    assert ignored == "*"
    return {pattern[1:] for pattern in patterns if pattern.startswith("!")}


@pytest.mark.full
def test_image_copies_enough_to_configure_build(
    build_context: set[str], repository: Path, tmp_path: Path
) -> None:
    for name in build_context & {path.name for path in repository.iterdir()}:
        if (repository / name).is_dir():
            shutil.copytree(repository / name, tmp_path / name, symlinks=True)
        else:
            shutil.copy(repository / name, tmp_path / name)
    options = ["-DKVCLUSTER_BUILD_TESTS=OFF", "-DKVCLUSTER_STATIC_LIBRARIES=ON"]
    subprocess.run(["cmake", "-GNinja", "-Bbuild", *options], cwd=tmp_path, check=True)


def test_build_context_has_copied_files_and_licenses(
    dockerfile: str, build_context: set[str], repository: Path
) -> None:
    copied = set(" ".join(re.findall(r"^COPY (\w.*) \S+$", dockerfile, re.M)).split())
    assert {"LICENSE", "licenses"} <= copied
    for name in copied:
        assert (repository / name).exists()
        assert any(Path(name).is_relative_to(included) for included in build_context), name


def test_chat_uses_same_image_as_deployment(repository: Path) -> None:
    files = [repository / folder / "compose.yaml" for folder in ("demo/chat", "deploy/docker")]
    assert len({yaml.safe_load(file.read_text())["x-node"]["image"] for file in files}) == 1


def test_compose_writes_valid_settings_once(repository: Path, tmp_path: Path) -> None:
    text = (repository / "deploy/docker/compose.yaml").read_text()
    services = yaml.safe_load(text.replace("/etc/kvcluster", str(tmp_path)))["services"]
    init = services.pop("init")
    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.defpath}"}
    passwords = set()
    for _ in range(2):
        subprocess.run(init["command"], env=environment, check=True)
        passwords.add((tmp_path / "client/password").read_text())
    assert len(passwords) == 1
    for node in services.values():
        program, *arguments = shlex.split(node["command"])
        command = [str(find_binary(program)), *arguments, "--check"]
        result = subprocess.run(command, env=node["environment"], capture_output=True, text=True)
        assert (result.returncode, result.stderr) == (0, "")


@pytest.mark.parametrize("mutual_tls", [False, True])
def test_health_check_passes_only_for_responsive_node(
    repository: Path, tmp_path: Path, reserved_port: int, mutual_tls: bool
) -> None:
    environment = {"KVSTORE_HTTP_PORT": str(reserved_port)}
    command = [str(find_binary("kvstore")), "--port=0"]
    if mutual_tls:
        authority = Authority(tmp_path / "ca")
        authority.issue("node", directory=tmp_path)
        command += ["--tls-cert-file=node.pem", "--tls-key-file=node.key"]
        command += [f"--tls-ca-file={authority.file}"]

    def check() -> int:
        return subprocess.call([repository / "deploy/docker/healthcheck.sh"], env=environment)

    assert check() == 1
    with killed_on_exit(subprocess.Popen(command, cwd=tmp_path, env=environment)) as node:
        wait_until(lambda: check() == 0, what="a healthy node", process=node)
        node.send_signal(signal.SIGSTOP)
        os.waitpid(node.pid, os.WUNTRACED)
        assert check() == 1


def test_local_cluster_ignores_server_variables_of_image(
    monkeypatch: pytest.MonkeyPatch, reserved_port: int
) -> None:
    monkeypatch.setenv("KVSTORE_HTTP_PORT", str(reserved_port))
    with LocalCluster(nodes=3, faults=False) as cluster, cluster.client() as client:
        client.put("key", "value")
        assert client.get("key") == b"value"


def test_image_tags_match_project_version(repository: Path) -> None:
    version = tomllib.loads((repository / "pyproject.toml").read_text())["project"]["version"]
    files = [file for file in (repository / "deploy").rglob("*") if file.is_file()]
    tags = {
        tag for file in files for tag in re.findall(r"\bkvcluster:(\d[\w.]+)", file.read_text())
    }
    assert tags == {version}
