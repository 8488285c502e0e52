"""Tests how a node loads, reloads and verifies certificates."""

import subprocess
from pathlib import Path

import pytest

from kvcluster import Client, Unavailable
from kvcluster.certificates import Authority, Certificate
from kvcluster.native.binaries import find_binary
from tests.py.support.processes import kvcluster
from tests.py.support.tls_node import connect, kv_client, single_node

pytestmark = pytest.mark.usefixtures("no_system_cas")


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority(tmp_path_factory.mktemp("tls"))


@pytest.fixture(scope="module")
def certificate(authority: Authority) -> Certificate:
    """The nodes' certificate."""
    return authority.issue("node")


@pytest.mark.parametrize(
    ("hosts", "days", "cpp_error", "python_error"),
    [
        (["127.0.0.1"], -1, "has expired; renew it, such as with `kvcluster init", "expired"),
        (["kv1.example"], 30, "is for another host", "not valid for"),
    ],
)
def test_client_reports_why_certificate_is_invalid(
    tmp_path: Path,
    authority: Authority,
    hosts: list[str],
    days: int,
    cpp_error: str,
    python_error: str,
) -> None:
    with single_node(tmp_path, authority.issue("wrong", hosts=hosts, days=days)) as node:
        port = str(node.ports["port"])
        assert cpp_error in kv_client("--port", port, "--cacert", authority.file, "get", "k").stderr
        with pytest.raises(Unavailable, match=python_error):
            connect(node.address, **authority.client_options())
        assert node.logged("expired") == node.logged("kvcluster init --renew") == (days < 0)
        errors = kvcluster("get", "k", "--nodes", node.address, "--cacert", authority.file).stderr
        assert ("--renew" in errors, "Check --cacert" in errors) == (days < 0, days > 0)


def test_mutual_tls_requires_trusted_client_certificate(
    tmp_path: Path, authority: Authority, certificate: Certificate
) -> None:
    trusted, other_ca = authority.issue("client"), Authority(tmp_path / "other-ca")
    untrusted = other_ca.issue("client")
    with single_node(tmp_path, certificate, "--tls-ca-file", authority.file) as node:
        port = ("--port", str(node.ports["port"]), "--cacert", authority.file)
        with Client([node.address], **authority.client_options(trusted)) as client:
            client.put("k", "v")
        assert (
            kv_client(*port, "--cert", trusted.file, "--key", trusted.key, "get", "k").stdout
            == "v\n"
        )
        assert "--cert and --key" in kv_client(*port, "get", "k").stderr
        node.wait_for(lambda: node.logged("sent no certificate"), "the log message")
        rejected = kv_client(*port, "--cert", untrusted.file, "--key", untrusted.key, "get", "k")
        assert "rejected the client certificate" in rejected.stderr
        with pytest.raises(Unavailable, match="certificate"):
            connect(node.address, **authority.client_options())


def test_optional_client_certificate_is_verified_if_present(
    tmp_path: Path, authority: Authority, certificate: Certificate
) -> None:
    untrusted = Authority(tmp_path / "other-ca").issue("client")
    flags = ("--tls-ca-file", authority.file, "--tls-auth-clients", "optional")
    with single_node(tmp_path, certificate, *flags) as node:
        with Client([node.address], **authority.client_options()) as client:
            client.put("k", "v")
        with pytest.raises(Unavailable):
            connect(node.address, **authority.client_options(untrusted))


def test_certificate_reload_without_restart(tmp_path: Path, authority: Authority) -> None:
    active = authority.issue("renewed")
    with (
        single_node(tmp_path, active) as node,
        Client([node.address], **authority.client_options()) as client,
    ):
        client.put("k", "v")
        first = node.serial(authority)

        original = active.file.read_bytes()
        active.file.write_bytes(authority.issue("other").file.read_bytes())  # Mismatches the key.
        node.send_sighup()
        node.wait_for(lambda: node.logged("keeping the current one"), "the log message")
        assert node.logged("the key does not match the certificate")
        assert node.serial(authority) == first

        active.file.write_bytes(original)
        authority.issue("renewed")
        node.send_sighup()
        node.wait_for(lambda: node.serial(authority) != first, "the new certificate")
        second = node.serial(authority)

        authority.issue("renewed")  # The node also reloads without SIGHUP.
        node.wait_for(lambda: node.serial(authority) != second, "the newest certificate")
        assert client.get("k") == b"v"  # The existing connection still works.


@pytest.mark.parametrize(
    ("cert", "key", "expected"),
    [
        ("node.pem", None, "requires both"),
        ("missing.pem", "node.key", "missing.pem: No such file"),
        ("node.key", "node.key", "node.key: no usable PEM certificate"),
        ("node.pem", "node.pem", "node.pem: no PEM private key"),
        ("node.pem", "ca.key", "ca.key: the key does not match the certificate"),
        ("node.pem", "locked.key", "locked.key: keys with a passphrase"),
        ("node.pem", "open.key", "chmod 600"),
    ],
)
def test_invalid_certificate_fails_startup(
    tmp_path: Path,
    authority: Authority,
    certificate: Certificate,
    cert: str,
    key: str | None,
    expected: str,
) -> None:
    if key == "locked.key":
        args = ("-aes256", "-passout", "pass:secret", "-out", authority.directory / key)
        subprocess.run(["openssl", "pkey", "-in", certificate.key, *args], check=True)
    if key == "open.key":
        (authority.directory / key).write_bytes(certificate.key.read_bytes())
        (authority.directory / key).chmod(0o666)
    flags: list[str | Path] = ["--tls-cert-file", authority.directory / cert]
    flags += ["--tls-key-file", authority.directory / key] if key else []
    command = [find_binary("kvstore"), "--port", "0", "--data-dir", tmp_path / "data", *flags]
    result = subprocess.run(command, capture_output=True, text=True, timeout=30)
    assert (result.returncode, len(result.stderr.splitlines())) == (2, 1)
    assert expected in result.stderr
