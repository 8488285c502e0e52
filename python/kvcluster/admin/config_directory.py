"""The secrets, certificates and config files that `kvcluster init` writes.

    ca/       The certificate authority. Nodes and clients do not need it.
    node-N/   The contents of /etc/kvcluster on node N.
    proxy/    The certificate of the proxies. It does not list the nodes' own names.
    client/   Credentials for administrators and applications.

These files are the only state, so a node that is added later inherits manual edits.
"""

import ipaddress
import json
import re
import secrets
import shlex
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kvcluster.admin.safe_path import private_directory
from kvcluster.certificates import Authority, Certificate, write_private
from kvcluster.client.directory import (
    DEFAULT_PORT,
    HTTP_PORT_OFFSET,
    Address,
    format_address,
    parse_address,
)
from kvcluster.text.files import without_byte_order_mark

_MAX_PORT = 65535
_INSTALL_DIRECTORY = "/etc/kvcluster"
_HOST_NAME = re.compile(r"(?![0-9.]+$)\w[\w-]{0,62}(\.\w[\w-]{0,62})*", re.ASCII)
_SECRETS = ("password", "peer-secret")
_SECURITY_SETTINGS = {
    "requirepass-file": "password",
    "peer-secret-file": "peer-secret",
    "tls-cert-file": "node.pem",
    "tls-key-file": "node.key",
}
# The Helm chart's values. Unlike the defaults of kvstore, they tolerate pauses on shared hosts.
_TIMEOUTS = {"election-timeout-ms": "500ms-1s", "heartbeat-ms": "100ms"}
_NOT_INHERITED = re.compile(
    r"id|host|advertise.*|(.*-)?port|peers|join|replaces|bootstrap|primary|priority|data-dir"
)


@dataclass(frozen=True, slots=True)
class Node:
    id: int
    address: Address
    directory: Path

    @property
    def config(self) -> Path:
        return self.directory / "node.toml"

    @property
    def certificate(self) -> Certificate:
        return Certificate.at(self.directory, "node")


@dataclass(frozen=True, kw_only=True)
class ConfigDirectory:
    """Writes the files. Its methods raise ValueError before they write if an argument is invalid.

    Attributes:
        days: Validity period of new certificates.
        names: Additional names for new certificates of nodes and proxies.
        listen: The address that new nodes listen on, instead of one derived from their host.
    """

    path: Path
    days: float
    names: Sequence[str] = ()
    listen: str | None = None

    def __post_init__(self) -> None:
        for name in self.names:
            _check_host(name.removeprefix("*."))
        if self.listen is not None and _ip(self.listen) is None:
            raise ValueError(f"--listen {self.listen}: expected an IP address such as 0.0.0.0")

    @property
    def client(self) -> Path:
        return self.path / "client"

    @property
    def proxy(self) -> Path:
        return self.path / "proxy"

    def create(self, hosts: Sequence[str], *, client_certs: bool) -> list[Node]:
        """Writes the files of a new cluster."""
        nodes = self._plan(hosts, existing=[])
        if any(private_directory(self.path, create=True).iterdir()):
            raise ValueError(
                f"{self.path} is not empty, and init never overwrites secrets. Use another --out, "
                "--add to add a node, or --renew to renew the certificates"
            )
        write_private(self.path / ".gitignore", "*\n")
        authority = Authority(self.path / "ca")
        # Hexadecimal secrets need no escaping in URLs and shells.
        files = {name: f"{secrets.token_hex(32)}\n" for name in _SECRETS}
        files["ca.pem"] = authority.file.read_text()
        shared: dict[str, Any] = {**_TIMEOUTS, **_SECURITY_SETTINGS}
        if client_certs:
            shared["tls-ca-file"] = "ca.pem"
        for node in nodes:
            peers = [f"{peer.id}@{format_address(peer.address)}" for peer in nodes if peer != node]
            self._write_node(node, {"peers": peers, **shared} if peers else shared, files)
            self._issue(authority, node, ["localhost", "127.0.0.1"])
        _write_directory(self.client, {name: files[name] for name in ("password", "ca.pem")})
        self._issue_client(authority)
        self._issue_proxy(authority, nodes[0])
        self._write_environments(nodes)
        return nodes

    def add(self, hosts: Sequence[str]) -> list[Node]:
        """Writes the files of joining nodes, with the secrets and settings of the first node."""
        authority, existing = self._open()
        nodes = self._plan(hosts, existing)
        first = existing[0]
        files = {name: (first.directory / name).read_text() for name in (*_SECRETS, "ca.pem")}
        settings = {"join": _address_list(existing)} | {
            name: value
            for name, value in _read_settings(first.config).items()
            if not _NOT_INHERITED.fullmatch(name)
        }
        names = _shared_names(first)
        for node in nodes:
            self._write_node(node, settings, files)
            self._issue(authority, node, names)
        self._write_environments(existing + nodes)
        return nodes

    def renew(self) -> list[Node]:
        """Replaces the certificates and keys of nodes, proxy and client. Keeps the CA."""
        authority, nodes = self._open()
        for node, names in [(node, node.certificate.hosts()) for node in nodes]:
            self._issue(authority, node, names)
        self._issue_client(authority)
        self._issue_proxy(authority, nodes[0])
        return nodes

    def _open(self) -> tuple[Authority, list[Node]]:
        configs = list(self.path.glob("node-*/node.toml"))
        if not (configs and self.client.is_dir() and (self.path / "ca" / "ca.pem").exists()):
            raise ValueError(
                f"{self.path} must contain the ca, client and node directories that kvcluster init "
                "wrote. Give their location with --out"
            )
        private_directory(self.path)
        nodes = sorted(map(_read_node, configs), key=lambda node: node.id)
        return Authority(self.path / "ca"), nodes

    def _plan(self, hosts: Sequence[str], existing: Sequence[Node]) -> list[Node]:
        nodes = list(existing)
        for text in hosts:
            host, _ = parse_address(text, DEFAULT_PORT)
            _check_host(host)
            taken = [node.address[1] for node in nodes if node.address[0] == host]
            _, port = parse_address(text, max(taken) + 1 if taken else DEFAULT_PORT)
            if port + HTTP_PORT_OFFSET > _MAX_PORT or any(
                abs(port - other) in (0, HTTP_PORT_OFFSET) for other in taken
            ):
                raise ValueError(
                    f"{text} needs ports {port} and {port + HTTP_PORT_OFFSET} (HTTP), but one of "
                    f"them belongs to another node or exceeds {_MAX_PORT}. Choose another port"
                )
            node_id = nodes[-1].id + 1 if nodes else 1
            nodes.append(Node(node_id, (host, port), self.path / f"node-{node_id}"))
        if len({is_loopback(node.address[0]) for node in nodes}) > 1:
            raise ValueError(
                "other machines cannot reach a loopback address. Use one for all nodes or for none"
            )
        return nodes[len(existing) :]

    def _write_node(self, node: Node, shared: Mapping[str, Any], files: Mapping[str, str]) -> None:
        host, port = node.address
        settings = {
            "id": node.id,
            "host": self.listen or _listen_address(host),
            "advertise": host,
            "port": port,
            "http-port": port + HTTP_PORT_OFFSET,
            "data-dir": "data",
            **shared,
        }
        config = "# See kvstore --help for all settings. Paths are relative to this file.\n"
        config += "".join(f"{name} = {json.dumps(value)}\n" for name, value in settings.items())
        _write_directory(node.directory, {**files, node.config.name: config})

    def _issue(self, authority: Authority, node: Node, names: Sequence[str]) -> None:
        hosts = [node.address[0], *names, *self.names]
        authority.issue("node", hosts=hosts, days=self.days, directory=node.directory)

    def _issue_client(self, authority: Authority) -> None:
        authority.issue("client", hosts=(), days=self.days, directory=self.client)

    def _issue_proxy(self, authority: Authority, first: Node) -> None:
        """Also creates the directory, which version 0.7.0 did not write."""
        if not self.proxy.exists():
            _write_directory(self.proxy, {"ca.pem": (first.directory / "ca.pem").read_text()})
        current = Certificate.at(self.proxy, "proxy")
        names = current.hosts() if current.file.exists() else _shared_names(first)
        authority.issue("proxy", hosts=[*names, *self.names], days=self.days, directory=self.proxy)

    def _write_environments(self, nodes: Sequence[Node]) -> None:
        installed = _environment(nodes, _INSTALL_DIRECTORY, "node")
        for node in nodes:
            write_private(node.directory / "client.env", "\n".join([*installed, ""]))
        script = self.client / "env.sh"
        lines = [
            "# Source this file to connect kvcluster and kv_client to the cluster.",
            "# Bash and Zsh find this directory after a move. For other shells, edit this path.",
            f"kvcluster_script={shlex.quote(str(script.absolute()))}",
            'if [ -n "${ZSH_VERSION:-}" ]; then kvcluster_script=$0; fi',
            'kvcluster_dir=$(dirname "$(realpath "${BASH_SOURCE:-$kvcluster_script}")")',
            *(f"export {line}" for line in _environment(nodes, '"$kvcluster_dir"', "client")),
            "unset kvcluster_script kvcluster_dir",
        ]
        write_private(script, "\n".join([*lines, ""]))


def is_loopback(host: str) -> bool:
    address = _ip(host)
    return address.is_loopback if address else host == "localhost"


def _shared_names(node: Node) -> list[str]:
    """Returns the names in the node's certificate that are not specific to that node."""
    hosts = node.certificate.hosts()
    return [name for name in hosts if name != node.address[0] or is_loopback(name)]


def _ip(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(host)
    except ValueError:
        return None


def _check_host(host: str) -> None:
    address = _ip(host)
    if address.is_unspecified or "%" in host if address else not _HOST_NAME.fullmatch(host):
        raise ValueError(
            f"invalid host {host!r}. Give a name or IP address that clients can connect to, such "
            "as kv1.example.com or 10.0.0.1"
        )


def _listen_address(host: str) -> str:
    if _ip(host):
        return host
    # A machine often resolves its own name to a loopback address.
    return "127.0.0.1" if is_loopback(host) else "0.0.0.0"


def _address_list(nodes: Sequence[Node]) -> str:
    return ",".join(format_address(node.address) for node in nodes)


def _environment(nodes: Sequence[Node], directory: str, certificate: str) -> list[str]:
    return [
        f"KVCLUSTER_NODES={_address_list(nodes)}",
        f"KVCLUSTER_PASSWORD_FILE={directory}/password",
        f"KVCLUSTER_CACERT={directory}/ca.pem",
        f"KVCLUSTER_CERT={directory}/{certificate}.pem",
        f"KVCLUSTER_KEY={directory}/{certificate}.key",
    ]


def _write_directory(directory: Path, files: Mapping[str, str]) -> None:
    directory.mkdir(mode=0o700)
    for name, content in files.items():
        write_private(directory / name, content)


def _read_settings(config: Path) -> dict[str, Any]:
    try:
        return tomllib.loads(without_byte_order_mark(config.read_bytes(), config).decode())
    except (tomllib.TOMLDecodeError, UnicodeDecodeError) as error:
        raise ValueError(f"{config} is not valid TOML: {error}") from error


def _read_node(config: Path) -> Node:
    settings = _read_settings(config)
    try:
        address = parse_address((settings["advertise"], settings["port"]))
        return Node(int(settings["id"]), address, config.parent)
    except KeyError as error:
        raise ValueError(f"{config} lacks the setting {error}") from error
