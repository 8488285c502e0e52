"""Archives a cluster during its upgrade, and restores it to chosen times."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from kvcluster import LocalCluster
from kvcluster.admin.archive import restore_archive
from kvcluster.admin.archive_catalog import Catalog
from kvcluster.admin.archiver import Archiver
from tests.campaigns.golden import workload
from tests.campaigns.golden.contents import connect, expected_contents, read_contents, run
from tests.campaigns.upgrade.level_raise import Ledger
from tests.campaigns.upgrade.load import TIMEOUT_SECONDS
from tests.harness.processes import in_background

# The other keys of the load change without a request, by expiry or redelivery.
_STABLE_KEYS = ("point*", "users:*", "limits:*", "streams:*", "clock:*")


class Archive:
    """An archive in the cluster's directory, which is deleted with the cluster."""

    def __init__(self, cluster: LocalCluster, ledger: Ledger) -> None:
        self._cluster, self._ledger = cluster, ledger
        self._path = cluster.directory / "archive"
        self._points: list[tuple[datetime, dict[str, str], int]] = []

    @contextmanager
    def running(self) -> Iterator[None]:
        """Takes one base backup, so that a restore must replay all that the block has logged."""
        with self._cluster.client(timeout=TIMEOUT_SECONDS) as client:
            archiver = Archiver(client, self._path, log=print)
            archiver.step()
            with in_background(partial(archiver.run, every=1)):
                yield
        assert len(Catalog(self._path).bases) == 1, "the archive has a gap"

    def add_restore_point(self) -> None:
        """Writes every data type, and records the time and the data. Requires an idle cluster."""
        with connect(self._cluster) as connection:
            workload.write(connection, f"point{len(self._points)}")
            run(connection, "KV.IMPORT FINISH")
        queries = _queries(self._cluster)
        at = datetime.now(UTC)  # The reads separate this time from earlier and later writes.
        self._points.append((at, read_contents(self._cluster, queries), self._ledger.count))

    def check_restores(self, logs: Path) -> None:
        for number, (at, contents, count) in enumerate(self._points):
            with TemporaryDirectory(dir=self._cluster.directory) as directory:
                info = restore_archive(self._path, Path(directory, "node-1"), at=at)
                with LocalCluster(
                    nodes=1, faults=False, directory=directory, keep_logs=logs / f"point{number}"
                ) as new:
                    self._ledger.check(new, count)
                    restored = read_contents(new, _queries(new))
                    expected = expected_contents(new, contents)
            assert restored == expected, f"changed: {restored.items() ^ expected.items()}"
            print(f"restored the archive to entry {info.index:,}, with {info.keys:,} keys")


def _queries(cluster: LocalCluster) -> list[str]:
    with connect(cluster) as connection:
        keys = [key.decode() for each in _STABLE_KEYS for key in run(connection, f"KEYS {each}")]
        return [workload.READ_BY_TYPE[run(connection, f"TYPE {key}")].format(key) for key in keys]
