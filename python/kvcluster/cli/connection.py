"""The options shared by all commands that connect to a cluster."""

import inspect
import os
import socket
import ssl
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, is_dataclass, replace
from pathlib import Path
from typing import Annotated, Any, ClassVar, Self

import typer

from kvcluster.admin.tls_connection import TlsConnection
from kvcluster.cli.background import DEFAULT_DIRECTORY, BackgroundCluster
from kvcluster.cli.help_format import in_range
from kvcluster.cli.memory_file import is_memory_file
from kvcluster.cli.redis_server import container
from kvcluster.cli.units import duration_option
from kvcluster.client.directory import DEFAULT_PORT, Address, format_address, parse_address
from kvcluster.client.sync import Client
from kvcluster.text.secret_text import parse_secrets

Seconds = Annotated[float, duration_option("Time limit, in seconds or with a unit: 500ms, 2m.")]

NODES_VARIABLE = "KVCLUSTER_NODES"
_FLAGS = {
    "user": "user",
    "password_file": "password-file",
    "ca": "cacert",
    "cert": "cert",
    "cert_key": "key",
}


def typed_address(text: str, default_port: int = DEFAULT_PORT) -> Address:
    """Also refuses the numbers that the resolver misreads, such as 9001 and 10.0.0.010."""
    host, port = parse_address(text, default_port)
    with suppress(OSError, UnicodeError):
        if port and (meaning := socket.inet_ntoa(socket.inet_aton(host))) != host:
            raise ValueError(
                f"invalid host {host!r}, which would mean {meaning}. Give a host name, or four "
                "numbers without leading zeros, as in 10.0.0.1:9001"
            )
    return host, port


def _variable(flag: str) -> str:
    return f"KVCLUSTER_{flag.upper().replace('-', '_')}"


def _environment() -> dict[str, Any]:
    """Returns the fields of `Credentials` that the environment sets."""
    return {
        field: value if field == "user" else Path(value)
        for field, flag in _FLAGS.items()
        if (value := os.environ.get(_variable(flag)))
    }


def _option(name: str, metavar: str, description: str, **extra: Any) -> Any:
    if (flag := name.removeprefix("--")) in (*_FLAGS.values(), "nodes"):
        description += f" [env: {_variable(flag)}]"
    return typer.Option(
        name, metavar=metavar, help=description, rich_help_panel="Connection", **extra
    )


@dataclass(frozen=True, kw_only=True)
class Credentials:
    """Options for authentication and TLS."""

    _prefix: ClassVar[str] = "--"

    user: Annotated[
        str | None, _option("--user", "NAME", "User name. [default: the user named `default`]")
    ] = None
    password_file: Annotated[
        Path | None, _option("--password-file", "FILE", "File with the password.")
    ] = None
    ca: Annotated[
        Path | None, _option("--cacert", "FILE", "Use TLS and trust only this CA (PEM).")
    ] = None
    cert: Annotated[Path | None, _option("--cert", "FILE", "TLS client certificate (PEM).")] = None
    cert_key: Annotated[Path | None, _option("--key", "FILE", "Private key of --cert (PEM).")] = (
        None
    )

    def with_environment(self) -> Self:
        """Takes the options that were not given from the environment."""
        values = _environment()
        return replace(self, **{name: values[name] for name in values if not getattr(self, name)})

    def is_from_environment(self, field: str) -> bool:
        return (field, getattr(self, field)) in _environment().items()

    def redis_options(self) -> dict[str, Any]:
        """Returns the equivalent redis-py options. Raises ValueError if a file is unusable."""
        return {"username": self.user, "password": self.password(), **self._tls_options()}

    def password(self) -> str | None:
        if (file := self.password_file) is None:
            return "" if self.user else None
        try:
            with file.open("rb") as stream:
                text = stream.read().decode(errors="surrogateescape")
                return text if is_memory_file(stream) else parse_secrets(text)[0]
        except OSError as error:
            raise ValueError(
                f"{self._origin('password_file')} {file} cannot be read: {error.strerror}"
            ) from error
        except ValueError as error:
            raise ValueError(f"{self._origin('password_file')} {file}: {error}") from error

    def tls_context(self) -> ssl.SSLContext | None:
        """Returns None if no TLS option is given."""
        if self.cert_key and not self.cert:
            raise ValueError(f"{self._origin('cert_key')} needs {self._prefix}cert")
        if not (self.ca or self.cert):
            if self.is_from_environment("password_file") and os.getenv(_variable("cacert")) == "":
                raise ValueError(
                    f"{_variable('cacert')} is empty. Set it, or unset it to send the password "
                    "without TLS"
                )
            return None
        option = f"{self._origin('ca')} {self.ca}"
        try:
            context = ssl.create_default_context(cafile=self.ca)
            if self.cert:
                option = f"{self._origin('cert')} {self.cert} or its key"
                context.load_cert_chain(self.cert, self.cert_key)
        except ssl.SSLError as error:
            raise ValueError(f"{option} is not a valid PEM file") from error
        except OSError as error:
            raise ValueError(f"{option} cannot be read: {error.strerror}") from error
        return context

    def _origin(self, field: str) -> str:
        """Returns the variable or flag that set a field, for error messages."""
        flag = _FLAGS[field]
        return _variable(flag) if self.is_from_environment(field) else self._prefix + flag

    def _tls_options(self) -> dict[str, Any]:
        # redis-py would report a bad file as a connection error of every node.
        if self.tls_context() is None:
            return {}
        if self.ca:
            # redis-py always adds OpenSSL's default CAs, so replace them for this process.
            os.environ.update(SSL_CERT_FILE=str(self.ca), SSL_CERT_DIR=os.devnull)
        files = {"ssl_ca_certs": self.ca, "ssl_certfile": self.cert, "ssl_keyfile": self.cert_key}
        return {"ssl": True, **{name: str(file) for name, file in files.items() if file}}


@dataclass(frozen=True, kw_only=True)
class SourceCredentials(Credentials):
    """The same options for the source of a migration."""

    _prefix = "--source-"

    user: Annotated[str | None, _option("--source-user", "NAME", "User name at the source.")] = None
    password_file: Annotated[
        Path | None, _option("--source-password-file", "FILE", "File with the source's password.")
    ] = None
    ca: Annotated[
        Path | None, _option("--source-cacert", "FILE", "CA of the source's TLS certificate (PEM).")
    ] = None
    cert: Annotated[
        Path | None,
        _option("--source-cert", "FILE", "TLS client certificate for the source (PEM)."),
    ] = None
    cert_key: Annotated[
        Path | None, _option("--source-key", "FILE", "Private key of --source-cert (PEM).")
    ] = None

    def with_environment(self) -> Self:
        return self  # The cluster's credentials must not be sent to the source.


@dataclass(frozen=True, kw_only=True)
class ConnectionOptions(Credentials):
    """Credentials, and the options that select a cluster."""

    directory: Annotated[
        Path | None,
        _option(
            "--dir", "DIR", "Directory of a cluster from kvcluster up. [default: data/cluster]"
        ),
    ] = None
    nodes: Annotated[
        str | None, _option("--nodes", "HOST:PORT,...", "Node addresses. The default port is 9001.")
    ] = None
    port: Annotated[
        int | None,
        _option("--port", "PORT", "Port of a node on this machine.", callback=in_range(1, 65535)),
    ] = None

    def with_environment(self) -> Self:
        if self.directory and os.environ.get(NODES_VARIABLE):
            return self  # The environment describes another cluster.
        return super().with_environment()

    def check_exclusive(self, others: Mapping[str, object]) -> None:
        """Raises ValueError if more than one option selects a cluster, counting `others`."""
        options = {**others, "--dir": self.directory, "--port": self.port, "--nodes": self.nodes}
        given = [name for name, value in options.items() if value is not None]
        if len(given) > 1:
            raise ValueError(f"{' and '.join(given)} are mutually exclusive")

    def background_cluster(self) -> BackgroundCluster | None:
        """Returns the cluster from `kvcluster up`, or None if addresses select the cluster."""
        self.check_exclusive({})
        if self.port is not None or self.nodes is not None:
            return None
        if self.directory is None and NODES_VARIABLE in os.environ:
            if not os.environ[NODES_VARIABLE]:
                raise ValueError(
                    f"{NODES_VARIABLE} is empty. Set it, or unset it to use the cluster of "
                    "kvcluster up"
                )
            return None
        if self.ca or self.cert:
            raise ValueError("TLS needs --nodes or --port, because kvcluster up does not enable it")
        return BackgroundCluster(self.directory or DEFAULT_DIRECTORY)

    def addresses(self, *, include_stopped: bool = False) -> list[str]:
        """Returns the given addresses, or else those of the background cluster."""
        if cluster := self.background_cluster():
            return cluster.addresses(include_stopped=include_stopped)
        if self.port is not None:
            return [f"127.0.0.1:{self.port}"]
        nodes = os.environ[NODES_VARIABLE] if self.nodes is None else self.nodes
        if "://" in nodes:  # The message omits the URL, which may contain a password.
            raise ValueError(f"--nodes and {NODES_VARIABLE} take HOST:PORT,... instead of a URL")
        return [format_address(typed_address(node.strip())) for node in nodes.split(",")]

    def client(self, timeout: float = 5.0) -> Client:
        """Unlike `redis_options`, leaves the system's CAs in place for object storage."""
        options: dict[str, Any] = {"nodes": self.addresses(), "timeout": timeout}
        if self.tls_context():
            options.update(connection_class=TlsConnection, make_context=self.tls_context)
        return Client.from_url("redis://", username=self.user, password=self.password(), **options)


def connects(command: Callable[..., None]) -> Callable[..., None]:
    """Expands each `Credentials` parameter of a command into one option per field of its class."""
    declared = inspect.signature(command, eval_str=True).parameters.values()
    groups = [parameter for parameter in declared if is_dataclass(parameter.annotation)]
    fields = {group.name: inspect.signature(group.annotation).parameters for group in groups}

    def run(**arguments: Any) -> None:
        if container.in_image():
            container.default_to_local_node(has_other_cluster=os.access(DEFAULT_DIRECTORY, os.F_OK))
        for group in groups:
            values = {name: arguments.pop(f"{group.name}_{name}") for name in fields[group.name]}
            arguments[group.name] = group.annotation(**values).with_environment()
        command(**arguments)

    parameters = [parameter for parameter in declared if parameter not in groups]
    for prefix, options in fields.items():
        parameters += [option.replace(name=f"{prefix}_{name}") for name, option in options.items()]
    run.__name__, run.__doc__ = command.__name__, command.__doc__
    run.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
    run.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
    return run
