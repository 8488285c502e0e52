"""Validates the files in deploy/ and prints each tool's result.

Run by ./dev lint: yamllint, the schemas of Compose and the chart, systemd-analyze, promtool.
Checks that need a running node are in tests/py/release and tests/campaigns/deployment.
"""

import argparse
import json
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
DEPLOY = ROOT / "deploy"
UNITS = DEPLOY / "systemd"
SANDBOXED_UNITS = ("kvstore.service", "kvcluster-proxy.service")
# Exposure level of systemd-analyze, from 0 (fully sandboxed) to 100 (unrestricted).
MAX_EXPOSURE = 20


def run(*command: str | Path, cwd: Path = ROOT) -> bool:
    result = subprocess.run(command, cwd=cwd, capture_output=True, text=True)
    if result.returncode != 0:
        print(f"{' '.join(map(str, command))}\n{result.stdout}{result.stderr}", file=sys.stderr)
    return result.returncode == 0


def venv_program(name: str) -> Path:
    """Returns the path of a program in the current Python environment."""
    return Path(sys.executable).with_name(name)


def check_yaml() -> bool:
    return run(venv_program("yamllint"), "--strict", DEPLOY)


def check_schemas() -> bool:
    compose = run(
        *(venv_program("check-jsonschema"), "--builtin-schema", "vendor.compose-spec"),
        *sorted((DEPLOY / "docker").rglob("*.yaml")),
        ROOT / "demo" / "chat" / "compose.yaml",
    )
    chart = DEPLOY / "helm" / "kvcluster"
    schema = ("--schemafile", chart / "values.schema.json")
    return run(venv_program("check-jsonschema"), *schema, chart / "values.yaml") and compose


def check_units() -> bool:
    """Checks the units, with their program replaced by one that exists on any machine."""
    with tempfile.TemporaryDirectory() as folder:
        units = []
        for unit in sorted([*UNITS.glob("*.service"), *UNITS.glob("*.timer")]):
            units.append(Path(folder) / unit.name)
            units[-1].write_text(re.sub(r"(?m)^(Exec\w+=)\S+", r"\1/bin/true", unit.read_text()))
        analyze = ("systemd-analyze", "--no-pager")
        verified = run(*analyze, "verify", "--man=no", *units)
        offline = ("--offline=true", f"--threshold={MAX_EXPOSURE}")
        sandboxed = [
            run(*analyze, "security", *offline, Path(folder) / name) for name in SANDBOXED_UNITS
        ]
        return all(sandboxed) and verified


def expressions(dashboard: dict[str, Any]) -> Iterator[str]:
    for panel in dashboard["panels"]:
        for target in panel.get("targets", []):
            yield target["expr"]
    for annotation in dashboard["annotations"]["list"]:
        yield annotation["expr"]


def as_rules(dashboard: dict[str, Any]) -> dict[str, Any]:
    """Converts each dashboard expression to a rule that promtool can check."""
    rules = []
    for number, expression in enumerate(expressions(dashboard)):
        plain = re.sub(r"\$__(rate_interval|range|interval)", "1m", expression)
        rules.append({"record": f"panel:{number}", "expr": plain})
    return {"groups": [{"name": "dashboard", "rules": rules}]}


def check_prometheus(promtool: str) -> bool:
    folder = DEPLOY / "prometheus"
    checked = [
        run(promtool, "check", "config", "prometheus.yml", cwd=folder),
        run(promtool, "test", "rules", *sorted(folder.glob("*.test.yml")), cwd=folder),
    ]
    with tempfile.TemporaryDirectory() as scratch:
        for file in sorted((DEPLOY / "grafana").glob("*.json")):
            rules = Path(scratch) / f"{file.stem}.json"  # JSON is YAML
            rules.write_text(json.dumps(as_rules(json.loads(file.read_text()))))
            checked.append(run(promtool, "check", "rules", rules))
    return all(checked)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--promtool", default="promtool", help="path to promtool")
    promtool = shutil.which(parser.parse_args().promtool)
    if promtool is None:
        parser.error("promtool not found: unpack Debian's prometheus package and pass --promtool")
    absolute = str(Path(promtool).resolve())
    results = [check_yaml(), check_schemas(), check_units(), check_prometheus(absolute)]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
