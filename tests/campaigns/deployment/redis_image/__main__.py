"""Starts the image like Redis's, and follows docs/guides/replacing-redis.md."""

import sysconfig
import tempfile
from pathlib import Path

from tests.campaigns.deployment.artifacts import IMAGE, argument_parser, find_artifact
from tests.campaigns.deployment.compose import (
    DOCKER_COMPOSE,
    Terminal,
    docker_api,
    fetch_podman_compose,
)
from tests.campaigns.deployment.podman import private_podman
from tests.campaigns.deployment.redis_image.starts import (
    REDIS_IMAGE,
    check_starts,
    report_footprint,
)
from tests.campaigns.harness import ROOT
from tests.campaigns.harness.packages import fetch_conda_program

EXAMPLE = ROOT / "deploy/docker/redis"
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
PASSWORD = "correct-horse"
URL = f"redis://:{PASSWORD}@redis"
IN_NETWORK = "podman run --network app_default"
CLI = "compose exec -T redis redis-cli -e"
WRITES = r"""
    for i in $(seq 500); do
      echo "SET string:$i $i EX 86400"; echo "HSET hash $i $i"; echo "RPUSH list $i"
      echo "SADD set $i"; echo "ZADD zset $i $i"; echo "XADD stream * field $i"
    done
    printf 'XGROUP CREATE stream group 0\nXREADGROUP GROUP group worker COUNT 9 STREAMS stream >\n'
    printf 'SELECT 3\nINCR counter\n'
"""


def use(shell: Terminal, file: str, image: str, appendonly: str) -> None:
    """Makes one of the example's files the project's compose.yaml."""
    text = (EXAMPLE / file).read_text().replace(IMAGE, image)
    text = text.replace('--appendonly, "yes"', f'--appendonly, "{appendonly}"')
    (shell.directory / "compose.yaml").write_text(text)


def start(shell: Terminal, services: str = "") -> None:
    shell(f"compose up --detach {services}")
    shell.wait_for(f"{CLI} dbsize")


def compare_with_copy(shell: Terminal) -> None:
    print(shell(f"{IN_NETWORK} --rm {IMAGE} kvcluster diff redis://copy {URL}"))


def replace_redis(shell: Terminal, appendonly: str) -> None:
    """Fills a volume with Redis, and starts the image on it. Another Redis serves a copy."""
    shell(f"echo REDIS_PASSWORD={PASSWORD} >.env")
    use(shell, "compose.yaml", REDIS_IMAGE, appendonly)
    start(shell)
    shell(f"({WRITES}) | {CLI}")
    if appendonly == "yes":  # The writes that follow are only in the incremental file.
        shell(f"{CLI} config set save ''; {CLI} bgrewriteaof")
        shell.wait_for(f"{CLI} info | grep aof_rewrite_in_progress:0")
    shell(f"{CLI} set last write; compose stop")
    volume = shell("podman volume inspect --format '{{.Mountpoint}}' app_redis")
    assert shell(f"find {volume} -type f -printf '%U %m\\n' | sort -u") == "999 600"
    shell(f"cp -a {volume} copy")

    use(shell, "compose.yaml", IMAGE, appendonly)
    start(shell)
    copy = f"--volume $PWD/copy:/data {REDIS_IMAGE} redis-server --protected-mode no"
    shell(f"{IN_NETWORK} --detach --name copy {copy} --appendonly {appendonly}")
    shell.wait_for("podman exec copy redis-cli -e dbsize")
    assert shell(f"{CLI} dbsize") == "506"
    compare_with_copy(shell)
    assert shell(f"ls {volume}/imported") == (
        "appendonlydir" if appendonly == "yes" else "dump.rdb"
    )


def go_back(shell: Terminal) -> None:
    """Returns to Redis with a write that only the node has, and then to the node."""
    shell(f"{CLI} set newer write; podman exec copy redis-cli set newer write")
    shell(f"{CLI} save; compose stop redis")
    use(shell, "compose.yaml", REDIS_IMAGE, "no")
    start(shell)
    assert "kvcluster" not in shell(f"{CLI} info server")
    compare_with_copy(shell)


def grow(shell: Terminal) -> None:
    def wait_for_jobs() -> None:
        progress = "$(podman logs jobs | grep -c progress || true)"
        shell.wait_for(f"test {progress} -gt {int(shell(f'echo {progress}')) + 2}")

    packages = sysconfig.get_path("purelib")
    mounts = f"--volume {packages}:/packages:ro --volume {Path(__file__).parent}:/test:ro"
    program = f"--env PYTHONPATH=/packages {IMAGE} python /test/jobs.py {URL}"
    shell(f"{IN_NETWORK} --detach --name jobs {mounts} {program}")
    wait_for_jobs()

    shell(
        "mkdir -m 700 secrets; (umask 022; head -c 32 /dev/urandom | base64 >secrets/peer-secret)"
    )
    use(shell, "three-nodes.yaml", IMAGE, "yes")
    start(shell, "redis")
    first = shell("podman ps --quiet --filter volume=app_redis")
    started_at = f"podman inspect --format '{{{{.State.StartedAt}}}}' {first}"
    restart = shell(started_at)
    wait_for_jobs()
    start(shell, "redis-2 redis-3")
    members = "compose exec -T redis-2 redis-cli kv.member list"
    shell.wait_for(f"test $({members} | grep -c voter) = 3")
    assert "redis-1:6379" in shell(f"{members} | grep -x -A1 address")
    assert shell(started_at) == restart
    wait_for_jobs()

    shell(f"podman kill {first}")
    wait_for_jobs()
    shell("podman kill --signal TERM jobs")
    assert shell("podman wait jobs") == "0"
    print(shell("podman logs jobs 2>&1 | grep -v progress | tail"))
    assert shell(f"podman inspect --format '{{{{.State.Running}}}}' {first}") == "false"
    assert (
        shell(f"{IN_NETWORK} --rm {IMAGE} redis-cli -u {URL.replace('//', '//default')} get last")
        == "write"
    )

    # Without its volume, the first node rejoins instead of serving an empty cluster.
    shell(f"podman rm {first} jobs; podman volume rm app_redis")
    start(shell, "redis")
    assert shell(f"{CLI} get last") == "write"


def main() -> None:
    options = argument_parser(__doc__).parse_args()
    directory = options.directory.resolve()
    docker_compose = fetch_conda_program(directory, DOCKER_COMPOSE)
    podman_compose = fetch_podman_compose(directory)
    with private_podman(directory / "redis_image", directory) as podman, docker_api(podman):
        podman("load", "--input", find_artifact(options.artifacts, "kvcluster-*-image-*"))
        podman.build(REDIS_IMAGE, EXAMPLE, "--file=-", stdin=REDIS_DOCKERFILE)
        with tempfile.TemporaryDirectory() as scratch:
            shell = Terminal(podman, "", Path(scratch))
            report_footprint(shell)
            check_starts(shell)
        for program in (docker_compose, podman_compose):
            for appendonly, next_step in (("no", go_back), ("yes", grow)):
                print(f"--- {program}, appendonly {appendonly}")
                with tempfile.TemporaryDirectory() as scratch:
                    shell = Terminal(podman, program, Path(scratch, "app"))
                    shell.directory.mkdir()
                    replace_redis(shell, appendonly)
                    next_step(shell)
                    shell("podman rm --force copy; compose down --volumes")


if __name__ == "__main__":
    main()
