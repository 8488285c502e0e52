"""redis_exporter reports every series that its Grafana dashboard queries, from any node.

The second argument is the executable, in the exporter's source directory.
"""

import json
import re
import sys
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

import redis

from kvcluster.process.ports import ReservedPort
from kvcluster.testing.waiting import wait_until
from tests.campaigns.compatibility.balanced.rounds import NODES, PORT, TIMEOUT_SECONDS, URL, rounds
from tests.harness.processes import Process

EXPORTER = Path(sys.argv[2])
DASHBOARD = EXPORTER.parent / "contrib" / "grafana_prometheus_redis_dashboard.json"
POSITIVE_SERIES = (
    "redis_up",
    "redis_connected_clients",
    "redis_memory_used_bytes",
    "redis_net_input_bytes_total",
    "redis_net_output_bytes_total",
    "redis_keyspace_hits_total",
    "redis_keyspace_misses_total",
    'redis_commands_total{cmd="get"}',
)


def dashboard_series() -> set[str]:
    panels = json.loads(DASHBOARD.read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel.get("targets", [])]
    series = set(re.findall(r"\bredis_\w+", " ".join(queries)))
    assert series, f"no queries in {DASHBOARD}"
    return series


def scrape(address: str) -> dict[str, float]:
    """Returns the samples by name and labels, or nothing if the exporter is not listening."""
    try:
        with build_opener(ProxyHandler({})).open(f"http://{address}/metrics") as response:
            text = response.read().decode()
    except OSError:
        return {}
    return {name: float(value) for name, value in re.findall(r"(?m)^(redis_.*) (\S+)$", text)}


def generate_traffic(round_number: int) -> None:
    with redis.Redis("127.0.0.1", PORT) as client:
        client.set(f"permanent:{round_number}", "value")
        client.set(f"expiring:{round_number}", "value", ex=3600)
    for _ in range(NODES):
        with redis.Redis("127.0.0.1", PORT) as client:
            assert client.get(f"expiring:{round_number}") == b"value"
            assert client.get("missing") is None


def check(samples: dict[str, float], round_number: int) -> None:
    missing = dashboard_series() - {name.partition("{")[0] for name in samples}
    assert not missing, f"missing series: {sorted(missing)}"
    for name in POSITIVE_SERIES:
        assert samples[name] > 0, name
    assert samples['redis_exporter_last_scrape_error{err=""}'] == 0
    assert samples['redis_db_keys{db="db0"}'] == 2 * round_number
    assert samples['redis_db_keys_expiring{db="db0"}'] == round_number
    (instance,) = (name for name in samples if name.startswith("redis_instance_info"))
    assert 'role="master"' in instance, instance
    assert 'redis_mode="standalone"' in instance, instance


def main() -> None:
    port = ReservedPort()
    address = f"127.0.0.1:{port.number}"
    with Process(EXPORTER, f"-redis.addr={URL}", f"-web.listen-address={address}") as exporter:
        wait_until(
            lambda: scrape(address), "the exporter", timeout=TIMEOUT_SECONDS, process=exporter.child
        )
        for round_number in rounds():
            generate_traffic(round_number)
            # Each scrape opens a connection, which goes to the next node.
            for _ in range(NODES):
                check(scrape(address), round_number)


if __name__ == "__main__":
    main()
