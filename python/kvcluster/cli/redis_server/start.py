"""Prepares the data directory and the flags, and replaces this process with `kvstore`."""

import json
import os
import re
import signal
import socket
import sys
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import kvcluster
from kvcluster.admin.migration.first_start import load_redis_files
from kvcluster.admin.migration.redis_files import (
    DATA_DIRECTORY,
    NEEDS_PASSWORD,
    RedisFiles,
    is_own_dump,
)
from kvcluster.admin.migration.start_plan import LoadFailed, StartOptions
from kvcluster.cli.escaping import printable
from kvcluster.cli.memory_file import memory_file
from kvcluster.cli.redis_server import addresses, persistence, users, variables, volume
from kvcluster.cli.redis_server.container import in_image, node_id
from kvcluster.cli.redis_server.listeners import (
    command_socket_flags,
    listener_flags,
    publish_address,
)
from kvcluster.cli.redis_server.privileges import drop_privileges
from kvcluster.cli.redis_server.settings import TRANSLATED, interpret
from kvcluster.cli.redis_server.syntax import Directive, parse_file, parse_options
from kvcluster.native.binaries import find_binary

USAGE = """\
Usage: kvcluster redis-server [redis.conf] [-] [--name value ...]

Run one node with Redis's settings. "-" reads them from standard input. Options override files.
The node listens on port 6379 of all interfaces, and stores its data in ./kvcluster.
Outside the container image, clients on other machines need --requirepass or --protected-mode no.
KVSTORE_* variables set the other settings of the node (see kvstore --help).

Examples:
  kvcluster redis-server --requirepass secret --maxmemory 1gb
  kvcluster redis-server /etc/redis/redis.conf --port 6380"""

_REDIS_VERSION = "7.4.0"  # As in INFO.
_MAX_CONNECTIONS = 1_000_000  # The limit of --max-connections.
_STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)
_COMPOSE_RUN = "docker compose run --rm redis"
_COMPOSE_ADVICE = (
    "\nEnd the restarts first with `docker compose stop redis`, and use your service's name for "
    f"`redis`. `{_COMPOSE_RUN} sh` opens a shell with these files"
)
_FILE_NAMES = {
    "dbfilename": "dump.rdb",
    "appendfilename": "appendonly.aof",
    "appenddirname": "appendonlydir",
}


def main(arguments: Sequence[str]) -> None:
    """Returns only after --help or --version. Exits with the codes of `kvstore`."""
    if arguments and arguments[0] in ("-h", "--help"):
        print(USAGE)
        return
    if arguments and arguments[0] in ("-v", "--version"):
        from importlib.metadata import version  # Too slow for every start.

        print(f"Redis server v={_REDIS_VERSION} kvcluster={version('kvcluster')} bits=64")
        return
    for number in _STOP_SIGNALS:  # The first process of a container has no default action.
        signal.signal(number, lambda *_: sys.exit(0))
    _hide_arguments()
    try:
        _start(arguments)
    except (ValueError, LoadFailed, OSError) as error:
        message = str(error)
        if isinstance(error, OSError) and error.filename:
            message = f"{error.filename}: {error.strerror}"
        if in_image() and isinstance(error, LoadFailed):  # `exec` fails while it restarts.
            message = re.sub("`(?=kvcluster |sh )", f"`{_COMPOSE_RUN} ", message) + _COMPOSE_ADVICE
        _log("error", message)
        sys.exit(3 if isinstance(error, LoadFailed) else 2)


def _start(arguments: Sequence[str]) -> None:
    if _variable("CONFIG"):
        raise ValueError("KVSTORE_CONFIG cannot be combined with Redis's settings. Run kvstore")
    values, ignored, user_directives, disabled = interpret(_read_directives(arguments))
    if ignored:
        _log("info", f"ignoring these Redis settings: {', '.join(ignored)}")
    if _variable("DATA_DIR"):
        _log("warn", "ignoring KVSTORE_DATA_DIR. Set the directory with --dir")
    if os.environ.pop("KVSTORE_DUMP_FILE", ""):
        _log("warn", "ignoring KVSTORE_DUMP_FILE. Set the file with --dir and --dbfilename")
    flags = _flags(values) | {"disabled-commands": ",".join(disabled)}
    user_lines = users.read_users(values, user_directives)
    try:
        program = find_binary("kvstore")
    except kvcluster.NodeFailed as error:
        raise ValueError(error) from None

    directory = Path(values.get("dir", ".")).resolve(strict=True)
    data_dir = directory / DATA_DIRECTORY
    files = {name: values.get(name, default) for name, default in _FILE_NAMES.items()}
    dump = directory / files["dbfilename"]
    temporary = [f"{DATA_DIRECTORY}.loading", f"{DATA_DIRECTORY}.restored"]
    if files["dbfilename"]:
        temporary.append(f"{dump.name}.kvcluster.tmp")
    aside = [
        path.name
        for name in ("imported", "replaced")
        for path in directory.glob(f"{name}*")
        if re.fullmatch(rf"{name}(-\d+)?", path.name)
    ]
    own = [DATA_DIRECTORY, *aside, *temporary, *filter(None, files.values())]
    drop_privileges(directory, own, _warn)
    if not os.access(data_dir if os.access(data_dir, os.F_OK) else directory, os.W_OK | os.X_OK):
        raise ValueError(
            f"user {os.geteuid()} cannot write to {directory}. Mount a writable volume there, or "
            f"run: chown -R {os.geteuid()} {directory}"
        )
    os.umask(0o077)
    flags |= _user_flags(values, user_lines)
    keeps_nothing = persistence.start_empty(values, data_dir, _warn, has_peers=_has_peers())
    _check_variables(values, flags, data_dir)
    # Any other dump is moved aside and keeps its space.
    reusable = [*temporary, dump.name] if is_own_dump(dump, data_dir) else temporary
    policy = values.get("maxmemory-policy") or _variable("MAXMEMORY_POLICY").lower() or "noeviction"
    quota = maxmemory = _maxmemory(values, program)
    if policy != "noeviction" and ("maxmemory" in values or not maxmemory):
        quota = volume.fit_quota(maxmemory, data_dir, reusable, _warn)
        if quota:
            flags["max-data-bytes"] = str(quota)
    paths = RedisFiles(
        directory,
        data_dir,
        dump if files["dbfilename"] else None,  # An empty name turns Redis's dump off.
        directory / files["appendfilename"],
        directory / files["appenddirname"],
    )
    options = StartOptions(
        appendonly=values["appendonly"] == "yes" if "appendonly" in values else None,
        dumps=not persistence.is_off(values) and not _never_dumps(),
        aof_load_truncated=values.get("aof-load-truncated") != "no",
        maxmemory=maxmemory,
        quota=quota,
        policy=policy,
        node=node_id() or 1,
        in_cluster=_has_peers(),
        joins=bool(_variable("JOIN")),
        keeps_nothing=keeps_nothing,
    )
    link = load_redis_files(paths, options, _log)
    _check_restored_password(values, data_dir)

    flags |= {"data-dir": str(data_dir)} | _secret_flags(values.get("requirepass"), flags["host"])
    if files["dbfilename"]:
        flags["dump-file"] = str(dump)
        if not _variable("DUMP_AT_STOP"):
            flags["dump-at-stop"] = "yes"
    if keeps_nothing:
        flags["delete-at-stop"] = "yes"
    if link:
        flags["dump-link"] = str(link)
    flags["ready-message"] = "* Ready to accept connections"  # Test helpers wait for Redis's line.
    flags |= command_socket_flags(flags, data_dir)
    if in_image():
        publish_address(flags)
    # A signal stays pending until kvstore waits for it.
    signal.pthread_sigmask(signal.SIG_BLOCK, _STOP_SIGNALS)
    words = [word for flag, value in flags.items() for word in _flag_words(flag, value)]
    os.execv(program, [str(program), *words])


def _read_directives(arguments: Sequence[str]) -> list[Directive]:
    # Valkey's image appends this variable to the command.
    options = [*arguments, *os.environ.get("VALKEY_EXTRA_FLAGS", "").split()]
    reads_input = "-" in options[:1] + options[-1:]
    directives: list[Directive] = []
    if options and not options[0].startswith("-"):
        file = Path(options.pop(0))
        if file.is_dir():  # Docker mounts a directory in place of a missing file. Redis starts.
            _log("warn", f"{file} is a directory, so it provides no settings")
        else:
            directives += parse_file(file.read_bytes(), str(file))
    elif options[:1] == ["-"]:
        del options[0]
    if options[-1:] == ["-"]:
        del options[-1]
    if reads_input:
        directives += parse_file(sys.stdin.buffer.read(), "standard input")
    return [*directives, *parse_options(options)]


def _flags(values: dict[str, str]) -> dict[str, str]:
    """Redis's settings override the KVSTORE_* variables, which override Redis's defaults."""
    flags = {
        flag: values[name] for name, (_, flag) in TRANSLATED.items() if flag and name in values
    }
    if values.get("save") == "" and not _never_dumps():
        flags["dump-interval-ms"] = "0"
    flags |= listener_flags(values, _variable)
    if int(flags.get("max-connections", 0)) > _MAX_CONNECTIONS:
        _log("warn", f"maxclients is reduced to the limit of {_MAX_CONNECTIONS}")
        flags["max-connections"] = str(_MAX_CONNECTIONS)
    if not in_image() and not _variable("PROTECTED_MODE"):  # Only Redis's image turns it off.
        flags.setdefault("protected-mode", "yes")
    if _has_peers() and not _variable("PEER_SECRET_FILE"):
        raise ValueError("peers need a shared secret. Set KVSTORE_PEER_SECRET_FILE on all nodes")
    members = 2 if _variable("JOIN") else 1 + len(_variable("PEERS").replace(",", " ").split())
    if (replicas := int(values.get("min-replicas-to-write", 0))) > members // 2:
        raise ValueError(
            f"min-replicas-to-write {replicas} needs {2 * replicas} members, because a write waits "
            "for a majority. List the other nodes in KVSTORE_PEERS, or remove the setting"
        )
    has_wildcard = any(map(addresses.is_wildcard, addresses.hosts(flags["host"])))
    if has_wildcard and not _variable("ADVERTISE"):
        if _variable("PEER_SECRET_FILE"):  # A container's own host name does not last.
            raise ValueError("set KVSTORE_ADVERTISE to the name at which peers reach this node")
        flags["advertise"] = re.sub(r"[^A-Za-z0-9._-]", "-", socket.gethostname())
    elif not _variable("ADVERTISE"):
        flags["advertise"] = addresses.advertised_host(flags["host"])
    return flags


def _user_flags(values: dict[str, str], lines: list[list[bytes]]) -> dict[str, str]:
    """Also empties `requirepass` in `values` if the default user's line takes its place."""
    if users.replaces_password(lines, values.get("requirepass", "")):
        _warn("ignoring requirepass, as Redis does, because the default user has other passwords")
        values["requirepass"] = ""
    if (rules := users.default_rules(lines)) and not {b"on", b"nopass"} <= set(rules):
        values.setdefault("requirepass", "")
    # Without any line, a single node deletes its earlier users, as Redis does. One member whose
    # settings are missing must not delete those of a whole cluster.
    is_given = lines or values.get("aclfile")
    if not is_given and (_variable("PEER_SECRET_FILE") or _variable("USERS_FILE")):
        return {}
    return {"users-file": memory_file(os.fsdecode(b"\n".join(map(b" ".join, lines))))}


def _maxmemory(values: dict[str, str], program: Path) -> int:
    if "maxmemory" in values or not (size := _variable("MAX_DATA_BYTES")):
        return int(values.get("maxmemory", 0))
    import subprocess  # Too slow for every start.

    # The variable has the units of kvstore, which prints the number of bytes.
    environment = {"KVSTORE_MAX_DATA_BYTES": size}
    check = subprocess.run([program, "--check"], env=environment, capture_output=True, text=True)
    if check.returncode != 0:
        raise ValueError(check.stderr)
    return int(found[1]) if (found := re.search(r"max-data-bytes = (\d+)", check.stdout)) else 0


def _check_variables(values: dict[str, str], flags: dict[str, str], data_dir: Path) -> None:
    """Raises ValueError if the node would be open to others although a variable names a password.

    Outside the image, the variables are usually those of an application on the same machine.
    """
    names = variables.naming_passwords(os.environ)
    is_decided = "requirepass" in values or _variable("REQUIREPASS_FILE")
    if names and not is_decided and not _has_stored_password(data_dir):
        message = (
            f"the node has no password, because it does not read {' or '.join(names)}. Pass "
            "the password with --requirepass, or its file in KVSTORE_REQUIREPASS_FILE. To run "
            "without a password, pass --requirepass ''"
        )
        has_tcp_port = "no-plain-port" not in flags or "tls-port" in flags
        if in_image() or (has_tcp_port and not addresses.is_local(flags["host"])):
            raise ValueError(message)
        _warn(message)
    for name in variables.naming_settings(os.environ):
        _warn(f"ignoring {name}, as Redis's official image does. Pass settings as arguments")


def _has_stored_password(data_dir: Path) -> bool:
    """Returns whether ACL SETUSER has closed the default user. Refusing would then be an outage."""
    from kvcluster.admin.migration.replacement import read_users_and_settings

    try:
        rules = read_users_and_settings(data_dir)[0].get(b"default", b"").split()
    except ValueError:
        return False
    return any(rule == b"off" or rule.startswith(b"#") for rule in rules)


def _secret_flags(password: str | None, host: str) -> dict[str, str]:
    flags = {}
    if password:
        flags["requirepass-file"] = memory_file(password)
    elif not _variable("REQUIREPASS_FILE"):
        flags["allow-no-password"] = "yes"
    if addresses.is_local(host) and not _variable("PEER_SECRET_FILE"):
        # On loopback, kvstore would admit peers without a secret. A random secret excludes them.
        flags["peer-secret-file"] = memory_file(os.urandom(32).hex())
    return flags


def _check_restored_password(values: dict[str, str], data_dir: Path) -> None:
    """kvstore cannot check this, because it gets --allow-no-password by default."""
    is_decided = "requirepass" in values or _variable("REQUIREPASS_FILE")
    if not is_decided and (data_dir / NEEDS_PASSWORD).exists():
        raise ValueError(
            f"the data in {data_dir} was restored from a node that had a password, but this node "
            "has none. Pass it with --requirepass. To serve the data to anybody, pass "
            "--requirepass '' for the first start"
        )


def _flag_words(flag: str, value: str) -> list[str]:
    if value:
        return [f"--{flag}={value}"]
    # kvstore accepts an empty value only for these flags, and only as a separate word.
    return [f"--{flag}", ""] if flag in ("log-file", "notify-keyspace-events") else []


def _hide_arguments() -> None:
    """Removes the password from the process list, where it would stay during a long load."""
    with suppress(OSError), Path("/proc/self/mem").open("r+b", buffering=0) as memory:
        # arg_start and arg_end are the fields 48 and 49 in proc_pid_stat(5).
        fields = Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()
        start, end = int(fields[45]), int(fields[46])
        memory.seek(start)
        memory.write(b"kvcluster redis-server".ljust(end - start, b"\0")[: end - start])


def _variable(name: str) -> str:
    value = os.environ.get(f"KVSTORE_{name}", "")
    return "" if value.startswith("tcp://") else value  # Kubernetes sets these for a Service.


def _never_dumps() -> bool:
    return _variable("DUMP_INTERVAL_MS") == "never"


def _has_peers() -> bool:
    return bool(_variable("PEERS") or _variable("JOIN"))


def _warn(message: str) -> None:
    _log("warn", message)


def _log(level: str, message: str) -> None:
    """Writes each line in the format of the node's log."""
    time = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}"
    level = "warning" if level == "warn" else level
    for text in message.splitlines():
        if _variable("LOG_FORMAT") == "json":
            line = json.dumps({"time": time, "level": level, "message": text})
        else:
            line = f"{time} {level:8} redis-server: {text}"
        print(printable(line), file=sys.stderr, flush=True)
