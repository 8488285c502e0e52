"""The procedures in docs/runbooks for setup and restarts."""

import re
from pathlib import Path

import pytest

from kvcluster.process.ports import ReservedPort
from tests.campaigns.deployment import runbooks
from tests.py.support.clusters import StartCluster
from tests.py.support.docs_sandbox import Sandbox, code_blocks
from tests.py.support.repository import ROOT

DOCS = ROOT / "docs"
RESTART_LEADER = r"""
source .venv/bin/activate
kvcluster up
port=$(kvcluster leader | cut -d: -f2)
pid=$(redis-cli -p "$port" info server | sed -n 's/^process_id:\([0-9]*\).*/\1/p')
kill -TERM "$pid"
kvcluster put restarted yes
while grep -qs . "/proc/$pid/cmdline"; do sleep 0.1; done  # Wait until it has exited.
kvcluster up
kvcluster status --wait 1m
kvcluster down
"""


def script(page: str) -> str:
    blocks = code_blocks(DOCS / "runbooks" / page)
    return "source .venv/bin/activate\n" + "".join(body for kind, body in blocks if kind == "bash")


def test_secured_setup(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    commands = script("secured-setup.md")
    prelude = "export KVSTORE_HTTP_PORT=0; trap 'kill $(jobs -p); wait' EXIT\n"
    for documented in (9001, 9002, 9003):
        port = ReservedPort()
        request.addfinalizer(port.release)
        prelude += f"port{documented}={port.number}\n"
        commands = commands.replace(str(documented), f"$port{documented}")
    output = Sandbox(tmp_path).run(prelude + commands)
    assert output.splitlines()[-4:] == ["PONG", "OK", "OK", "denied"]


def test_leader_restart_is_transparent_to_clients(tmp_path: Path) -> None:
    output = Sandbox(tmp_path).run_with_cluster(RESTART_LEADER)
    assert "OK" in output.splitlines()
    assert "stopped nodes 1, 2 and 3" in output


@pytest.mark.parametrize(
    ("deployment", "file", "service"),
    [
        (runbooks.IN_PLACE_OF_REDIS, "redis/three-nodes.yaml", "redis"),
        (runbooks.THREE_HOSTS, "redis/three-hosts.yaml", "node"),
        (runbooks.COMPOSE_WITH_TLS, "compose.yaml", "node-1"),
    ],
)
def test_prefixes_complete_the_shared_procedures(
    deployment: runbooks.Deployment, file: str, service: str
) -> None:
    """The campaigns that run these commands take hours."""
    assert f"\n  {service}:\n" in (ROOT / "deploy/docker" / file).read_text()
    for commands in (deployment.stop(), deployment.start(), deployment.remove_other_data()):
        assert re.fullmatch(r"docker [^A-Z]+", commands)
    for commands in (
        *deployment.back_up().splitlines(),
        deployment.restore(),
        deployment.wait_for_copies(),
        deployment.restart(service),
        deployment.finish_upgrade(service),
    ):
        assert re.fullmatch(rf"docker .*\b{service} kvcluster [^A-Z]+", commands)


def test_pages_and_sections_that_programs_cite_exist() -> None:
    sources = [
        file.read_text()
        for pattern in ("cpp/**/*.?pp", "python/**/*.py", "deploy/**/*.y*ml")
        for file in DOCS.parent.glob(pattern)
    ]
    text = re.sub(r'"\s+f?"', "", "\n".join(sources))  # Joins the parts of string literals.
    assert "operations guide" not in text
    citations = set(re.findall(r"\bdocs/([\w/-]+\.md)(?:#([\w-]+))?", text))
    assert ("runbooks/members.md", "a-dead-node") in citations
    for page, anchor in citations:
        headings = re.findall(r"^#+ (.*)", (DOCS / page).read_text().lower(), re.MULTILINE)
        anchors = [re.sub(r"[^\w -]", "", heading).replace(" ", "-") for heading in headings]
        assert anchor in ["", *anchors], page


def test_advertise_port_is_reported_to_clients(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, options={"advertise-port": 19001})
    assert [member.client_address for member in cluster.members()] == ["127.0.0.1:19001"]
