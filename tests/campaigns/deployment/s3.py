"""Backups, archives and exports against SeaweedFS, an S3-compatible server.

The campaign runs in its own network namespace, because SeaweedFS listens on many fixed ports.
"""

import argparse
import json
import os
import random
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import chdir, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import fsspec

from kvcluster import Client, LocalCluster, StorageError, admin
from kvcluster.admin.online_backup import cluster_id
from tests.campaigns.deployment.artifacts import argument_parser
from tests.harness.commands import KVCLUSTER, capture
from tests.harness.packages import fetch_conda_program
from tests.harness.processes import Process

SEAWEEDFS = "seaweedfs=4.18"
PORT = 8333
KEYS = 120  # Of 1 MiB each, so that an upload has several parts.
ENVIRONMENT = {
    "AWS_ACCESS_KEY_ID": "backup",
    "AWS_SECRET_ACCESS_KEY": "secret",
    "AWS_ENDPOINT_URL": f"http://127.0.0.1:{PORT}",
    "AWS_MAX_ATTEMPTS": "1",
    "KVCLUSTER_BACKUP_IDENTITY": "key",
}


def kvcluster(arguments: str, status: int = 0, **environment: str) -> str:
    variables = (f"{name}={value}" for name, value in environment.items())
    result = capture("env", *variables, *KVCLUSTER, *arguments.split(), timeout=300)
    output = result.stderr + result.stdout
    print(f"$ kvcluster {arguments}\n{output}", end="", flush=True)
    assert result.returncode == status
    assert "Traceback" not in output
    return output


@contextmanager
def seaweedfs(cluster: LocalCluster) -> Iterator[None]:
    def is_listening() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", PORT)) == 0

    credentials = [{"accessKey": "backup", "secretKey": "secret"}]
    user = {"name": "backup", "credentials": credentials, "actions": ["Admin"]}
    Path("s3.json").write_text(json.dumps({"identities": [user]}))
    command = ["weed", "-logdir=.", "server", "-dir=.", "-ip=127.0.0.1", "-volume.max=50"]
    command += ["-volume.preStopSeconds=0", "-master.telemetry=false", "-s3", "-s3.config=s3.json"]
    with Process(*command, log=Path("seaweedfs.log")) as server:
        cluster.wait_for(is_listening, what="SeaweedFS", timeout=120)
        yield
        server.child.terminate()  # The next start needs the data.
        server.child.wait()


def check_backups(s3: Any, client: Client) -> None:
    admin.take_backup(client, "s3://bucket/nightly/20200101T000000Z.kvbackup")  # As in 0.3.0.
    for day in (2, 3):
        s3.pipe(f"bucket/nightly/2020010{day}T000000Z-{cluster_id(client)}.kvbackup", b"old")
    kvcluster("backup s3://bucket/nightly/ --keep 14d")
    _, _, stored = sorted(s3.ls("bucket/nightly"))
    assert s3.head(stored, 4) == b"age-"
    assert stored in kvcluster("backup list s3://bucket/nightly")
    assert f"{KEYS} keys" in kvcluster(f"backup verify s3://{stored}")
    assert f"{KEYS} keys" in kvcluster("restore s3://bucket/nightly --data-dir restored")
    recipient = os.environ.pop("KVCLUSTER_BACKUP_RECIPIENT")
    export = "export s3://bucket/dump.rdb --backup s3://bucket/nightly"
    kvcluster(export)
    assert "already exists" in kvcluster(export, 2)
    os.environ["KVCLUSTER_BACKUP_RECIPIENT"] = recipient
    assert s3.head("bucket/dump.rdb", 5) == b"REDIS"


def check_interrupted_upload(s3: Any, client: Client) -> None:
    def interrupt(done: int, total: int) -> None:
        if done > 100 << 20:
            raise KeyboardInterrupt

    s3.pipe("bucket/file", b"previous")
    with suppress(KeyboardInterrupt):
        admin.take_backup(client, "s3://bucket/file", progress=interrupt)
    assert s3.cat("bucket/file") == b"previous"
    assert not s3.list_multipart_uploads("bucket")


def check_errors() -> None:
    assert "No such" in kvcluster("backup verify s3://bucket/missing", 3)
    for command in ("backup s3://bucket/nightly/", "restore s3://bucket/nightly --data-dir none"):
        assert "Check AWS_" in kvcluster(command, 3, AWS_SECRET_ACCESS_KEY="wrong")
        assert "Check AWS_" in kvcluster(command, 3, AWS_ACCESS_KEY_ID="")
        assert "Check AWS_" in kvcluster(command, 3, AWS_ENDPOINT_URL="http://127.0.0.1:1")


def run(cluster: LocalCluster, client: Client) -> None:
    recipient = kvcluster("backup keygen key").split()[-1]
    os.environ.update(KVCLUSTER_NODES=cluster.address(1), KVCLUSTER_BACKUP_RECIPIENT=recipient)
    s3 = fsspec.filesystem("s3", use_listings_cache=False)
    url = "s3://bucket/archive"
    with seaweedfs(cluster):
        s3.mkdir("bucket")
        check_errors()
        archiver = admin.Archiver(client, url, recipients=[recipient])
        for number in range(KEYS):
            client.put(f"key-{number}", random.randbytes(1 << 20))
            if number % 20 == 0:
                archiver.step()
        archiver.step()
        check_backups(s3, client)
        check_interrupted_upload(s3, client)
        archiver.step()
        end = kvcluster(f"backup list {url}").split()[2]
    client.flushall()
    with suppress(StorageError):
        archiver.step()
        raise AssertionError("the archiver did not report the outage")
    with seaweedfs(cluster):
        archiver.step()
        assert f"{KEYS} keys" in kvcluster(f"restore {url} --data-dir before --at {end}")
        assert ": 0 keys" in kvcluster(f"restore {url} --data-dir after")
        admin.Archiver(client, url, recipients=[recipient], backup_every=0, keep=0).step()
        assert len(s3.ls(url)) == 2, "retention must leave only the new backup and its manifest"


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.isolated:
        weed = fetch_conda_program(options.directory.resolve(), SEAWEEDFS, "weed")
        os.environ["PATH"] = f"{weed.parent}:{os.environ['PATH']}"
        command = [sys.executable, "-m", "tests.campaigns.deployment.s3", "--isolated"]
        os.execvp("unshare", ["unshare", "--net", *command])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    os.environ.update(ENVIRONMENT)
    with (
        TemporaryDirectory() as directory,
        chdir(directory),
        LocalCluster(nodes=1, faults=False) as cluster,
        cluster.client() as client,
    ):
        run(cluster, client)


if __name__ == "__main__":
    main()
