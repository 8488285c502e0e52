"""Runs the scripts with which the Helm chart gives its proxies a certificate."""

import base64
import json
import os
import runpy
import subprocess
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509

from kvcluster.native.binaries import find_binary
from tests.py.support.repository import ROOT

FILES = ROOT / "deploy/helm/kvcluster/files"
MEMBERS = "*.kv-peers.default.svc.cluster.local"


class Secrets(dict[str, dict[str, str]]):
    """The data of each Secret in a fake API server."""

    def run_job(self) -> None:
        create = runpy.run_path(str(FILES / "create_secrets.py"))["create_certificates"]
        create.__globals__["request"] = self._request
        create("kv", ["kv", "kv.default.svc"], MEMBERS, [], {})

    def certificate(self, name: str, key: str) -> x509.Certificate:
        return x509.load_pem_x509_certificate(base64.b64decode(self[name][key]))

    def hosts(self, name: str) -> list[str]:
        extensions = self.certificate(name, "tls.crt").extensions
        names = extensions.get_extension_for_class(x509.SubjectAlternativeName)
        return names.value.get_values_for_type(x509.DNSName)

    def _request(self, method: str, path: str, body: str | None = None) -> dict[str, Any]:
        name, _, query = path.partition("?")
        if method == "PATCH":
            data, current = json.loads(body or "")["data"], self.setdefault(name, {})
            assert "force=true" in query.split("&") or not data.keys() & current.keys()
            current |= data
        return {"metadata": {}, "data": self[name]} if name in self else {}


def test_proxies_get_a_certificate_that_cannot_pose_as_a_member() -> None:
    secrets = Secrets()
    secrets.run_job()
    assert secrets.hosts("kv-proxy-tls") == ["kv", "kv.default.svc"]
    assert secrets.hosts("kv-tls") == ["kv", "kv.default.svc", MEMBERS]
    assert secrets["kv-proxy-tls"].keys() == {"ca.crt", "tls.crt", "tls.key"}
    assert secrets["kv-tls"]["tls.key"] not in secrets["kv-proxy-tls"].values()
    before = json.dumps(secrets)
    secrets.run_job()
    assert json.dumps(secrets) == before


def test_existing_release_keeps_its_authority_until_it_is_replaced() -> None:
    old = {"ca.crt": "ca", "tls.crt": "certificate", "tls.key": "key"}
    secrets = Secrets({"kv-tls": dict(old), "kv-client-tls": dict(old)})
    secrets.run_job()
    assert secrets == {"kv-tls": old, "kv-client-tls": old, "kv-proxy-tls": {"ca.crt": "ca"}}
    for _ in range(2):
        del secrets["kv-tls"], secrets["kv-client-tls"]
        secrets.run_job()
        authority = secrets.certificate("kv-client-tls", "ca.crt")
        assert secrets.certificate("kv-proxy-tls", "ca.crt") == authority
        secrets.certificate("kv-proxy-tls", "tls.crt").verify_directly_issued_by(authority)


@pytest.mark.parametrize("has_certificate", [False, True])
def test_proxy_gets_tls_flags_only_with_a_certificate(
    tmp_path: Path, has_certificate: bool
) -> None:
    (tmp_path / ("tls.crt" if has_certificate else "ca.crt")).touch()
    (tmp_path / "kvcluster").write_text('#!/bin/sh\necho "$@"\n')
    (tmp_path / "kvcluster").chmod(0o700)
    script = (FILES / "start-proxy.sh").read_text().replace("/etc/kvcluster/tls", str(tmp_path))
    command = ["/bin/sh", "-c", script, "start-proxy.sh", "--status=1"]
    output = subprocess.check_output(command, env={"PATH": f"{tmp_path}:{os.defpath}"}, text=True)
    assert output.split()[:2] == ["proxy", "--status=1"]
    flags = {word.partition("=")[0] for word in output.split()[2:]}
    assert len(flags) == (3 if has_certificate else 0)
    help_text = subprocess.check_output([find_binary("kv_proxy"), "--help"], text=True)
    assert flags <= set(help_text.split())
