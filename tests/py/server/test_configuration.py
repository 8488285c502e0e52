"""Tests `kvstore --check` and the environment variables of the native programs."""

import re
import subprocess
from pathlib import Path

import pytest

from kvcluster.native.binaries import find_binary
from kvcluster.testing import Authority
from tests.harness.commands import capture
from tests.py.support.clusters import StartCluster


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def run(program: str, *args: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
    return capture(find_binary(program), *args, env=variables, timeout=30)


def test_check_accepts_the_sizing_example_and_writes_nothing(repository: Path) -> None:
    page = (repository / "docs/runbooks/sizing.md").read_text()
    Path("node.toml").write_text(re.findall(r"```toml\n([^`]*)", page)[0])
    result = run("kvstore", "--check", "--log-file", "log", KVSTORE_CONFIG="node.toml")
    assert (result.returncode, result.stderr) == (0, "")
    assert "max-data-bytes = 32212254720\n" in result.stdout
    assert result.stdout.endswith("Configuration OK\n")
    assert list(Path().iterdir()) == [Path("node.toml")]


def test_check_rejects_a_mismatched_key(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    own, other = authority.issue("own"), authority.issue("other")
    flags = ("--check", "--tls-cert-file", own.file, "--tls-key-file")
    assert run("kvstore", *flags, own.key).returncode == 0
    result = run("kvstore", *flags, other.key)
    assert result.returncode == 2
    assert str(other.key) in result.stderr


def test_check_rejects_a_file_as_data_directory() -> None:
    Path("file").touch()
    result = run("kvstore", "--check", "--data-dir", "file")
    assert result.returncode == 2
    assert "Not a directory" in result.stderr


def test_check_rejects_a_missing_log_directory() -> None:
    assert run("kvstore", "--check", "--log-file", "missing/log").returncode == 2


def test_mistyped_variable_causes_a_warning() -> None:
    assert "ignoring KVSTORE_MEMROY" in run("kvstore", "--check", KVSTORE_MEMROY="1GiB").stderr


@pytest.mark.usefixtures("no_system_cas")
def test_kv_client_connects_through_the_environment(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    password = tmp_path / "password"
    password.touch(0o600)
    password.write_text("secret\n")
    cluster = start_cluster(
        nodes=1, faults=False, tls=True, options={"requirepass-file": str(password)}
    )
    variables = {
        "KVCLUSTER_NODES": cluster.address(1),
        "KVCLUSTER_PASSWORD_FILE": str(password),
        "KVCLUSTER_CACERT": str(cluster.client_options["ssl_ca_certs"]),
    }
    assert run("kv_client", "put", "k", "v", **variables).stdout == "OK\n"
    assert run("kv_client", "--port", "1", "get", "k", **variables).returncode == 3


def test_config_set_accepts_units(start_cluster: StartCluster) -> None:
    with start_cluster(nodes=1).node_client(1) as client:
        client.config_set("proto-max-bulk-len", "2mb", "timeout", "5m")
        values = client.config_get("max-request-bytes", "idle-timeout-ms").values()
        assert sorted(map(int, values)) == [300_000, 2 << 20]
