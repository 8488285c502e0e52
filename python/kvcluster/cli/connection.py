"""The options shared by all commands that connect to a cluster."""

import inspect
import os
import ssl
from collections.abc import Callable, Mapping
from dataclasses import dataclass, is_dataclass
from pathlib import Path
from typing import Annotated, Any, ClassVar

import typer

from kvcluster.cli.background import DEFAULT_DIRECTORY, BackgroundCluster
from kvcluster.cli.help_format import in_range
from kvcluster.client import Client

Seconds = Annotated[
    float, typer.Option(metavar="SECONDS", help="Time limit in seconds.", callback=in_range(0.001))
]


def _option(name: str, metavar: str, description: str, **extra: Any) -> Any:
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
        Path | None, _option("--password-file", "FILE", "File with the password on its first line.")
    ] = None
    ca: Annotated[
        Path | None, _option("--cacert", "FILE", "Use TLS and trust only this CA (PEM).")
    ] = None
    cert: Annotated[Path | None, _option("--cert", "FILE", "TLS client certificate (PEM).")] = None
    cert_key: Annotated[Path | None, _option("--key", "FILE", "Private key of --cert (PEM).")] = (
        None
    )

    def redis_options(self) -> dict[str, Any]:
        """Returns the equivalent redis-py options. Raises ValueError if a file is unusable."""
        return {"username": self.user, "password": self.password(), **self._tls_options()}

    def password(self) -> str | None:
        if (file := self.password_file) is None:
            return "" if self.user else None
        try:
            return file.read_text().partition("\n")[0]
        except OSError as error:
            raise ValueError(
                f"{self._prefix}password-file {file} cannot be read: {error.strerror}"
            ) from error
        except UnicodeDecodeError as error:
            raise ValueError(f"{self._prefix}password-file {file} is not a text file") from error

    def tls_context(self) -> ssl.SSLContext | None:
        """Returns None if no TLS option is given."""
        if self.cert_key and not self.cert:
            raise ValueError(f"{self._prefix}key needs {self._prefix}cert")
        if not (self.ca or self.cert):
            return None
        option = f"{self._prefix}cacert {self.ca}"
        try:
            context = ssl.create_default_context(cafile=self.ca)
            if self.cert:
                option = f"{self._prefix}cert {self.cert} or its key"
                context.load_cert_chain(self.cert, self.cert_key)
        except ssl.SSLError as error:
            raise ValueError(f"{option} is not a valid PEM file") from error
        except OSError as error:
            raise ValueError(f"{option} cannot be read: {error.strerror}") from error
        return context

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


@dataclass(frozen=True, kw_only=True)
class ConnectionOptions(Credentials):
    """Credentials, and the options that select a cluster."""

    directory: Annotated[
        Path | None,
        _option(
            "--dir", "DIR", "Directory of a cluster from kvcluster up. [default: data/cluster]"
        ),
    ] = None
    nodes: Annotated[str | None, _option("--nodes", "HOST:PORT,...", "Node addresses.")] = None
    port: Annotated[
        int | None,
        _option("--port", "PORT", "Port of a node on this machine.", callback=in_range(1, 65535)),
    ] = None

    def check_exclusive(self, others: Mapping[str, object]) -> None:
        """Raises ValueError if more than one option selects a cluster, counting `others`."""
        options = {**others, "--dir": self.directory, "--port": self.port, "--nodes": self.nodes}
        given = [name for name, value in options.items() if value is not None]
        if len(given) > 1:
            raise ValueError(f"{' and '.join(given)} are mutually exclusive")

    def addresses(self, *, include_stopped: bool = False) -> list[str]:
        """Returns the given addresses, or else those of the background cluster."""
        self.check_exclusive({})
        if self.port is not None:
            return [f"127.0.0.1:{self.port}"]
        if self.nodes is not None:
            return self.nodes.split(",")
        if self.ca or self.cert:
            raise ValueError("TLS needs --nodes or --port, because kvcluster up does not enable it")
        cluster = BackgroundCluster(self.directory or DEFAULT_DIRECTORY)
        return cluster.addresses(include_stopped=include_stopped)

    def client(self, timeout: float = 5.0) -> Client:
        return Client(self.addresses(), timeout=timeout, **self.redis_options())


def connects(command: Callable[..., None]) -> Callable[..., None]:
    """Expands each `Credentials` parameter of a command into one option per field of its class."""
    declared = inspect.signature(command, eval_str=True).parameters.values()
    groups = [parameter for parameter in declared if is_dataclass(parameter.annotation)]
    fields = {group.name: inspect.signature(group.annotation).parameters for group in groups}

    def run(**arguments: Any) -> None:
        for group in groups:
            values = {name: arguments.pop(f"{group.name}_{name}") for name in fields[group.name]}
            arguments[group.name] = group.annotation(**values)
        command(**arguments)

    parameters = [parameter for parameter in declared if parameter not in groups]
    for prefix, options in fields.items():
        parameters += [option.replace(name=f"{prefix}_{name}") for name, option in options.items()]
    run.__name__, run.__doc__ = command.__name__, command.__doc__
    run.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
    run.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
    return run
