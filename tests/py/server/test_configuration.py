"""Tests `kvstore --check` and the environment variables of the native programs."""

import itertools
import re
import ssl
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


def self_signed(name: str, key: str) -> None:
    files = ["-keyout", f"{name}.key", "-out", f"{name}.pem"]
    command = ["openssl", "req", "-x509", "-nodes", "-subj", "/CN=node", *files, "-newkey"]
    subprocess.run([*command, *key.split()], check=True, capture_output=True)


def check_pair(certificate: str, key: str) -> subprocess.CompletedProcess[str]:
    flags = ("--tls-cert-file", certificate, "--tls-key-file", key, "--tls-ca-file", certificate)
    return run("kvstore", "--check", *flags)


def test_key_of_another_type_does_not_match() -> None:
    keys = {"ec": "ec -pkeyopt ec_paramgen_curve:P-384", "rsa": "rsa:2048", "ed": "ed25519"}
    for name, key in keys.items():
        self_signed(name, key)
    for certificate, key in itertools.product(keys, repeat=2):
        result = check_pair(f"{certificate}.pem", f"{key}.key")
        assert result.returncode == (0 if certificate == key else 2)
        assert ("does not match" in result.stderr) == (certificate != key)
    result = run("kv_client", "--port", "1", "--cert", "rsa.pem", "--key", "ec.key", "ping")
    assert "does not match" in result.stderr


def test_check_rejects_a_curve_that_clients_lack() -> None:
    self_signed("node", "ec -pkeyopt ec_paramgen_curve:secp256k1")
    assert "TLS cannot use this certificate" in check_pair("node.pem", "node.key").stderr


def test_check_rejects_a_malformed_date() -> None:
    self_signed("node", "ed25519")
    file = Path("node.pem")
    broken = re.sub(
        rb"\x17\r\d{12}Z", b"\x17\r" + b"9" * 12 + b"Z", ssl.PEM_cert_to_DER_cert(file.read_text())
    )
    file.write_text(ssl.DER_cert_to_PEM_cert(broken))
    assert "invalid date" in check_pair("node.pem", "node.key").stderr


@pytest.mark.parametrize(("encoding", "code"), [("utf-8-sig", 0), ("utf-16", 2)])
def test_pem_files_from_windows(encoding: str, code: int) -> None:
    self_signed("node", "ed25519")
    for file in Path().iterdir():
        file.write_text(file.read_text(), encoding, newline="\r\n")
    result = check_pair("node.pem", "node.key")
    assert (result.returncode, "PEM text in UTF-8" in result.stderr) == (code, code != 0)


def test_kv_client_rejects_values_that_it_would_misread() -> None:
    for flag, value in (("--timeout-ms", "0100"), ("--seq", "-1"), ("--host", "localhost\r")):
        flags = {"--port": "1", "--client-id": "c", "--seq": "1", flag: value}
        result = run("kv_client", *(f"{name}={text}" for name, text in flags.items()), "incr", "n")
        assert result.returncode == 2
        assert f"{flag}: " in result.stderr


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
