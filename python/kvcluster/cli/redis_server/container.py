"""Lets the commands in a container find the node that `redis-server` has started there."""

import os
import re
from contextlib import suppress
from pathlib import Path

from kvcluster.admin.migration.redis_files import DATA_DIRECTORY
from kvcluster.cli.memory_file import memory_file
from kvcluster.cli.redis_server.addresses import local_host
from kvcluster.cli.redis_server.privileges import become

DEFAULT_PORT = "6379"


def in_image() -> bool:
    return os.environ.get("KVCLUSTER_IN_IMAGE", "").lower() in ("1", "yes", "true", "on")


def node_id() -> int | None:
    text = os.environ.get("KVSTORE_ID", "")
    if text and not re.fullmatch(r"0*[1-9][0-9]{0,17}", text):
        raise ValueError(f"KVSTORE_ID must be a positive integer, not {text!r}")
    return int(text) if text else None


def default_to_local_node(*, has_other_cluster: bool) -> None:
    """Sets KVCLUSTER_NODES and the variables of the credentials, unless the user has set them.

    Root becomes the node's user. Root lacks the capability to read the node's password in a
    container, and a later restore could not read a backup that root has written.
    """
    password_file = None
    if "KVCLUSTER_NODES" not in os.environ:
        flags = {"host": "127.0.0.1", "port": DEFAULT_PORT}  # The node may still be loading.
        if found := _find_node():
            process, flags = found
            owner = process.stat()
            if os.geteuid() == 0 and owner.st_uid != 0:
                become(owner.st_uid, owner.st_gid)
            file = flags.get("requirepass-file", os.environ.get("KVSTORE_REQUIREPASS_FILE", ""))
            password_file = file.replace("/proc/self", str(process))
        elif has_other_cluster:
            return
        _select_node(flags)
    if password := os.environ.get("REDISCLI_AUTH"):
        password_file = memory_file(password)
    if password_file:
        os.environ.setdefault("KVCLUSTER_PASSWORD_FILE", password_file)


def _select_node(flags: dict[str, str]) -> None:
    if "no-plain-port" not in flags or "unixsocket" not in flags:
        os.environ["KVCLUSTER_NODES"] = f"[{local_host(flags['host'])}]:{flags['port']}"
        return
    os.environ["KVCLUSTER_NODES"] = flags["unixsocket"]
    # The other members have only TLS too. Like Redis's replicas, use the node's own certificate.
    if "tls-ca-file" in flags:
        os.environ.setdefault("KVCLUSTER_CACERT", flags["tls-ca-file"])
    if "tls-cert-file" in flags and "KVCLUSTER_CERT" not in os.environ:
        os.environ.update(
            KVCLUSTER_CERT=flags["tls-cert-file"], KVCLUSTER_KEY=flags["tls-key-file"]
        )


def _find_node() -> tuple[Path, dict[str, str]] | None:
    """Returns the node's directory in /proc, and the flags that `start` has given it."""
    mounts = Path("/proc/self/mountinfo").read_bytes()
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # The process has exited.
            program, *words = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
            flags = dict(word.removeprefix("--").partition("=")[::2] for word in words)
            if (
                Path(program).name == "kvstore"
                and Path(flags.get("data-dir", "")).name == DATA_DIRECTORY
                and flags.get("host")
                and flags.get("port")
                # Containers may share their process IDs, but never their mounts.
                and (process / "mountinfo").read_bytes() == mounts
            ):
                return process, flags
    return None
