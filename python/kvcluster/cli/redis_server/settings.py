"""The meaning of Redis's settings. A test compares docs/reference/redis-settings.md with this."""

import os
import re
from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from kvcluster.cli.redis_server.ignored import IGNORED, IGNORED_LISTS
from kvcluster.cli.redis_server.syntax import Directive, split_words

_INT_MAX = 2**31 - 1
_MAX_PASSWORD_BYTES = 512  # kMaxSecretBytes in cpp/settings/secret_file.hpp
_UNITS = {"": 1, "b": 1, "k": 10**3, "kb": 2**10, "m": 10**6, "mb": 2**20, "g": 10**9, "gb": 2**30}
_POLICIES = (
    *(f"{keys}-{order}" for keys in ("allkeys", "volatile") for order in ("lru", "lfu", "random")),
    "volatile-ttl",
    "noeviction",
)
_LOG_LEVELS = {
    "debug": "trace",
    "verbose": "debug",
    "notice": "info",
    "warning": "warn",
    "nothing": "off",
}


def _integer(low: int, high: int, *, scale: int = 1) -> Callable[[str], str]:
    def convert(text: str) -> str:
        if not re.fullmatch(r"0|[1-9][0-9]*", text) or not low <= int(text) <= high:
            raise ValueError(f"must be an integer from {low} to {high}")
        return str(int(text) * scale)

    return convert


def _choice(meanings: Mapping[str, str]) -> Callable[[str], str]:
    def convert(text: str) -> str:
        if text.lower() not in meanings:
            raise ValueError(f"must be one of {', '.join(meanings)}")
        return meanings[text.lower()]

    return convert


def _size(text: str) -> str:
    match = re.fullmatch(r"([0-9]*)([a-z]*)", text.lower())
    if match is None or match[2] not in _UNITS:
        raise ValueError("must be a whole number of bytes, or of k, kb, m, mb, g or gb")
    return str(int(match[1] or 0) * _UNITS[match[2]])


def _mode(text: str) -> str:
    if not re.fullmatch(r"0*[0-7]{1,3}", text):
        raise ValueError("must be an octal mode from 0 to 777")
    return f"{int(text, 8):o}"


def _password(text: str) -> str:
    if len(os.fsencode(text)) > _MAX_PASSWORD_BYTES or "\n" in text or "\r" in text:
        raise ValueError(f"must be one line of at most {_MAX_PASSWORD_BYTES} bytes")
    return text


def _file_name(text: str) -> str:
    if text in ("", ".", "..") or "/" in text:
        raise ValueError("must be a file name, not a path. Set the directory with dir")
    return text


def _save_points(text: str) -> str:
    if not re.fullmatch(r"([0-9]+ [0-9]+( |$))*", text):
        raise ValueError('must be pairs of seconds and changes, or ""')
    return text


_switch = _choice({"yes": "yes", "no": "no"})


class Translation(NamedTuple):
    convert: Callable[[str], str]  # Raises ValueError with the requirement.
    flag: str | None = None  # The flag of kvstore, unless the start handles the value itself.


TRANSLATED = {
    "port": Translation(_integer(0, 65535), "port"),
    "bind": Translation(str),
    "unixsocket": Translation(str),
    "unixsocketperm": Translation(_mode),
    "tls-port": Translation(_integer(0, 65535)),
    "tls-cert-file": Translation(str),
    "tls-key-file": Translation(str),
    "tls-ca-cert-file": Translation(str),
    "tls-auth-clients": Translation(_choice({word: word for word in ("yes", "no", "optional")})),
    "dir": Translation(str),
    "dbfilename": Translation(lambda text: text and _file_name(text)),
    "save": Translation(_save_points),
    "requirepass": Translation(_password),
    "aclfile": Translation(str),
    "acl-pubsub-default": Translation(_choice({w: w for w in ("allchannels", "resetchannels")})),
    "protected-mode": Translation(_switch, "protected-mode"),
    "loglevel": Translation(_choice(_LOG_LEVELS), "log-level"),
    "maxmemory": Translation(_size, "max-data-bytes"),
    "maxmemory-policy": Translation(_choice({p: p for p in _POLICIES}), "maxmemory-policy"),
    "eviction-databases": Translation(str, "eviction-databases"),
    "maxclients": Translation(_integer(1, 2**32 - 1), "max-connections"),
    "timeout": Translation(_integer(0, _INT_MAX, scale=1000), "idle-timeout-ms"),
    "notify-keyspace-events": Translation(str, "notify-keyspace-events"),
    "databases": Translation(_integer(1, 16), "databases"),
    "cluster-enabled": Translation(_switch, "cluster-enabled"),
    "min-replicas-to-write": Translation(_integer(0, _INT_MAX)),
}
# These select the files that the first start loads, and that the node leaves for Redis.
FOR_LOADING = {
    "appendonly": Translation(_switch),
    "appendfilename": Translation(_file_name),
    "appenddirname": Translation(_file_name),
    "aof-load-truncated": Translation(_switch),
}


class Refusal(NamedTuple):
    advice: str
    harmless: str | None = None  # The value that turns the feature off.


_REPLICATION = "Nodes replicate with Raft. List the other nodes in KVSTORE_PEERS instead"
REFUSED = {
    "replicaof": Refusal(f"{_REPLICATION}, or copy a Redis with `kvcluster import`", "no one"),
    "sentinel": Refusal("A cluster elects its own leader, and every node answers SENTINEL"),
    "loadmodule": Refusal("Modules cannot be loaded. Keep Redis if you need their commands"),
    "rename-command": Refusal(
        'Only the new name "" works, which disables the command. To reserve a command for an '
        "administrator, deny it to the other users, as in `user default on ... -flushall`"
    ),
    "include": Refusal("Copy the included settings into one file"),
}
ALIASES = {"slaveof": "replicaof", "min-slaves-to-write": "min-replicas-to-write"}
# These are ignored, but stop the start if they would affect an open socket (listeners.py).
_FOR_LISTENERS = (
    "tls-auth-clients-user",
    "tls-ca-cert-dir",
    "tls-key-file-pass",
    "tls-protocols",
    "unixsocketgroup",
)
# Messages of kvstore recommend these flags.
_KVSTORE_FLAGS = ("requirepass-file", "peer-secret-file", "advertise", "id", "join", "peers")
# Settings with several values, and a separator.
_LISTS = {"bind": " ", "save": " ", "eviction-databases": ","}
_NAMES = {*TRANSLATED, *FOR_LOADING, *REFUSED, *ALIASES, *IGNORED, "user"}
_PASSWORDS = ("requirepass", "masterauth", "primaryauth")
# Word processors and web pages replace two hyphens with one of these dashes.
_OPTION = re.compile(r"(?<!\S)([-\u2010-\u2015\u2212]+)([\w-]*)")


class Settings(NamedTuple):
    values: dict[str, str]  # Converted, by Redis's name.
    ignored: list[str]
    users: list[Directive]
    disabled: list[str]  # The names of commands.


def interpret(directives: Iterable[Directive]) -> Settings:
    """Applies the directives in order. Raises ValueError if the node must not start."""
    values: dict[str, str] = {}
    ignored: dict[str, None] = {}
    refused: list[Directive] = []
    users: list[Directive] = []
    disabled: list[str] = []
    for directive in directives:
        name = ALIASES.get(directive.name, directive.name)
        if name in _KVSTORE_FLAGS:
            variable = f"KVSTORE_{name.upper().replace('-', '_')}"
            raise ValueError(f"{directive.place}: {name} is not a Redis setting. Set {variable}")
        if name == "user":
            users.append(directive)
            continue
        if name == "rename-command" and directive.values[1:] == [""]:
            disabled.append(directive.values[0].lower())
            continue
        if name in REFUSED:
            if _is_harmless(directive, REFUSED[name]):
                refused = [d for d in refused if ALIASES.get(d.name, d.name) != name]
                ignored[directive.name] = None
            else:
                refused.append(directive)
            continue
        if name not in _NAMES:
            raise ValueError(_describe_unknown(directive))
        if not directive.values or (_has_option(directive) and name not in _PASSWORDS):
            raise ValueError(
                f"{directive.place}: {directive.name} lacks a value, or has another option among "
                "its values. Give each option a value, and pass it as a separate argument"
            )
        if translation := TRANSLATED.get(name) or FOR_LOADING.get(name):
            values[name] = _convert(directive, translation)
        else:
            _check_ignored(directive)
            if name in _FOR_LISTENERS:
                values[name] = directive.values[0].lower()
            ignored[name] = None
    if messages := [
        f"{d.place}: {d.name} is not supported. {REFUSED[ALIASES.get(d.name, d.name)].advice}"
        for d in refused
    ]:
        raise ValueError("\n".join([*messages, "Remove these settings to start the node"]))
    return Settings(values, list(ignored), users, disabled)


def _describe_unknown(directive: Directive) -> str:
    """Omits the name, which may be a part of a password."""
    from difflib import get_close_matches

    similar = get_close_matches(directive.name, _NAMES, n=1, cutoff=0.75)
    advice = f"Did you mean {similar[0]}?" if similar else "Correct its name, or remove it"
    return f"{directive.place}: this is not a known setting of Redis or Valkey. {advice}"


def _has_option(directive: Directive) -> bool:
    """An option that is taken for a value would be lost, and it may be the password."""
    found = _OPTION.findall(" ".join(directive.values))
    return any(dashes.startswith("--") or name.lower() in _NAMES for dashes, name in found)


def _check_ignored(directive: Directive) -> None:
    name, words, place = directive
    if name not in IGNORED_LISTS and len(words) != 1:
        raise ValueError(f"{place}: {name} takes one value, but has {len(words)}")
    if not re.fullmatch(IGNORED[name], " ".join(" ".join(words).lower().split())):
        raise ValueError(f"{place}: {name} has an invalid value, or the wrong number of values")


def _convert(directive: Directive, translation: Translation) -> str:
    name, words, place = directive
    if name in _LISTS:
        words = [_LISTS[name].join(split_words(os.fsencode(" ".join(words)), place))]
    try:
        if len(words) != 1:
            raise ValueError(f"takes one value, but has {len(words)}")
        return translation.convert(words[0])
    except ValueError as error:
        # A second word may be the password of a misspelled option.
        is_safe = len(words) == 1 and " " not in words[0] and name != "requirepass"
        shown = f", not {words[0]!r}" if is_safe else ""
        requirement, dot, advice = str(error).partition(". ")
        raise ValueError(f"{place}: {name} {requirement}{shown}{dot}{advice}") from None


def _is_harmless(directive: Directive, refusal: Refusal) -> bool:
    return " ".join(directive.values).lower() == refusal.harmless
