"""Creates the missing Secrets of a release. The argument is JSON from templates/secrets.yaml."""

import base64
import json
import os
import secrets
import ssl
import sys
import tempfile
from http import HTTPStatus
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

from kvcluster.certificates import Authority

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
CERTIFICATE_DAYS = 3650
EXTRA_NAMES = "kvcluster/extra-names"


def request(method: str, name: str, body: str | None = None) -> Any:
    connection = HTTPSConnection(
        os.environ["KUBERNETES_SERVICE_HOST"],
        int(os.environ["KUBERNETES_SERVICE_PORT"]),
        context=ssl.create_default_context(cafile=ACCOUNT / "ca.crt"),
        timeout=30,
    )
    headers = {
        "Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}",
        "Content-Type": "application/apply-patch+yaml",
    }
    namespace = (ACCOUNT / "namespace").read_text()
    connection.request(method, f"/api/v1/namespaces/{namespace}/secrets/{name}", body, headers)
    response = connection.getresponse()
    if method == "GET" and response.status == HTTPStatus.NOT_FOUND:
        return {}
    if response.status not in (HTTPStatus.OK, HTTPStatus.CREATED):
        sys.exit(f"{method} of the Secret {name} failed: {response.read().decode()}")
    return json.load(response)


def add(name: str, data: dict[str, str], *, force: bool = False, **metadata: dict[str, str]) -> Any:
    """Adds keys to a Secret, which may be new. Fails if another job has just added one of them.

    Without `force`, server-side apply never changes the values of another field manager. Unlike
    POST, it can also be restricted to the release's own Secrets.
    """
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, **metadata}}
    query = f"fieldManager=kvcluster-{secrets.token_hex(8)}{'&force=true' if force else ''}"
    result = request("PATCH", f"{name}?{query}", json.dumps(secret | {"data": data}))
    print(f"Created {', '.join(data)} in the Secret {name}")
    return result


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def create_passwords(name: str, keys: list[str], labels: dict[str, str]) -> None:
    existing = request("GET", name)
    if missing := [key for key in keys if key not in existing.get("data", {})]:
        # Hexadecimal secrets need no escaping in URLs and shells.
        data = {key: encode(secrets.token_hex(24)) for key in missing}
        add(name, data, labels={} if existing else labels)


def issue_certificates(name: str, hosts: list[str], members: str) -> dict[str, str]:
    with tempfile.TemporaryDirectory() as directory:
        authority = Authority(Path(directory))
        server = authority.issue(name, hosts=[*hosts, members], days=CERTIFICATE_DAYS)
        proxy = authority.issue(f"{name} proxy", hosts=hosts, days=CERTIFICATE_DAYS)
        client = authority.issue(f"{name} client", hosts=(), days=CERTIFICATE_DAYS)
        files = {"ca.crt": authority.file, "tls.crt": server.file, "tls.key": server.key}
        files |= {"client.crt": client.file, "client.key": client.key}
        files |= {"proxy.crt": proxy.file, "proxy.key": proxy.key}
        return {key: encode(file.read_text()) for key, file in files.items()}


def create_certificates(
    name: str, hosts: list[str], members: str, extra_names: list[str], labels: dict[str, str]
) -> None:
    """Stores all certificates in the server's Secret first, so that a retry can finish."""
    server_name, client_name = f"{name}-tls", f"{name}-client-tls"
    client, server = request("GET", client_name), request("GET", server_name)
    extra = ",".join(extra_names)
    if not server and not client:
        data = issue_certificates(name, hosts + extra_names, members)
        server = add(server_name, data, labels=labels, annotations={EXTRA_NAMES: extra})
    advice = f"Delete the Secrets {server_name} and {client_name} to get a new CA."
    if not server or not (client or "client.crt" in server["data"]):
        sys.exit(f"One of the two certificates is missing. {advice}")
    if server["metadata"].get("annotations", {}).get(EXTRA_NAMES, "") != extra:
        sys.exit(f"Changing tls.extraNames needs new certificates. {advice}")
    if not client:
        sources = {"ca.crt": "ca.crt", "tls.crt": "client.crt", "tls.key": "client.key"}
        add(client_name, {key: server["data"][old] for key, old in sources.items()}, labels=labels)
    copy_proxy_certificate(f"{name}-proxy-tls", server["data"], labels)


def copy_proxy_certificate(name: str, server: dict[str, str], labels: dict[str, str]) -> None:
    """Follows a new CA. With a CA of version 0.7.0, whose key is gone, it stores only `ca.crt`."""
    if request("GET", name).get("data", {}).get("ca.crt") != server["ca.crt"]:
        sources = {"ca.crt": "ca.crt", "tls.crt": "proxy.crt", "tls.key": "proxy.key"}
        data = {key: server[old] for key, old in sources.items() if old in server}
        add(name, data, force=True, labels=labels)


if __name__ == "__main__":
    plan = json.loads(sys.argv[1])
    create_passwords(f"{plan['name']}-auth", plan["keys"], plan["labels"])
    if "hosts" in plan:
        create_certificates(
            plan["name"], plan["hosts"], plan["members"], plan["extraNames"], plan["labels"]
        )
