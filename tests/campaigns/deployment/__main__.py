"""Runs the deployment campaigns. Other options are passed to the campaign that --only selects."""

import argparse
import subprocess
import sys

# Each campaign is a program in this package that exits with 0 if it passes.
CAMPAIGNS = {
    "install": "tarball and wheel in clean containers: init, import, failover, backup, restore",
    "systemd": "the Debian package under systemd: start, reload, crash, backup, upgrade, removal",
    "compose": "the image, deploy/docker/compose.yaml and the chat's compose.yaml",
    "redis_image": "the image in place of Redis's: every step of the guide, and likely mistakes",
    "three_hosts": "the guide to three hosts with Compose and the proxy, and the death of a host",
    "kubernetes": "the Helm chart on Kubernetes with four hosts (needs conda and cgroup v1)",
    "s3": "backups, archives and exports against an S3-compatible server",
    "soak": "one hour of BullMQ and Celery under kills, sick nodes and restarts of the proxy",
    "ordinary": "two hours of a light application and scheduled backups, without a fault",
    "monitoring": "the alerts and dashboard queries in a real Prometheus, with TLS and faults",
}


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="./dev deploy-test", description=__doc__, allow_abbrev=False, add_help=False
    )
    parser.add_argument("--only", choices=CAMPAIGNS)
    parser.add_argument("--list", action="store_true")
    options, forwarded = parser.parse_known_args()
    if forwarded and not options.only:
        parser.error(f"{forwarded[0]} requires --only")
    failed = []
    for name in [options.only] if options.only else CAMPAIGNS:
        print(f"==> {name}: {CAMPAIGNS[name]}", flush=True)
        command = [sys.executable, "-u", "-m", f"tests.campaigns.deployment.{name}", *forwarded]
        if not options.list and subprocess.run(command).returncode != 0:
            failed.append(name)
    if failed:
        print(f"Failed campaigns: {', '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
