"""Translates the settings that say where a node listens."""

import os
import zlib
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from kvcluster.cli.redis_server import addresses
from kvcluster.cli.redis_server.container import DEFAULT_PORT, in_image

_TLS_FILES = {
    "tls-cert-file": "tls-cert-file",
    "tls-key-file": "tls-key-file",
    "tls-ca-cert-file": "tls-ca-file",
}


def listener_flags(values: Mapping[str, str], variable: Callable[[str], str]) -> dict[str, str]:
    """Returns the flags of `kvstore`. The image's commands also read them.

    Args:
        values: Redis's settings.
        variable: Returns the KVSTORE_* variable that applies if a setting is not given.
    """
    # Redis changes to its directory before it opens any file.
    directory = Path(values.get("dir", ".")).resolve()
    has_hosts = values.get("bind") != ""
    flags = {
        "host": addresses.host_flag(values.get("bind", "") if has_hosts else "127.0.0.1")
        or variable("HOST")
        or addresses.ALL_INTERFACES,
        "port": values.get("port") or variable("PORT") or DEFAULT_PORT,
    }
    tls_port = values.get("tls-port") or variable("TLS_PORT") or "0"
    if has_hosts and tls_port != "0":
        flags |= {"tls-port": tls_port} | _tls_flags(values, variable, directory)
    if path := values.get("unixsocket", variable("UNIXSOCKET")):
        flags["unixsocket"] = str(directory / path)
        flags["unixsocketperm"] = _mode(values.get("unixsocketperm") or variable("UNIXSOCKETPERM"))
        if values.get("unixsocketgroup"):
            raise ValueError(
                "unixsocketgroup is not supported. Give the socket's directory that group and the "
                "setgid bit instead"
            )
    if variable("NO_PLAIN_PORT"):
        raise ValueError("KVSTORE_NO_PLAIN_PORT does not apply to redis-server. Set port to 0")
    for name in ("KVSTORE_TLS_PORT", "KVSTORE_UNIXSOCKET"):  # A setting may have turned them off.
        os.environ.pop(name, None)
    if values.get("port") == "0" or not has_hosts:
        flags["no-plain-port"] = "yes"
        if not flags.keys() & {"tls-port", "unixsocket"}:
            raise ValueError(
                "the node would not listen anywhere. Set unixsocket, or set port or tls-port and "
                "do not leave bind empty"
            )
    return flags


def command_socket_flags(flags: Mapping[str, str], data_dir: Path) -> dict[str, str]:
    """Gives the image's commands a way into a node whose ports all need TLS.

    The container may have no client certificate. Only the node's user can open this socket, and
    that user can read the data anyway. Call this function as that user.
    """
    if not in_image() or _has_plain_port(flags) or "unixsocket" in flags:
        return {}
    import tempfile  # Too slow for every start.

    name = f"kvcluster-{zlib.crc32(bytes(data_dir)):08x}.sock"
    try:
        directory = Path(tempfile.gettempdir())
    except FileNotFoundError:  # The container is read-only.
        directory = data_dir.parent
    return {"unixsocket": str(directory / name), "unixsocketperm": "700"}


def publish_address(flags: Mapping[str, str]) -> None:
    """Tells the image's healthcheck.sh where the node listens, also in a read-only container."""
    socket = "" if _has_plain_port(flags) else flags["unixsocket"]
    line = os.fsencode(f"{addresses.local_host(flags['host'])} {flags['port']} {socket}\n")
    # Containers may share these directories, but each has its own root file system.
    name = f"kvcluster-{Path('/').stat().st_dev}-{zlib.crc32(line):08x}.address"
    for directory in (os.environ.get("TMPDIR") or "/dev/shm", "/dev/shm", "/tmp"):
        with suppress(OSError):
            # The file of an earlier start has the same content, and may belong to another user.
            with suppress(FileExistsError), Path(directory, name).open("xb") as file:
                os.fchmod(file.fileno(), 0o644)
                file.write(line)
            return


def _has_plain_port(flags: Mapping[str, str]) -> bool:
    has_tls = os.environ.get("KVSTORE_TLS_CERT_FILE") and "tls-port" not in flags
    return "no-plain-port" not in flags and not has_tls


def _mode(given: str) -> str:
    """Redis leaves mode 0 to the umask, but `kvstore` replaces its umask."""
    if given.strip("0"):
        return given
    os.umask(umask := os.umask(0o077))
    return f"{0o777 & ~umask:o}" if ~umask & 0o022 else "0"  # Only write access admits a client.


def _tls_flags(
    values: Mapping[str, str], variable: Callable[[str], str], directory: Path
) -> dict[str, str]:
    flags = {
        "tls-auth-clients": values.get("tls-auth-clients") or variable("TLS_AUTH_CLIENTS") or "yes"
    }
    for name, flag in _TLS_FILES.items():
        if values.get(name):
            flags[flag] = str(directory / values[name])
        elif file := variable(flag.upper().replace("-", "_")):
            flags[flag] = str(Path(file).absolute())
    verifies = flags["tls-auth-clients"] != "no"
    problems = {
        "tls-port needs tls-cert-file and tls-key-file": (
            "tls-cert-file" not in flags or "tls-key-file" not in flags
        ),
        "clients need a certificate. Set tls-ca-cert-file, or set tls-auth-clients to no": (
            verifies and "tls-ca-file" not in flags
        ),
        "tls-ca-cert-dir is not supported. Put all its certificates into tls-ca-cert-file": (
            verifies and values.get("tls-ca-cert-dir")
        ),
        "tls-key-file-pass is not supported. Decrypt the key": values.get("tls-key-file-pass"),
        "tls-auth-clients-user is not supported. Let the clients log in with AUTH": (
            values.get("tls-auth-clients-user", "off") != "off"
        ),
        "tls-protocols must include TLSv1.2, because a node always accepts TLS 1.2 and 1.3": (
            "tlsv1.2" not in (values.get("tls-protocols") or "tlsv1.2")
        ),
    }
    if found := [message for message, applies in problems.items() if applies]:
        raise ValueError("\n".join(found))
    return flags
