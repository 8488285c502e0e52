"""Runs the README's installation and examples in a root file system with Debian 13."""

import os
import shutil
import subprocess
from pathlib import Path

from tests.campaigns.portability.checkout import check_out
from tests.harness import HarnessError
from tests.harness.commands import run
from tests.harness.guide import Guide
from tests.harness.packages import install_conda, tool

# `home` keeps its path inside the root, because a conda environment cannot move.
_ENTER = """
root=$1 home=$2
shift 2
mkdir -p "$root$home"
mount --bind "$home" "$root$home"
mount --rbind /dev "$root/dev"
mount -t proc proc "$root/proc"
exec chroot "$root" env --chdir="$home/kvcluster" "$@"
"""
_SETTINGS = ("CMAKE_BUILD_PARALLEL_LEVEL", "SKBUILD_CMAKE_BUILD_TYPE", "PIP_INDEX_URL")
# The examples use fixed ports, so they get their own network.
_EXAMPLES = """
ip link set lo up
source .venv/bin/activate
clone=$PWD
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
python --version
kvcluster demo failover
python - <<'EOF'
{program}
EOF
cat >test_app.py <<'EOF'
{test}
EOF
pytest test_app.py | grep 'assert 8 == 9'

BROWSER=true {lab} >lab.log 2>&1 &
wait_for() {{ timeout 300 bash -c "until $1; do sleep 0.2; done"; }}
wait_for "grep -q '^lab: ' lab.log"
python -c 'import sys, urllib.request; urllib.request.urlopen(sys.argv[1])' \
  "$(sed -n 's/^lab: //p' lab.log)"
kvcluster redis-server --bind 127.0.0.1 --requirepass a-password-in-memory &
wait_for "REDISCLI_AUTH=a-password-in-memory redis-cli set k v 2>&1 | grep -qx OK"
kill $(jobs -p)
wait

cp -r "$clone/notebooks" .
jupyter execute notebooks/*.ipynb
"""
_NATIVE_EXAMPLE = """
ip link set lo up
programs=$PWD/.venv/bin
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
ln -s "$programs" build
{nodes}
for port in 9001 9002 9003; do
  timeout 300 bash -c "until redis-cli -p $port dbsize 2>&1 | grep -qx 0; do sleep 0.2; done"
done
{clients}
wait
"""


def _create_root(root: Path) -> None:
    partial = root.with_suffix(".partial")
    shutil.rmtree(partial, ignore_errors=True)
    extras = "--include=ca-certificates,iproute2,redis-tools,sudo"
    tool("unshare", "--mount", "debootstrap", "--variant=minbase", extras, "trixie", partial)
    (partial / "etc/apt/apt.conf.d/unattended").write_text(
        'APT::Get::Assume-Yes "true";\nAPT::Install-Recommends "false";\n'
    )
    partial.rename(root)


def _follow_readme(directory: Path, first_path: str = "") -> None:
    root, home = directory / "debian-13", directory / "home"
    if not root.exists():
        _create_root(root)
    # pip trusts the same authorities as the host, which may use a mirror.
    shutil.copy("/etc/ssl/certs/ca-certificates.crt", root / "etc/host-ca.crt")
    check_out(home / "kvcluster")
    run("rm", "-rf", home / "kvcluster/.venv")
    environment = {name: os.environ[name] for name in _SETTINGS if name in os.environ} | {
        "PATH": f"{first_path}/usr/sbin:/usr/bin",
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "PIP_CERT": "/etc/host-ca.crt",
        "PIP_VERBOSE": "1",  # Shows the warnings of the compiler.
    }

    def shell(script: str, *namespaces: str) -> None:
        # The end of the PID namespace stops whatever a failed script has left running.
        command = ["unshare", "--mount", "--pid", "--kill-child", *namespaces]
        command += ["sh", "-ec", _ENTER, "sh", str(root), str(home), "bash", "-exc", script]
        if subprocess.run(command, env=environment, stdin=subprocess.DEVNULL).returncode:
            raise HarnessError("the last command above failed")

    readme, ways = Guide("README.md"), "Four ways to use it"
    *installation, lab = readme.block(ways, 0, 0).splitlines()
    shell("\n".join(["apt-get update", *installation]))
    program, test = readme.block("Try it", 0, 2), readme.block(ways, 0, 1)
    shell(_EXAMPLES.format(program=program, test=test, lab=lab.partition("#")[0]), "--net")
    nodes, clients = readme.block(ways, 0, 2), readme.block(ways, 0, 3)
    shell(_NATIVE_EXAMPLE.format(nodes=nodes, clients=clients), "--net")


def with_debian_python(directory: Path) -> None:
    _follow_readme(directory)


def with_conda_python(directory: Path) -> None:
    """Uses the newest Python of conda-forge."""
    prefix = directory / "home/conda"
    shutil.rmtree(prefix, ignore_errors=True)
    install_conda(prefix, "python")
    _follow_readme(directory, first_path=f"{prefix}/bin:")
