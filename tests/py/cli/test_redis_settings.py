"""`kvcluster redis-server` reads settings as redis-server does, and as its page says."""

import re
import shlex
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from kvcluster import NodeFailed
from kvcluster.cli.redis_server import settings
from kvcluster.cli.redis_server.settings import ALIASES, FOR_LOADING, REFUSED, TRANSLATED
from kvcluster.cli.redis_server.syntax import parse_file, parse_options
from kvcluster.testing.waiting import wait_until
from tests.harness.processes import killed_on_exit

REFUSED_NAMES = [*REFUSED, *(alias for alias, name in ALIASES.items() if name in REFUSED)]


def interpret(command: str, file: str = "") -> settings.Settings:
    options = parse_options(shlex.split(command))
    return settings.interpret([*parse_file(file.encode(), "redis.conf"), *options])


def settings_of_redis(directory: Path, command: str, file: str) -> dict[str, str] | None:
    """Returns None if Redis refuses to start."""
    socket = directory / "socket"
    (directory / "redis.conf").write_text(f"port 0\nunixsocket socket\n{file}")
    password = None
    with suppress(ValueError):  # If Redis starts nevertheless, the test fails either way.
        password = interpret(command, file).values.get("requirepass")
    argv = ["redis-server", "redis.conf", *shlex.split(command)]
    with (
        killed_on_exit(subprocess.Popen(argv, cwd=directory, stdout=subprocess.DEVNULL)) as server,
        redis.Redis(
            unix_socket_path=str(socket),
            decode_responses=True,
            retry=Retry(NoBackoff(), 0),
            password=password,
        ) as client,
        suppress(NodeFailed),
    ):

        def settings() -> dict[str, str]:
            try:
                return dict(client.config_get("*"))
            except redis.AuthenticationError as error:  # This is also a ConnectionError.
                pytest.fail(f"Redis has another password: {error}")

        return wait_until(settings, "Redis", retry_on=redis.ConnectionError, process=server)
    return None


@pytest.mark.parametrize(
    ("command", "file"),
    [
        ("--appendonly yes --requirepass x", ""),
        ("'--requirepass x' '--maxmemory 256mb' '--save 60 1'", ""),
        ("--save '' --MAXMEMORY 1G --maxmemory-policy AllKeys-LRU", ""),
        ("--save --maxmemory 3k --save", ""),
        ("--save 60 1 300 10 --maxmemory 5 --maxmemory 7KB", "maxmemory 1"),
        ("""--requirepass 'a "b" \\n #é'""", ""),
        ("""'--requirepass "a b"'""", ""),
        ("--requirepass --x", ""),
        ("--requirepass ''", "requirepass old"),
        ("--save '' --dbfilename ''", ""),
        ("--save ''", "save 900 1"),
        ("--save '60 1'", 'save ""'),
        ("maxclients 7", ""),
        ("'--maxclients ' 7 '--databases 2\ndbfilename x'", ""),
        ("", "  # it's a comment\r\n\r\n\tRequirePass\ta#b \r\n"),
        ("", r'requirepass "\x41\x4z\t\"\\\q"'),
        ("", r"requirepass 'a\'b\n'"),
        ("", 'requirepass a"b c"'),
        ("", '"maxmemory" "2m"'),
        ("", "cluster-enabled yes\ncluster-enabled No\nreplicaof NO ONE\naclfile ''"),
        ("--client-output-buffer-limit 'normal 0 0 0 pubsub 1mb 1mb 6' --masterauth --x", ""),
        ("--oom-score-adj-values -1 0 1 --shutdown-on-sigint save now --syslog-ident 'a b'", ""),
        ("--unixsocketperm 0770 --tls-auth-clients Optional", ""),
        # Redis refuses these.
        ("--unixsocketperm 778", ""),
        ("--requirepas x", ""),
        ("--password x", ""),
        ("--module.setting x", ""),
        ("--appendfsync 'no requirepass x'", ""),
        ("--hz -requirepas=x", ""),
        ("--client-output-buffer-limit normal 0 0", ""),
        ("--requirepass", ""),
        ("--requirepass=x", ""),
        ("--requirepass --appendonly yes", ""),
        ("--daemonize --requirepass x", ""),
        ("'--save 60 1 --requirepass x'", ""),
        ("'--requirepass a b'", ""),
        ("-p 1", ""),
        ("--maxmemory 1.5gb", ""),
        ("--maxmemory 1tb", ""),
        ("--maxmemory -1", ""),
        ("--maxmemory-policy lru", ""),
        ("--maxclients 0", ""),
        ("--timeout 01", ""),
        ("--protected-mode true", ""),
        ("--dbfilename a/b", ""),
        ("--save 60", ""),
        ("--save no no", ""),
        ("", 'requirepass "a'),
        ("", 'requirepass "a"b'),
        ("", r"requirepass 'a\'"),
        ("", "maxclients 5 # comment"),
    ],
)
def test_syntax_matches_redis(tmp_path: Path, command: str, file: str) -> None:
    expected = settings_of_redis(tmp_path, command, file)
    if expected is None:
        with pytest.raises(ValueError, match=r"^(option|redis.conf, line) \d"):
            interpret(command, file)
        return
    defaults = {"requirepass": "", "maxmemory": "0", "databases": "16", "dbfilename": "dump.rdb"}
    assert (defaults | interpret(command, file).values).items() <= expected.items()


@pytest.mark.parametrize(
    "command",
    [
        "--requirepass=hunter2",
        "--requirepass hunter2 hunter2",
        "'--requirepass \"hunter2'",
        "--requirepass 'hunter2\n'",
        "--port '1 --requirepass hunter2'",
        "'--bind 0.0.0.0 --requirepass hunter2'",
        "--rename-command CONFIG hunter2",
    ],
)
def test_errors_do_not_show_the_password(command: str) -> None:
    with pytest.raises(ValueError, match="option 1") as error:
        interpret(command)
    assert "hunter2" not in str(error.value)


@pytest.mark.parametrize("name", REFUSED_NAMES)
def test_unsupported_feature_stops_the_start_unless_it_is_off(name: str) -> None:
    advice, harmless = REFUSED[ALIASES.get(name, name)]
    with pytest.raises(ValueError, match=f"line 2: {name} is not supported. {re.escape(advice)}"):
        interpret("", f"\n{name.upper()} 1")
    if harmless is not None:
        assert interpret(f"--{name} '{harmless}'", f"{name} 1").ignored == [name]


@pytest.mark.parametrize("slip", ["-requirepass x", "\u2013requirepass x", "requirepas x"])
def test_every_setting_of_redis_is_known_and_swallows_no_option(tmp_path: Path, slip: str) -> None:
    defaults = settings_of_redis(tmp_path, "", "")
    assert defaults is not None
    del defaults["bind"]  # Its check asks the resolver, so it runs in test_redis_server.py.
    for name, value in (defaults | {"port": "1"}).items():
        if ALIASES.get(name, name) in REFUSED:
            continue
        option = f"--{name} {shlex.quote(value)}"
        interpret(option)
        with pytest.raises(ValueError, match=name):
            interpret(f"{option} {slip}")


def test_misspelled_name_gets_a_suggestion() -> None:
    with pytest.raises(ValueError, match=r"option 2 .* Did you mean requirepass\?"):
        interpret("--port 1 --requirepas x")


def test_flag_of_kvstore_is_not_ignored() -> None:
    with pytest.raises(ValueError, match="Set KVSTORE_REQUIREPASS_FILE"):
        interpret("--requirepass-file password")


def test_page_has_the_tables_of_the_code(repository: Path) -> None:
    page = (repository / "docs/reference/redis-settings.md").read_text()
    _, meaningful, refused, ignored, _ = page.split("\n## ")
    rows = re.findall(r"^\| `(.+?)` \|.+?\| (?:`--(.+?)` )?\|", meaningful, re.MULTILINE)
    assert rows == [(name, flag or "") for name, (_, flag) in TRANSLATED.items()]
    rows = re.findall(r"^\| (`.+?`) \| (?:`(.+?)` )?\|", refused, re.MULTILINE)
    assert {name: value for names, value in rows for name in re.findall("`(.+?)`", names)} == {
        name: {None: "", "": '""'}.get(value, value)
        for name in REFUSED_NAMES
        for value in [REFUSED[ALIASES.get(name, name)].harmless]
    }
    assert [name for name in FOR_LOADING if f"`{name}`" not in ignored] == []


def test_start_imports_no_slow_module() -> None:
    script = (
        "import sys, kvcluster.cli.dispatch, kvcluster.cli.redis_server.start; print(*sys.modules)"
    )
    loaded = subprocess.check_output([sys.executable, "-c", script], text=True).split()
    assert not {"redis", "typer", "asyncio", "ssl", "kvcluster._core"} & set(loaded)
