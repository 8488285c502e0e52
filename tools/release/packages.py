"""Creates the tarball, the Debian package and the manylinux wheel from a freshly built wheel.

Run by ./dev release. All artifacts contain the same binaries.
"""

import argparse
import json
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path
from string import Template

from hardening import audit

ROOT = Path(__file__).resolve().parents[2]
DEPLOY = ROOT / "deploy"
PROGRAMS = ("kvstore", "kv_client", "kv_proxy")
DOCUMENTS = (
    *(ROOT / name for name in ("CHANGELOG.md", "LICENSE", "SECURITY.md", "licenses")),
    ROOT / "docs",
)
MONITORING = (DEPLOY / "grafana", DEPLOY / "prometheus")


def run(*command: str | Path, cwd: Path = ROOT) -> str:
    result = subprocess.run(command, cwd=cwd, capture_output=True, text=True)
    if result.returncode != 0:
        sys.exit(f"{' '.join(map(str, command))} failed:\n{result.stdout}{result.stderr}")
    return result.stdout.strip()


def install(sources: Iterable[Path], directory: Path, mode: int = 0o644) -> None:
    """Copies files and trees. The permissions do not depend on those of the checkout."""
    directory.mkdir(parents=True, exist_ok=True)
    for source in sources:
        if source.is_dir():
            install(source.iterdir(), directory / source.name, mode)
        else:
            shutil.copyfile(source, directory / source.name).chmod(mode)


def write_wheel(wheel: Path, scratch: Path, output: Path) -> None:
    """Tags the wheel with its minimum glibc version, so that pip rejects it on older systems."""
    report = run(sys.executable, "-m", "auditwheel", "show", "--json", wheel)
    tag = json.loads(report)["overall_tag"]
    if not tag.startswith("manylinux"):
        sys.exit(f"{wheel.name} needs libraries that it does not contain:\n{report}")
    install([wheel], scratch)
    name = run(sys.executable, "-m", "wheel", "tags", "--platform-tag", tag, scratch / wheel.name)
    install([scratch / name], output)


def write_tarball(programs: list[Path], version: str, scratch: Path, output: Path) -> None:
    tree = scratch / f"kvcluster-{version}-linux-{platform.machine()}"
    install(programs, tree / "bin", 0o755)
    install(DOCUMENTS, tree)
    install([*MONITORING, DEPLOY / "helm", DEPLOY / "systemd"], tree / "deploy")
    options = ("--owner=root:0", "--group=root:0", "--sort=name")
    run("tar", *options, "-czf", output / f"{tree.name}.tar.gz", tree.name, cwd=scratch)


def library_packages(programs: list[Path], scratch: Path) -> str:
    """Returns the packages and minimum versions that the programs need, as a Depends field."""
    (scratch / "debian").mkdir()
    (scratch / "debian" / "control").touch()  # Required by dpkg-shlibdeps.
    return run("dpkg-shlibdeps", "-O", *programs, cwd=scratch).removeprefix("shlibs:Depends=")


def write_deb(programs: list[Path], version: str, scratch: Path, output: Path) -> None:
    tree, systemd, debian = scratch / "deb", DEPLOY / "systemd", DEPLOY / "debian"
    install(programs, tree / "usr/bin", 0o755)
    install([*systemd.glob("*.service"), *systemd.glob("*.timer")], tree / "lib/systemd/system")
    (tree / "etc/kvcluster").mkdir(parents=True)
    install(MONITORING, tree / "usr/share/kvcluster")
    install(DOCUMENTS, tree / "usr/share/doc/kvcluster")
    (tree / "usr/share/doc/kvcluster/LICENSE").rename(tree / "usr/share/doc/kvcluster/copyright")
    control = Template((debian / "control").read_text()).substitute(
        version=version,
        architecture=run("dpkg", "--print-architecture"),
        size_kib=sum(path.stat().st_size for path in tree.rglob("*")) // 1024,
        libraries=library_packages(programs, scratch),
    )
    install((debian / name for name in ("postinst", "prerm", "postrm")), tree / "DEBIAN", 0o755)
    (tree / "DEBIAN/control").write_text(control)
    run("dpkg-deb", "--root-owner-group", "-Zgzip", "-z6", "--build", tree, output)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("wheel", type=Path, help="output of pip wheel")
    parser.add_argument("output", type=Path, help="directory for the artifacts")
    arguments = parser.parse_args()
    wheel, output = arguments.wheel.resolve(), arguments.output.resolve()
    version = wheel.name.split("-")[1]
    os.umask(0o022)
    with tempfile.TemporaryDirectory() as directory:
        scratch = Path(directory)
        contents = scratch / "wheel"
        shutil.unpack_archive(wheel, contents, "zip")
        if problems := audit(contents.rglob("*")):
            sys.exit("\n  ".join(["The binaries are not hardened:", *problems]))
        programs = [contents / f"kvcluster-{version}.data/scripts" / name for name in PROGRAMS]
        write_wheel(wheel, scratch, output)
        write_tarball(programs, version, scratch, output)
        write_deb(programs, version, scratch, output)


if __name__ == "__main__":
    main()
