"""Finds the settings in variables that other images read, and that this command does not."""

import re
from collections.abc import Mapping

_SERVER = "(REDIS|VALKEY|KEYDB|DFLY|KVSTORE)"
# For a Service named redis-password, Kubernetes sets REDIS_PASSWORD_SERVICE_HOST and others. Only
# the variable of a named port, such as REDIS_SERVICE_PORT_AUTH, can end like a password's.
_PASSWORD = re.compile(
    r"(?!.*(_SERVICE_PORT_|_ALLOW_|_KEY_FILE_))"
    rf"({_SERVER}(_(\w+_)?)?(PASS(WORD|WD)?|PWD|AUTH|ACLFILE)|({_SERVER}_)?REQUIRE_?PASS)(_FILE)?",
    re.IGNORECASE,
)
_SWITCH_OFF = re.compile(r"\w+_AUTH=(false|no|off|0)", re.IGNORECASE)
_ARGUMENTS = re.compile(rf"(?!VALKEY_EXTRA_FLAGS$){_SERVER}_(\w+_)?(ARGS|FLAGS|OPTIONS|OPTS)")
_PASSWORD_OPTION = re.compile(r"""(requirepass|aclfile|--user)\b(?!\s+(''|"")(\s|$))""", re.I)


def naming_passwords(environment: Mapping[str, str]) -> list[str]:
    return sorted(
        name
        for name, value in environment.items()
        if (value and _PASSWORD.fullmatch(name) and not _SWITCH_OFF.fullmatch(f"{name}={value}"))
        or (_ARGUMENTS.fullmatch(name) and _PASSWORD_OPTION.search(value))
    )


def naming_settings(environment: Mapping[str, str]) -> list[str]:
    return sorted(
        name
        for name, value in environment.items()
        if value and (_ARGUMENTS.fullmatch(name) or re.match(f"{_SERVER}_REPLICATION_MODE$", name))
    )
