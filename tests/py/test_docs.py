"""The documentation builds without warnings, is self-contained, and covers every command."""

import os
import re
import subprocess
import sys
from html import escape
from pathlib import Path

import pytest

from conftest import import_ci_script
from kvcluster import LocalCluster
from kvcluster.native.binaries import find_binary

pytestmark = pytest.mark.timeout(400)

RESOURCE_URL = re.compile(r'<(?:script|img|link|iframe)\b[^>]*\b(?:src|href)="([^"]+)"')
# Matches a source path in backticks.
SOURCE_PATH = re.compile(r"`((?:bindings|cpp|demo|deploy|python|tests)/[\w./-]+\.\w+)`")


@pytest.fixture(scope="module")
def site(repository: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    site = tmp_path_factory.mktemp("docs") / "site"
    result = subprocess.run(
        [sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir", site],
        cwd=repository,
        env=os.environ | {"NO_MKDOCS_2_WARNING": "1"},
        capture_output=True,
        text=True,
    )
    assert result.returncode == 0, result.stderr
    assert "WARNING" not in result.stderr, result.stderr
    return site


def test_pages_load_no_external_resources(site: Path) -> None:
    pages = sorted(site.rglob("*.html"))
    assert len(pages) > 15
    external = [
        f"{page.relative_to(site)}: {url}"
        for page in pages
        for url in RESOURCE_URL.findall(page.read_text())
        if re.match(r"(?:https?:)?//", url)
    ]
    assert external == []


def test_referenced_source_files_exist(repository: Path) -> None:
    referenced = {
        (page.name, name)
        for page in (repository / "docs").glob("*.md")
        for name in SOURCE_PATH.findall(page.read_text())
    }
    assert len(referenced) > 20
    assert [name for name in sorted(referenced) if not (repository / name[1]).exists()] == []


def test_python_reference_covers_all_exports(site: Path) -> None:
    import kvcluster

    text = "".join(
        (site / "reference" / page).read_text() for page in ("python.html", "native.html")
    )
    missing = [name for name in kvcluster.__all__ if f".{name}" not in text]
    assert missing == []


def test_protocol_page_lists_all_commands(
    site: Path, repository: Path, shared_cluster: LocalCluster
) -> None:
    with shared_cluster.client() as client:
        known = set(client.command())
    documented = import_ci_script(repository, "docs_commands").commands()
    assert documented.keys() == known
    page = (site / "protocol.html").read_text()
    usages = [f"{name.upper()} {command.syntax}".rstrip() for name, command in documented.items()]
    assert [usage for usage in usages if f"<code>{escape(usage)}</code>" not in page] == []


def test_settings_page_lists_all_flags(site: Path, repository: Path) -> None:
    help_text = subprocess.run(
        [find_binary("kvstore"), "--help"], capture_output=True, text=True, check=True
    ).stdout.partition("\nExamples:")[0]
    flags = {
        name: " ".join(text.split())
        for name, text in re.findall(r"^  --([a-z-]+)(.*?)(?=^  --|^\S|\Z)", help_text, re.M | re.S)
    }
    documented = import_ci_script(repository, "docs_settings").settings()
    not_settings = {"version", "check", "config", "ports-file", "ready-fd"}
    assert documented.keys() == flags.keys() - not_settings
    for name, (default, text) in documented.items():
        assert text in flags[name]
        shown = re.search(r"\[default: (.+)\]$", flags[name])
        assert default == (shown[1] if shown else ""), name
    page = (site / "settings.html").read_text()
    assert [name for name in documented if f"<code>--{name}</code>" not in page] == []


def test_settings_page_lists_all_metrics(
    site: Path, repository: Path, exported_metrics: set[str]
) -> None:
    documented = import_ci_script(repository, "docs_settings").metrics()
    assert documented.keys() == exported_metrics
    page = (site / "settings.html").read_text()
    assert [name for name in documented if f"<code>{name}</code>" not in page] == []


def test_cpp_reference_builds_without_warnings(repository: Path, tmp_path: Path) -> None:
    settings = (repository / ".ci" / "Doxyfile").read_text()
    settings += f"\nINPUT = cpp/raft\nOUTPUT_DIRECTORY = {tmp_path}\n"
    result = subprocess.run(
        ["doxygen", "-"], input=settings, cwd=repository, capture_output=True, text=True
    )
    assert result.returncode == 0, result.stderr
    [page] = tmp_path.rglob("structkvcluster_1_1raft_1_1CoreStatus.html")
    assert "no-op is committed, so that reads and transfers can proceed" in page.read_text()


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("// Leading.", "/// Leading."),
        ("  int x = 0;  // trailing", "  int x = 0;  ///< trailing"),
        ('  auto s = "// no comment";', '  auto s = "// no comment";'),
        ("// a <term> & #1", "/// a \\<term\\> \\& \\#1"),
    ],
)
def test_doxygen_reads_plain_comments(repository: Path, line: str, expected: str) -> None:
    assert (
        import_ci_script(repository, "doxygen_filter").convert(["#pragma once", line])[1]
        == expected
    )


def test_doctest_is_shown_as_code(repository: Path) -> None:
    fenced = import_ci_script(repository, "doctest_fences").add_fences
    shown = fenced("Adds.\n\n>>> 1 + 1  # doctest: +SKIP\n2\n\nNo more.")
    assert shown == "Adds.\n\n```pycon\n>>> 1 + 1\n2\n```\n\nNo more."
