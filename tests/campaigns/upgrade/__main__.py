"""Upgrades three nodes from the previous release to this build, under load and with faults."""

import argparse
import random
import shutil
import sys

from kvcluster import LocalCluster
from tests.campaigns.porcupine.checker import build_checker, check_history, read_all_keys, report
from tests.campaigns.upgrade.archive import Archive
from tests.campaigns.upgrade.level_raise import Ledger
from tests.campaigns.upgrade.load import TIMEOUT_SECONDS, Load
from tests.campaigns.upgrade.locks import share_a_lock
from tests.campaigns.upgrade.old_release import EARLIER_RELEASE, LAST_RELEASE
from tests.campaigns.upgrade.steps import Steps, make_cluster
from tests.harness import BUILD
from tests.harness.failures import FAILURES

_OUTPUT = BUILD / "upgrade"


def _upgrade(steps: Steps) -> None:
    steps.upgrade(1)
    steps.lead_and_crash(2)
    steps.lead_and_crash(1)
    steps.send_snapshot(1)  # Both possible senders are old.

    steps.upgrade(2, crash=True)
    steps.lead_and_crash(3)
    steps.lead_and_crash(2)
    steps.send_snapshot(3)  # Both possible senders are new.
    steps.pause(3)
    steps.pause(1)
    steps.finish_too_early()

    steps.downgrade(1)
    steps.lead_and_crash(1)
    steps.upgrade(3)
    steps.upgrade(1)

    steps.finish()
    steps.pause(1)
    steps.downgrade_too_late(2)  # The node then replays a log with entries of both levels.
    steps.lead_and_crash(2)
    steps.send_snapshot(3)


def _upgrade_with_archive(seed: int, data_mb: int) -> None:
    """Uses the default settings, with which the nodes retain enough log for the archiver."""
    print(f"upgrade a cluster with {data_mb:,} MB and an archiver", flush=True)
    logs = _OUTPUT / "archived"
    with LocalCluster(faults=False, keep_logs=logs, bin_dir=LAST_RELEASE.build()) as cluster:
        steps, ledger = Steps(cluster, Load(cluster, seed)), Ledger(cluster)
        ledger.fill(data_mb)
        archive = Archive(cluster, ledger)
        with archive.running():
            for node in cluster.ids:
                steps.upgrade(node)
            archive.add_restore_point()
            steps.finish_and_crash(ledger)
            archive.add_restore_point()
            ledger.fill(1)  # No restore may include these keys.
        cluster.kill_all()
        archive.check_restores(logs)


def _skip_a_release(seed: int, data_mb: int) -> None:
    print(f"upgrade a cluster of {EARLIER_RELEASE.version} directly", flush=True)
    with make_cluster(_OUTPUT / "skipped", EARLIER_RELEASE.build()) as cluster:
        ledger = Ledger(cluster)
        ledger.fill(data_mb)
        Steps(cluster, Load(cluster, seed)).skip_last_release(ledger)


def _upgrade_unfinished(seed: int) -> None:
    print(f"upgrade a cluster that is still at feature level {EARLIER_RELEASE.level}", flush=True)
    with make_cluster(_OUTPUT / "unfinished", EARLIER_RELEASE.build()) as cluster:
        steps = Steps(cluster, Load(cluster, seed))
        steps.reach_last_release(finish=False)
        steps.upgrade(1)
        steps.lead_and_crash(2)
        steps.lead_and_crash(1)
        steps.upgrade(2)
        steps.upgrade(3)
        steps.finish_and_crash(Ledger(cluster))


def main() -> int:
    # tools/dev/commands/upgrade_test.sh describes the options.
    parser = argparse.ArgumentParser(prog="./dev upgrade-test", add_help=False)
    parser.add_argument("--seed", type=int, default=random.randrange(2**31))
    parser.add_argument("--data-mb", type=int, default=10)
    arguments = parser.parse_args()
    seed = arguments.seed
    shutil.rmtree(_OUTPUT, ignore_errors=True)
    build_checker(_OUTPUT)
    print(f"seed {seed}, output in {_OUTPUT}", flush=True)
    share_a_lock()
    _skip_a_release(seed, arguments.data_mb)
    _upgrade_unfinished(seed)
    _upgrade_with_archive(seed, arguments.data_mb)
    print("upgrade a cluster with crashes, snapshots and a downgrade", flush=True)
    with make_cluster(_OUTPUT, EARLIER_RELEASE.build()) as cluster:
        load = Load(cluster, seed)
        steps = Steps(cluster, load)
        steps.reach_last_release()
        steps.restore_backup(_OUTPUT)
        _upgrade(steps)
        read_all_keys(cluster, load.history, load.clients[0], TIMEOUT_SECONDS)
        steps.join_too_late()
    print(
        f"{len(load.history.calls):,} calls, {load.rounds.total():,} rounds of the other workloads"
    )
    return report(check_history(load.history, _OUTPUT))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except FAILURES as error:
        sys.exit(str(error))
