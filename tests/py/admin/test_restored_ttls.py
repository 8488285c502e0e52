"""`kvcluster restore --resume-ttls`."""

import time
from datetime import UTC, datetime
from pathlib import Path

import pytest
from typer.testing import CliRunner

from kvcluster import admin
from kvcluster.cli.app import app
from tests.py.support.clusters import StartCluster

HOUR_MS = 3_600_000
SHORT_MS = 4000


@pytest.mark.parametrize("source", [pytest.param("backup", marks=pytest.mark.full), "archive"])
def test_ttls_continue_from_the_restored_time(
    start_cluster: StartCluster, tmp_path: Path, source: str
) -> None:
    old = start_cluster(nodes=1, faults=False)
    with old.client() as client:
        archiver = admin.Archiver(client, tmp_path / "archive")
        archiver.step()
        client.hset("hash", mapping={"long": 1, "permanent": 1})
        with client.pipeline() as transaction:  # All TTLs start at the same time.
            transaction.hpexpire("hash", HOUR_MS, "long")
            transaction.set("long", 1, px=HOUR_MS)
            transaction.set("short", 1, px=SHORT_MS)
            transaction.execute()
        moment = admin.take_backup(client, tmp_path / "backup").time
        arguments = ["restore", str(tmp_path / source)]
        if source == "archive":
            old.wait_for(lambda: client.pttl("short") < 3000, what="an idle second")
            moment = datetime.now(UTC)
            arguments += ["--at", moment.isoformat()]
        left_ms = client.pexpiretime("long") - moment.timestamp() * 1000
        old.wait_for(lambda: not client.exists("short"), what="the expiry")
        archiver.step()
    for name, options in (("resumed", ["--resume-ttls"]), ("plain", [])):
        result = CliRunner().invoke(app, [*arguments, "--dir", str(tmp_path / name), *options])
        assert result.exit_code == 0, result.output

    began_ms = time.time() * 1000
    # An early election leaves time to read the short key.
    new = start_cluster(
        directory=tmp_path / "resumed", faults=False, election_timeout_ms=(150, 300)
    )
    with new.client() as client:
        assert client.get("short") == b"1"
        expiry_ms = client.pexpiretime("long")
        slack_ms = 200  # The wall offset is logged only once it is off by 100 ms.
        assert began_ms - slack_ms < expiry_ms - left_ms < time.time() * 1000 + slack_ms
        field_ms, permanent = client.hpexpiretime("hash", "long", "permanent")
        assert abs(field_ms - expiry_ms) < 1000
        assert permanent == -1
        new.kill_all()
        for node in (1, 2, 3):
            new.restart(node)
        new.wait_for_leader()
        assert abs(client.pexpiretime("long") - expiry_ms) < slack_ms, "a restart must not move it"
        new.wait_for(lambda: not client.exists("short"), what="the new expiry")
    new.assert_hashes_equal()
    with start_cluster(directory=tmp_path / "plain", nodes=1, faults=False).client() as client:
        assert client.exists("short", "long") == 1
