"""Follows docs/runbooks/containers.md and docs/course/chat.md with Docker Compose."""

import re
import tempfile
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from tests.campaigns.deployment.artifacts import IMAGE, argument_parser, find_artifact
from tests.campaigns.deployment.docker import private_docker
from tests.campaigns.deployment.old_artifacts import NEW_LEVEL, OLD_IMAGE, OLD_LEVEL, old_image
from tests.campaigns.deployment.runbooks import COMPOSE_WITH_TLS
from tests.campaigns.deployment.terminal import Terminal, install_compose
from tests.campaigns.upgrade.old_release import LAST_RELEASE
from tests.harness import ROOT

NODES = (1, 2, 3)


def check_cluster(shell: Terminal, scratch: str) -> None:
    def start() -> None:
        shell("docker compose up --detach")
        for node in NODES:
            shell.wait_for_health(f"kvcluster-node-{node}")
        print(shell("docker exec kvcluster-node-1 kvcluster status --wait 2m"))

    def greeting() -> str:
        return shell("docker exec kvcluster-node-2 kv_client get greeting")

    start()
    shell(f"docker cp kvcluster-node-1:/etc/kvcluster/client {scratch}")
    credentials = f"--cacert {scratch}/client/ca.pem --password-file {scratch}/client/password"
    redis_cli = (
        f"REDISCLI_AUTH=$(cat {scratch}/client/password) "
        f"redis-cli --tls --cacert {scratch}/client/ca.pem"
    )
    for node in NODES:
        assert shell(f"{redis_cli} -p 900{node} SET greeting hello") == "OK"
        shell(f"echo hello | kvcluster chat --port 900{node} {credentials}")
    shell(f"docker exec kvcluster-node-1 kvcluster backup - >{scratch}/saved.kvbackup")
    run_admin = "docker compose run --rm --no-deps -T"
    assert "valid until" in shell(f"{run_admin} init kvcluster init --renew --out /etc/kvcluster")

    leader = int(shell("docker exec kvcluster-node-1 kvcluster leader").split()[0])
    shell(f"docker kill kvcluster-node-{leader}")
    shell.wait_for(f"{redis_cli} -e -p 900{leader % 3 + 1} SET greeting changed")
    shell("docker compose down")
    start()
    assert greeting() == "changed"

    shell("docker compose down")
    shell("docker volume rm kvcluster_node-1 kvcluster_node-2 kvcluster_node-3")
    restore = "kvcluster restore - --data-dir /data/kvcluster"
    shell(f"{run_admin} node-1 {restore} <{scratch}/saved.kvbackup")
    start()
    assert greeting() == "hello"
    assert shell(f"{redis_cli} -p 9003 GET greeting") == "hello"  # The credentials are unchanged.
    shell("docker compose down --volumes")


def check_upgrade(shell: Terminal) -> None:
    """Starts with the image and the Compose file of the last release, and changes only the tag."""
    first = "docker exec kvcluster-node-1"

    def write_and_check(count: int) -> None:
        shell(f"{first} kv_client raw APPEND writes x")
        for node in NODES:
            client = f"{first} env KVCLUSTER_NODES=node-{node} kv_client"
            assert shell(f"{client} get writes") == "x" * count

    shell(f"cp '{LAST_RELEASE.source()}/deploy/docker/compose.yaml' .")
    shell(f"docker compose up --detach && {first} kvcluster status --wait 2m")
    assert shell(f"{first} kvcluster upgrade status") == OLD_LEVEL
    write_and_check(1)
    shell(COMPOSE_WITH_TLS.back_up().splitlines()[0])
    shell(f"sed -i 's|{OLD_IMAGE}|{IMAGE}|' compose.yaml")
    for node in NODES:
        print(shell(COMPOSE_WITH_TLS.restart(f"node-{node}")))
    write_and_check(2)
    print(shell(COMPOSE_WITH_TLS.finish_upgrade("node-1")))
    write_and_check(3)
    assert shell(f"{first} kvcluster upgrade status") == NEW_LEVEL
    shell("docker compose down --volumes")


def check_chat(shell: Terminal) -> None:
    def send(node: int, count: int) -> None:
        shell(f"seq {count} | kvcluster chat --host 127.0.0.1 --port 500{node} --client-id {node}")

    def expect_leader(node: int) -> None:
        shell.wait_for(f"kvcluster leader --port 5001 | grep '^{node} '")

    def expect_messages(count: int, nodes: tuple[int, ...] = NODES) -> None:
        for node in nodes:
            shell.wait_for(f"docker logs chat_node{node} 2>&1 | grep -F '[seq={count}] node_'")
        [history] = {shell(f"kvcluster chat --port 500{node}") for node in nodes}
        assert list(map(int, re.findall(r"seq=(\d+)", history))) == list(range(1, count + 1))

    shell("docker compose up --detach")
    expect_leader(3)
    send(1, 3)
    expect_messages(3)

    shell("docker stop chat_node3")
    assert shell("docker wait chat_node3") == "0"
    expect_leader(2)
    send(1, 2)
    expect_messages(5, nodes=(1, 2))

    shell("docker start chat_node3")
    expect_leader(3)
    with ThreadPoolExecutor() as pool:
        list(pool.map(partial(send, count=10), NODES))
    expect_messages(35)

    shell("docker compose down")
    assert "wal" in shell(f"docker run --rm -v chat_node1_data:/data {IMAGE} ls kvcluster")
    shell("docker compose up --detach")
    expect_leader(3)
    shell("echo again | docker exec -i chat_node2 kvcluster chat --port 5002")
    expect_messages(36)

    shell("docker logs chat_node1 2>&1 | grep -i 'debug.*heartbeat'")
    for node in NODES:
        shell.wait_for_health(f"chat_node{node}")
    print(shell("python ../load_test.py --nodes 127.0.0.1:5001,127.0.0.1:5002,127.0.0.1:5003"))
    shell("docker compose down --volumes")


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument(
        "--from-source", action="store_true", help="compile the image instead of loading it"
    )
    options = parser.parse_args()
    directory = options.directory.resolve()
    with private_docker(directory / "compose", directory) as docker:
        if options.from_source:
            print("Compiling the image")
            dockerfile = ROOT / "deploy/docker/Dockerfile"
            docker.build(IMAGE, ROOT, "--file", dockerfile)
        else:
            docker("load", "--input", find_artifact(options.artifacts, "kvcluster-*-image-*"))
        docker("load", "--input", old_image(directory))
        install_compose(docker, directory)
        with tempfile.TemporaryDirectory() as scratch:
            check_upgrade(Terminal(docker, Path(scratch)))
            check_cluster(Terminal(docker, ROOT / "deploy/docker"), scratch)
        check_chat(Terminal(docker, ROOT / "demo/chat"))


if __name__ == "__main__":
    main()
