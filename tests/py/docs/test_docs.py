"""The documentation builds without warnings, is self-contained, and has no broken references."""

import importlib
import os
import pkgutil
import re
import sys
from collections import defaultdict
from pathlib import Path
from types import UnionType
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import Browser, expect

from kvcluster import native
from tests.harness.commands import capture
from tests.py.support.repository import import_tool

RESOURCE_URL = re.compile(r'<(?:script|img|link|iframe)\b[^>]*\b(?:src|href)="([^"]+)"')
SOURCE_DIRS = (
    ".ci",
    ".github",
    "bench",
    "bindings",
    "cmake",
    "cpp",
    "demo",
    "deploy",
    "licenses",
    "notebooks",
    "python",
    "tests",
    "tools",
)
# Matches a source path in backticks.
SOURCE_PATH = re.compile(rf"`((?:{'|'.join(SOURCE_DIRS)})/[\w./-]+\.\w+)`")
PAGE_PATH = re.compile(r"\bdocs/[\w/-]+\.md(?:#[\w-]+)?")
RELATIVE_LINK = re.compile(r"\]\(([^\s:)]+)\)")
# Applications use `backup` through kvcluster.admin, and `binaries` through LocalCluster.
NATIVE_MODULES = [
    f"kvcluster.native.{module.name}"
    for module in pkgutil.iter_modules(native.__path__)
    if module.name not in {"backup", "binaries"}
]


def public_names(*modules: str) -> dict[str, object]:
    """Returns each module's `__all__`, or else its own classes and functions, by dotted path."""
    found: dict[str, object] = {}
    for module in map(importlib.import_module, modules):
        names = getattr(module, "__all__", None) or [
            name
            for name, value in vars(module).items()
            if not name.startswith("_") and getattr(value, "__module__", "") == module.__name__
        ]
        found |= {f"{module.__name__}.{name}": getattr(module, name) for name in names}
    return found


@pytest.fixture(scope="module")
def sources(repository: Path) -> list[Path]:
    """The files outside docs/. MkDocs checks the links inside it."""
    nested = (path for name in SOURCE_DIRS for path in (repository / name).rglob("*"))
    return [
        path
        for path in (*repository.iterdir(), *nested)
        if path.is_file()
        and not {"__pycache__", "node_modules"} & set(path.parts)
        and path.suffix != ".so"
    ]


def link_exists(page: Path, link: str) -> bool:
    """Returns whether the target of a relative link exists, including its heading."""
    name, _, anchor = link.partition("#")
    target = page.parent / name if name else page
    if not anchor or not target.exists():
        return target.exists()
    headings = re.findall(r"^#+ (.*)", target.read_text(), re.MULTILINE)
    return anchor in {re.sub(r"[^\w -]", "", title).lower().replace(" ", "-") for title in headings}


@pytest.fixture(scope="module")
def site(repository: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    site = tmp_path_factory.mktemp("docs") / "site"
    result = capture(
        sys.executable,
        "-m",
        "mkdocs",
        "build",
        "--strict",
        "--site-dir",
        site,
        cwd=repository,
        env=os.environ | {"NO_MKDOCS_2_WARNING": "1"},
    )
    assert result.returncode == 0, result.stderr
    assert "WARNING" not in result.stderr, result.stderr
    return site


@pytest.mark.full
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


@pytest.mark.full
def test_search_finds_qualified_names_and_flags(site: Path, chromium: Browser) -> None:
    with chromium.new_context() as context:
        # The browser gets the files from this handler, and opens no connection.
        context.route(
            "**/*", lambda route: route.fulfill(path=site / urlsplit(route.request.url).path[1:])
        )
        page = context.new_page()
        page.goto("http://localhost/index.html")
        for query, target in (
            ("LocalCluster.partition", "reference/python.html#kvcluster.LocalCluster.partition"),
            ("--http-port", "reference/protocol.html#http"),
            ("KV.MEMBER", "reference/commands.html"),
        ):
            field = page.get_by_role("textbox", name="Search")
            field.clear()
            field.press_sequentially(query)
            expect(page.locator(f'.md-search-result a[href*="{target}"]').first).to_be_visible()


def test_referenced_source_files_exist(repository: Path) -> None:
    referenced = {
        (page.name, name)
        for page in (repository / "docs").rglob("*.md")
        for name in SOURCE_PATH.findall(page.read_text())
    }
    assert len(referenced) > 10
    assert [name for name in sorted(referenced) if not (repository / name[1]).exists()] == []


def test_pages_named_in_sources_exist(repository: Path, sources: list[Path]) -> None:
    named = [
        (path, name)
        for path in sources
        for name in PAGE_PATH.findall(path.read_text(errors="ignore"))
    ]
    assert len(named) > 20
    readme = repository / "README.md"
    assert [f"{path}: {name}" for path, name in named if not link_exists(readme, name)] == []


def test_link_targets_outside_the_site_exist(sources: list[Path]) -> None:
    pages = [path for path in sources if path.suffix == ".md"]
    links = [(page, link) for page in pages for link in RELATIVE_LINK.findall(page.read_text())]
    assert len(links) > 20
    assert [f"{page}: {link}" for page, link in links if not link_exists(page, link)] == []


@pytest.mark.full
def test_python_reference_covers_all_public_names(site: Path) -> None:
    pages = (site / "reference" / f"{page}.html" for page in ("python", "native"))
    anchors = set(re.findall(r' id="(kvcluster[\w.]*)"', "".join(map(Path.read_text, pages))))
    # A class can be documented under any module that exports it. Attributes follow a class name.
    paths = [path for path in anchors if path.rpartition(".")[0].islower()]
    documented = {(path.rpartition(".")[2], id(pkgutil.resolve_name(path))) for path in paths}
    names = public_names("kvcluster", *NATIVE_MODULES)
    assert len(names) > 100
    missing = [
        path
        for path, value in names.items()
        if (path.rpartition(".")[2], id(value)) not in documented
    ]
    assert missing == []


def test_public_classes_have_distinct_names() -> None:
    """The asyncio modules are left out, because they mirror the blocking classes on purpose."""
    others = ("admin", "errors", "recipes", "testing")
    modules = ("kvcluster", *NATIVE_MODULES, *(f"kvcluster.{name}" for name in others))
    classes = defaultdict(set)
    for path, value in public_names(*modules).items():
        if isinstance(value, type | UnionType):
            classes[path.rpartition(".")[2]].add(value)
    assert "NodeStatus" in classes
    assert {name: found for name, found in classes.items() if len(found) > 1} == {}


@pytest.mark.full
def test_cpp_reference_builds_without_warnings(repository: Path, tmp_path: Path) -> None:
    settings = (repository / "tools/docs/Doxyfile").read_text()
    settings += f"\nINPUT = cpp/raft\nOUTPUT_DIRECTORY = {tmp_path}\n"
    result = capture("doxygen", "-", stdin=settings, cwd=repository)
    assert result.returncode == 0, result.stderr
    assert list(tmp_path.rglob("structkvcluster_1_1raft_*.html"))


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
        import_tool(repository, "docs/doxygen_filter").convert(["#pragma once", line])[1]
        == expected
    )


def test_doctest_is_shown_as_code(repository: Path) -> None:
    fenced = import_tool(repository, "docs/doctest_fences").add_fences
    shown = fenced("Adds.\n\n>>> 1 + 1  # doctest: +SKIP\n2\n\nNo more.")
    assert shown == "Adds.\n\n```pycon\n>>> 1 + 1\n2\n```\n\nNo more."
