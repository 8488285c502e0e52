"""Checks the image's health check and commands on nodes that have no plain TCP port."""

from kvcluster.certificates import Authority
from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.redis_image.project import Project
from tests.campaigns.deployment.redis_image.starts import LOCKED_DOWN, PID
from tests.campaigns.deployment.terminal import Terminal

# Root can then become the node's user, but cannot open that user's files.
FEW_CAPABILITIES = "--cap-drop ALL --cap-add SETUID --cap-add SETGID --cap-add CHOWN"
CLI = "docker exec --user 999 --env REDISCLI_AUTH=x node redis-cli -e"


def _start_and_check(shell: Terminal, options: str, settings: str, ports: set[int]) -> None:
    command = f"redis-server --requirepass x --port 0 {settings}"
    shell(f"docker run --detach --name node --health-interval 1s {options} {IMAGE} {command}")
    shell.wait_for_health("node")
    shell("docker exec node kvcluster put key value")
    shell(f"kill -STOP {PID}")
    assert not shell.succeeds("docker exec node healthcheck.sh")
    shell("docker kill node; docker start node")  # The socket's file is left behind.
    shell.wait_for_health("node")
    print(shell("docker exec node kvcluster status --wait 2m"))
    shell("docker exec node kvcluster backup - >saved.kvbackup")
    shell("docker exec -i node kvcluster backup verify - <saved.kvbackup")
    sockets = shell(f"nsenter --net --target {PID} ss --no-header -ltn").splitlines()
    assert {int(line.split()[3].rpartition(":")[2]) for line in sockets} == ports, sockets


def only_socket(app: Project) -> None:
    shell = app.shell
    for options in ("", FEW_CAPABILITIES):
        _start_and_check(shell, options, "--unixsocket redis.sock --unixsocketperm 770", set())
        assert shell(f"{CLI} -s redis.sock get key") == "value"
        assert not shell.succeeds("docker exec --user 1234:1234 node redis-cli -s redis.sock ping")
        shell("docker rm --force --volumes node")


def only_tls(app: Project) -> None:
    shell = app.shell
    Authority(shell.directory / "tls").issue("node")
    shell("chown -R 999 tls")
    settings = (
        "--tls-port 6379 --tls-cert-file /tls/node.pem --tls-key-file /tls/node.key "
        "--tls-ca-cert-file /tls/ca.pem"
    )
    tls = f"{CLI} --tls --cacert /tls/ca.pem"
    for options in ("", f"--user 999 {LOCKED_DOWN}"):
        _start_and_check(shell, f"--volume $PWD/tls:/tls:ro {options}", settings, {6379})
        assert shell(f"{tls} --cert /tls/node.pem --key /tls/node.key get key") == "value"
        assert not shell.succeeds(f"{tls} get key")
        assert not shell.succeeds(f"{CLI} get key")
        shell("docker rm --force --volumes node")


LISTENERS = (only_socket, only_tls)
