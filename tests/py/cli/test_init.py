"""The files that `kvcluster init` writes."""

import shlex
import shutil
import subprocess
import tomllib
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
import yaml
from typer.testing import CliRunner

from kvcluster.certificates import Certificate
from kvcluster.cli.app import app
from kvcluster.native.binaries import find_binary

OUT = Path("kvcluster-config")


@pytest.fixture(autouse=True)
def working_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def init(arguments: str) -> None:
    result = CliRunner().invoke(app, f"init {arguments}", catch_exceptions=False)
    assert result.exit_code == 0, result.output


def settings(node: int) -> dict[str, Any]:
    config = OUT / f"node-{node}/node.toml"
    subprocess.run([find_binary("kvstore"), "--config", config, "--check"], check=True)
    return tomllib.loads(config.read_text())


def contents() -> dict[Path, str]:
    return {file: file.read_text() for file in OUT.rglob("*") if file.is_file()}


def test_server_accepts_config_for_each_kind_of_host() -> None:
    init("kv1.example,10.0.0.2:7000 fd00::3")
    assert [settings(node)["host"] for node in (1, 2, 3)] == ["0.0.0.0", "10.0.0.2", "fd00::3"]
    assert settings(1)["peers"] == ["2@10.0.0.2:7000", "3@[fd00::3]:9001"]
    assert "tls-ca-file" not in settings(1)


def test_every_node_has_a_data_directory_and_the_timeouts_of_the_chart(repository: Path) -> None:
    init("a b c")
    init("--add d")
    chart = yaml.safe_load((repository / "deploy/helm/kvcluster/values.yaml").read_text())
    expected = {name: chart["settings"][name] for name in ("election-timeout-ms", "heartbeat-ms")}
    for node in (1, 4):
        assert settings(node).items() >= (expected | {"data-dir": "data"}).items()


def test_suggested_proxy_has_every_node_and_its_own_files() -> None:
    output = CliRunner().invoke(app, "init 10.0.0.1 10.0.0.2:7000 fd00::3").output
    words = shlex.split(output.splitlines()[-1])
    flags = dict(zip(words[2::2], words[3::2], strict=True))
    assert flags.keys() <= set(CliRunner().invoke(app, "proxy --help").output.split())
    assert flags.pop("--nodes") == "10.0.0.1:9001,10.0.0.2:7000,[fd00::3]:9001"
    assert [settings(node)["http-port"] for node in (1, 2, 3)] == [9101, 7100, 9101]
    assert {OUT / file for file in flags.values()} == set((OUT / "proxy").iterdir())


@pytest.mark.parametrize("is_from_0_7", [False, True])
def test_proxy_certificate_has_only_the_shared_names(is_from_0_7: bool) -> None:
    init("a b c --san redis")
    certificate = Certificate.at(OUT / "proxy", "proxy")
    assert certificate.hosts() == ["localhost", "127.0.0.1", "redis"]
    if is_from_0_7:
        shutil.rmtree(OUT / "proxy")
    init("--renew --san cache")
    assert certificate.hosts() == ["localhost", "127.0.0.1", "redis", "cache"]
    assert (OUT / "proxy/ca.pem").read_text() == (OUT / "ca/ca.pem").read_text()


def test_repeated_host_gets_next_port() -> None:
    init("localhost localhost localhost")
    assert [settings(node)["port"] for node in (1, 2, 3)] == [9001, 9002, 9003]


def test_secrets_are_private_and_go_only_where_needed() -> None:
    init("a b c")
    assert not [path for path in (OUT, *OUT.rglob("*")) if path.stat().st_mode & 0o077]
    texts = list(contents().values())
    names = ("ca/ca.key", "node-1/node.key", "node-1/peer-secret", "node-1/password")
    assert [texts.count((OUT / name).read_text()) for name in names] == [1, 1, 3, 4]


@pytest.mark.parametrize(
    ("purpose", "file", "is_valid"),
    [
        ("sslserver", "node-1/node.pem", True),
        ("sslclient", "node-1/node.pem", True),
        ("sslserver", "proxy/proxy.pem", True),
        ("sslclient", "proxy/proxy.pem", True),
        ("sslclient", "client/client.pem", True),
        ("sslserver", "client/client.pem", False),
    ],
)
def test_strict_certificate_verification(purpose: str, file: str, is_valid: bool) -> None:
    init("a")
    verify = ["openssl", "verify", "-x509_strict", "-CAfile", "ca/ca.pem", "-purpose", purpose]
    assert (subprocess.call([*verify, file], cwd=OUT) == 0) == is_valid


def test_existing_files_are_not_overwritten() -> None:
    init("a b c")
    before = contents()
    with pytest.raises(ValueError, match="never overwrites"):
        init("a b c")
    assert contents() == before


def test_added_node_inherits_settings_and_shared_names() -> None:
    init("a b c --client-certs --san *.example")
    with (OUT / "node-1/node.toml").open("a") as config:
        config.write('memory-bytes = "1GiB"\n')
    init("--add d")
    expected = {"tls-ca-file": "ca.pem", "memory-bytes": "1GiB"}
    assert settings(4).items() >= (expected | {"join": "a:9001,b:9001,c:9001"}).items()
    hosts = Certificate.at(OUT / "node-4", "node").hosts()
    assert hosts == ["d", "localhost", "127.0.0.1", "*.example"]


def test_renewal_changes_only_leaf_certificates() -> None:
    init("a b c --san balancer")
    certificate = Certificate.at(OUT / "node-2", "node")
    before, hosts = contents(), certificate.hosts()
    init("--renew --valid-for 90d")
    changed = {file.name for file, text in contents().items() if text != before[file]}
    assert changed == {
        f"{name}.{kind}" for name in ("node", "proxy", "client") for kind in ("pem", "key")
    }
    assert certificate.hosts() == hosts
    assert (certificate.load().not_valid_after_utc - datetime.now(UTC)).days == 89


@pytest.mark.parametrize(("shell", "directory"), [("sh", OUT), ("bash", Path("moved here"))])
def test_environment_script_finds_its_files(shell: str, directory: Path) -> None:
    init("a b")
    OUT.rename(directory)
    script = f'. "{directory}/client/env.sh"; cd /; cat "$KVCLUSTER_PASSWORD_FILE"'
    password = subprocess.check_output([shell, "-euc", script], text=True)
    assert password == (directory / "node-1/password").read_text()


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("", "hosts are missing"),
        ("a:1 a:1", "another port"),
        ("a:1 a:101", "another port"),
        ("a:65500", "another port"),
        ("a:x", "invalid address"),
        ("0.0.0.0", "invalid host"),
        ("10.0.0.256", "invalid host"),
        ("a;b", "invalid host"),
        ("a --san b:1", "invalid host"),
        ("a --listen b", "expected an IP address"),
        ("a localhost", "loopback"),
        ("--add a", "must contain"),
        ("--add a --client-certs", "only to a new cluster"),
        ("--renew a", "takes no hosts"),
    ],
)
def test_invalid_arguments_write_nothing(arguments: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        init(arguments)
    assert not OUT.exists()
