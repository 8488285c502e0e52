"""Starts the image in the ways in which applications start Redis's image."""

import re
import time

from kvcluster.testing.waiting import wait_until
from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.terminal import Terminal

REDIS_IMAGE = "localhost/redis:debian"
# Like the official image, this one runs Redis as user 999 and creates files with mode 0600.
REDIS_DOCKERFILE = """
ARG BASE_IMAGE
FROM ${BASE_IMAGE}
RUN apt-get update && apt-get install -y --no-install-recommends redis-server \\
 && install -m 644 /etc/redis/redis.conf /tmp && install -d -o 999 -g 999 /data
USER 999:999
WORKDIR /data
ENTRYPOINT ["sh", "-c", "umask 077 && exec \\"$@\\"", "-"]
"""
PID = "$(docker inspect --format '{{.State.Pid}}' node)"
PASSWORD = "--env REDISCLI_AUTH=x"
CONFIG = "--volume $PWD/redis.conf:/etc/redis.conf:ro"
LOCKED_DOWN = "--read-only --cap-drop ALL --security-opt no-new-privileges"
# The options of `docker run`, the command, and the server's expected user ID and port.
STARTS = (
    ("", "", 999, 6379),
    (PASSWORD, "redis-server --appendonly yes --requirepass x", 999, 6379),
    ("", "--save 60 1 --loglevel warning", 999, 6379),
    ("", "--maxmemory 256mb --maxmemory-policy allkeys-lru", 999, 6379),
    (f"{CONFIG} {PASSWORD}", "redis-server /etc/redis.conf --requirepass x", 999, 6379),
    (CONFIG, "/etc/redis.conf", 999, 6379),
    ("--user 568:568 --volume $PWD/data:/data", "", 568, 6379),
    (f"--user 1234 {LOCKED_DOWN} {PASSWORD}", "valkey-server --requirepass x", 1234, 6379),
    (
        f"--user redis {PASSWORD}",
        "sh -c 'exec redis-server --requirepass $REDISCLI_AUTH'",
        999,
        6379,
    ),
    ("--entrypoint docker-entrypoint.sh --read-only", "redis-server --port 6380", 999, 6380),
    ("", "kvcluster redis-server", 999, 6379),
    ("", "kvstore", 999, 9001),
)


def check_starts(shell: Terminal) -> None:
    config = shell(f"docker run --rm {REDIS_IMAGE} cat /tmp/redis.conf")
    for name, value in (("bind", "0.0.0.0"), ("dir", "/data")):
        config, count = re.subn(rf"(?m)^{name} .*", f"{name} {value}", config)
        assert count == 1
    (shell.directory / "redis.conf").write_text(config)
    shell("chmod 644 redis.conf; install -d -o 568 -g 568 data")
    for options, command, user, port in STARTS:
        cli = f"docker exec node redis-cli -p {port}"
        shell(f"docker run --detach --name node --health-interval 1s {options} {IMAGE} {command}")
        shell.wait_for_health("node")
        assert shell(f"{cli} ping") == "PONG"
        assert shell(f"docker exec node valkey-cli -p {port} set key value") == "OK"
        status = _process_status(shell)
        assert (status["Name"], status["Uid"]) == (["kvstore"], [str(user)] * 4), status
        shell(f"kill -STOP {PID}")
        assert not shell.succeeds("docker exec node healthcheck.sh")
        shell(f"kill -CONT {PID}; docker stop node")
        assert shell("docker wait node") == "0"
        shell("docker start node")
        shell.wait_for_health("node")
        assert shell(f"{cli} get key") == "value"
        shell("docker rm --force --volumes node")


def report_footprint(shell: Terminal) -> None:
    """Prints the image's size, and the start time, memory and disk space of an idle node."""
    size = int(shell(f"docker image inspect --format '{{{{.Size}}}}' {IMAGE}"))
    shell(f"docker create --name node --network host {IMAGE}")
    started = time.monotonic()
    shell("docker start node")
    wait_until(lambda: shell.succeeds("redis-cli -e set key value"), what="a write", timeout=60)
    seconds = time.monotonic() - started
    memory_kib = int(_process_status(shell)["VmRSS"][0])
    disk_kib = int(shell("docker exec node du -sk /data").split()[0])
    shell("docker rm --force --volumes node")
    print(
        f"Image {size / 1e6:.0f} MB, first write after {seconds:.2f} s, "
        f"memory {memory_kib / 1024:.1f} MiB, disk {disk_kib / 1024:.1f} MiB"
    )


def _process_status(shell: Terminal) -> dict[str, list[str]]:
    lines = shell(f"cat /proc/{PID}/status").splitlines()
    return {name: value.split() for name, _, value in (line.partition(":") for line in lines)}
