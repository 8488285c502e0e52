"""`kvcluster lab` end to end, in headless Chromium."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Locator, Page, ViewportSize, expect

from kvcluster import Client, NodeStatus, admin
from kvcluster.testing.waiting import wait_until
from tests.py.support.lab import LabProcess, running_lab
from tests.py.support.processes import HANG_SECONDS

CHECKSUMS_EQUAL = re.compile("^all 3 nodes have the same checksum at index")
# What the browser's toolbars leave of a screen of 1366 by 768 pixels.
LAPTOP_WINDOW = ViewportSize(width=1366, height=650)


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[LabProcess]:
    with running_lab(tmp_path) as started:
        yield started


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabProcess]:
    """A lab for tests that start no load and leave the cluster healthy."""
    with running_lab(tmp_path_factory.mktemp("lab")) as started:
        yield started


@pytest.fixture
def page(shared_lab: LabProcess, chromium: Browser) -> Iterator[Page]:
    with opened(shared_lab, chromium) as page:
        yield page


@pytest.fixture
def own_page(lab: LabProcess, chromium: Browser) -> Iterator[Page]:
    """The page of a lab that no other test uses."""
    with opened(lab, chromium) as page:
        yield page


@contextmanager
def opened(lab: LabProcess, chromium: Browser, *, expected_error: str = "") -> Iterator[Page]:
    context = chromium.new_context(viewport=LAPTOP_WINDOW)
    context.set_default_timeout(HANG_SECONDS * 1000)
    page = context.new_page()
    errors: list[str] = []
    requested_urls: list[str] = []
    page.on("pageerror", lambda error: errors.append(str(error)))
    page.on(
        "console", lambda message: errors.append(message.text) if message.type == "error" else None
    )
    page.on("request", lambda request: requested_urls.append(request.url))
    page.goto(lab.address)
    expect(page.locator("#verdict")).to_have_text(re.compile(r"^all \d nodes have|^only node 1"))
    yield page
    assert [error for error in errors if not (expected_error and expected_error in error)] == []
    assert all(url.startswith(lab.address) for url in requested_urls)
    context.close()


def wait_for_leader(page: Page) -> str:
    """Waits for a leader and returns its id."""
    line = page.locator("#leader")
    expect(line).to_have_text(re.compile(r"leader: node \d"))
    return line.inner_text().split()[-1]


def test_write_survives_failover_and_partition(own_page: Page) -> None:
    page = own_page
    old = wait_for_leader(page)
    expect(page.locator('.node[data-state="leader"]')).to_have_count(1)
    page.get_by_label("Key").fill("person")
    page.get_by_label("Value").fill("Ada")
    page.get_by_role("button", name="Write", exact=True).click()
    expect(page.locator("#result")).to_contain_text("person stored")

    page.get_by_role("button", name="Kill leader").click()
    expect(page.locator("#result")).to_have_text(f"node {old} killed")
    expect(page.locator(f"#node-{old}")).to_have_attribute("data-state", "down")
    expect(page.locator("#leader")).to_have_text(re.compile(rf"leader: node [^{old}]"))
    expect(page.locator("#events")).to_contain_text("became LEADER")
    expect(page.locator("#election")).to_contain_text(re.compile(rf"Node [^{old}] won term"))
    for part in ("#controls", "#nodes", "#logs", "#election"):
        expect(page.locator(part)).to_be_in_viewport(ratio=0.99)

    page.get_by_role("button", name=f"Restart node {old}").click()
    expect(page.locator(f"#node-{old}")).to_have_attribute("data-state", "follower")

    # Isolate the new leader. The other two nodes elect a replacement.
    second = wait_for_leader(page)
    page.get_by_role("button", name="Isolate leader").click()
    expect(page.locator('.link[data-state="cut"]')).to_have_count(2)
    expect(page.locator("#leader")).to_have_text(re.compile(rf"leader: node [^{second}]"))
    page.get_by_role("button", name="Heal").click()
    expect(page.locator('.link[data-state="cut"]')).to_have_count(0)

    page.get_by_role("button", name="Read", exact=True).click()
    expect(page.locator("#result")).to_have_text("person = Ada")
    expect(page.locator("#verdict")).to_have_text(CHECKSUMS_EQUAL)
    hashes = page.locator('#nodes td[data-field="hash"]').all_inner_texts()
    assert all(re.fullmatch("[0-9a-f]{8}", digest) for digest in hashes)
    assert len(hashes) == 3
    assert len(set(hashes)) == 1


def node_cell(page: Page, node: str, field: str) -> Locator:
    return page.locator(f'#node-{node} [data-field="{field}"]')


def node_client(page: Page, node: str) -> Client:
    return Client([f"127.0.0.1:{node_cell(page, node, 'port').inner_text()}"])


def node_statuses(page: Page) -> dict[str, NodeStatus]:
    """Queries each running node at its port in the node table."""
    statuses = {}
    for node in page.locator("#nodes tbody th").all_inner_texts():
        if node_cell(page, node, "state").inner_text() != "down":
            with node_client(page, node) as client:
                statuses[node] = client.status()
    return statuses


def test_panels_match_node_statuses_after_failover(own_page: Page) -> None:
    page = own_page
    charts = page.locator("#charts")
    expect(charts).to_contain_text("No writes")
    page.get_by_label("Load").select_option("100")
    acknowledged = page.locator('[data-field="acknowledged"]')
    expect(acknowledged).to_have_text(re.compile(r"\d{3}"))
    old = wait_for_leader(page)
    page.get_by_role("button", name="Kill leader").click()
    expect(page.locator("#leader")).to_have_text(re.compile(rf"leader: node [^{old}]"))
    # The menu follows a change from another tab, even while it has the focus.
    page.get_by_label("Load").focus()
    page.evaluate("import('./static/api.js').then((api) => api.sendAction('load', { rate: 0 }))")
    expect(page.get_by_label("Load")).to_have_value("0")
    expect(page.locator("#verdict")).to_have_text(re.compile("^2 of 3 nodes have the same"))

    def table_matches_nodes() -> bool:
        # Read both each time, because a write in flight or an election can still add entries.
        return all(
            node_cell(page, node, field).inner_text() == str(value)
            for node, status in node_statuses(page).items()
            for field, value in {
                "last": status.last_index,
                "durable": status.last_index,
                "commit": status.commit_index,
                "applied": status.applied_index,
                "keys": status.keys,
            }.items()
        )

    def lag_is_shown() -> bool:
        lag = max(status.last_index for status in node_statuses(page).values()) - old_commit
        return f"{lag} behind" in (page.locator("#topology").text_content() or "")

    assert len(node_statuses(page)) == 2
    wait_until(table_matches_nodes, "the node table", timeout=HANG_SECONDS)
    old_commit = int(node_cell(page, old, "commit").inner_text())
    wait_until(lag_is_shown, "the lag of the old leader", timeout=HANG_SECONDS)

    # The entry at one index has the same position and term in all three logs.
    expect(page.locator(f"#log-{old} .committed").first).to_be_visible()
    entries = page.evaluate(
        """(index) => [...document.querySelectorAll(`[data-index="${index}"]`)].map(
            (entry) => [entry.getBoundingClientRect().x, entry.textContent])""",
        old_commit,
    )
    assert entries == [entries[0]] * 3

    expect(charts).to_be_visible()
    for title in ("Writes/s", "Latency (ms)", "Time since start (s)"):
        expect(charts).to_contain_text(title)
    page.reload()  # The server keeps the history.
    expect(charts.locator("[id^=fault-] text")).to_have_text(f"kill {old}")
    for series in ("per_second", "p50_ms", "p99_ms"):
        expect(charts.locator(f"#{series} > path")).to_have_attribute("d", re.compile("L"))


def click(page: Page, name: str) -> None:
    page.get_by_role("button", name=name, exact=True).click()


def expect_members(page: Page, *nodes: str) -> None:
    """Waits until the page shows these nodes, and checks that they are the cluster's voters."""
    expect(page.locator("#nodes tbody th")).to_have_text(list(nodes))
    expect(page.locator("#diagnostics")).not_to_contain_text("voter")
    with node_client(page, wait_for_leader(page)) as client:
        members = [(str(member.id), member.role) for member in admin.members(client)]
    assert members == [(node, "voter") for node in nodes]


def test_members_change_during_each_fault(lab: LabProcess, own_page: Page) -> None:
    page = own_page
    members = ["1", "2", "3"]
    for new, fault in (("4", "Kill"), ("5", "Pause"), ("6", "Isolate")):
        victim = wait_for_leader(page)
        click(page, "Write")  # The lab's client is now connected to the leader.
        expect(page.locator("#result")).to_contain_text("stored")
        click(page, f"{fault} node {victim}")
        expect(page.locator("#result")).to_have_text(re.compile("killed|paused|partitioned"))
        expect(page.locator("#leader")).to_have_text(re.compile(rf"leader: node [^{victim}]"))
        click(page, "Add node")
        members.append(new)
        expect_members(page, *members)
        expect(page.locator('.link[data-state="cut"]')).to_have_count(3 * (fault == "Isolate"))
        click(page, f"Remove node {victim}")
        members.remove(victim)
        expect_members(page, *members)
        assert len(lab.children("kvstore")) == 3
    expect(page.locator("#verdict")).to_have_text(CHECKSUMS_EQUAL)


def test_recovery_does_not_wait_behind_other_actions(lab: LabProcess, chromium: Browser) -> None:
    with opened(lab, chromium, expected_error="Failed to load resource") as page:
        result = page.locator("#result")
        click(page, "Write")
        expect(result).to_contain_text("greeting stored")
        # The second click arrives after the next election, as it does with default timeouts.
        old = wait_for_leader(page)
        click(page, "Kill leader")
        expect(page.locator("#leader")).to_have_text(re.compile(rf"leader: node [^{old}]"))
        new = wait_for_leader(page)
        page.mouse.down(click_count=2)
        page.mouse.up(click_count=2)
        expect(result).to_have_text(f"node {old} killed")
        click(page, f"Kill node {new}")
        expect(page.locator("#leader")).to_have_text("no leader")

        for name in ("Add node", f"Remove node {old}"):
            click(page, name)
            expect(result).to_contain_text(f"{name.split()[0].lower()}: there is no leader")
        page.get_by_label("Load").select_option("500")
        expect(page.locator('[data-field="dropped"]')).not_to_have_text("0")
        page.get_by_label("Load").select_option("0")
        expect(result).to_have_text("load stopped")
        click(page, "Write")
        expect(result).to_have_text("write pending…")
        for _ in range(6):  # The browser's limit on connections.
            click(page, "Write")
        expect(result).to_have_text("write: not sent, because the previous write is pending")
        click(page, f"Restart node {old}")
        expect(result).to_contain_text("greeting stored")
        expect_members(page, "1", "2", "3")


def test_stopped_lab_says_so(lab: LabProcess, chromium: Browser) -> None:
    with opened(lab, chromium, expected_error="net::ERR_") as page:
        expect(page.get_by_role("alert")).to_be_hidden()
        lab.interrupt()
        expect(page.get_by_role("alert")).to_contain_text("The lab has stopped")
        expect(page.locator("#leader")).to_be_hidden()
        expect(page.locator("#verdict")).to_be_hidden()
        expect(page.locator(":is(button, input, select):enabled")).to_have_count(0)


def test_default_groups_follow_the_members(tmp_path: Path, chromium: Browser) -> None:
    with running_lab(tmp_path, "--nodes", "1") as lab, opened(lab, chromium) as page:
        expect(page.get_by_role("button", name="Partition")).to_be_disabled()
        expect(page.locator("#verdict")).to_have_text("only node 1 is a member")
        for size, groups in enumerate(("1 | 2", "1 | 2 3", "1 | 2 3 4", "1 2 | 3 4 5"), 2):
            click(page, "Add node")
            expect_members(page, *"12345"[:size])
            expect(page.get_by_label("Groups")).to_have_value(groups)


def test_action_works_with_more_tabs_than_connections(page: Page) -> None:
    # A browser opens six connections. A copy of the script uses them like a tab, and costs less.
    page.evaluate("Promise.all([1, 2, 3, 4, 5, 6].map((n) => import(`./static/lab.js?${n}`)))")
    click(page, "Heal")
    expect(page.locator("#result")).to_have_text("network healed")


def test_node_buttons_fit_a_narrow_window(page: Page) -> None:
    for width in (1280, 1200, 800, 400):
        page.set_viewport_size({"width": width, "height": 2000})
        for button in page.locator("#node-1 button").all():
            expect(button).to_be_in_viewport(ratio=0.99)


def test_partition_input_is_validated(page: Page) -> None:
    groups = page.get_by_label("Groups")
    partition = page.get_by_role("button", name="Partition")
    groups.fill("one | two")
    partition.click()
    assert not groups.evaluate("field => field.validity.valid")
    expect(page.locator("#result")).to_be_empty()
    groups.fill("1 2 | 3")
    partition.click()
    expect(page.locator("#result")).to_have_text("partitioned: 1 2 | 3")
    expect(page.locator('.link[data-state="cut"]')).to_have_count(2)
    page.get_by_role("button", name="Heal").click()
    expect(page.locator("#verdict")).to_have_text(CHECKSUMS_EQUAL)


def test_keyboard_navigation(page: Page) -> None:
    follower = "2" if wait_for_leader(page) == "1" else "1"
    page.keyboard.press("Tab")
    assert page.evaluate("document.activeElement.textContent") == "Skip to controls"
    page.keyboard.press("Enter")
    page.keyboard.press("Tab")
    assert page.evaluate("document.activeElement.name") == "key"
    page.keyboard.press("Enter")
    expect(page.locator("#result")).to_contain_text("greeting stored")

    pause = page.get_by_role("button", name=f"Pause node {follower}")
    for _ in range(60):
        page.keyboard.press("Tab")
        if page.evaluate("document.activeElement.ariaLabel") == f"Pause node {follower}":
            break
    expect(pause).to_be_focused()
    page.keyboard.press("Space")
    expect(page.locator(f"#node-{follower}")).to_have_attribute("data-state", "paused")
    page.get_by_role("button", name=f"Resume node {follower}").press("Enter")
    expect(page.locator("#verdict")).to_have_text(CHECKSUMS_EQUAL)


def test_held_enter_key_clicks_once(page: Page) -> None:
    heal = page.get_by_role("button", name="Heal")
    heal.evaluate("button => { window.clicks = 0; button.onclick = () => ++window.clicks; }")
    heal.focus()
    for _ in range(5):
        page.keyboard.down("Enter")
    page.keyboard.up("Enter")
    assert page.evaluate("window.clicks") == 1


def test_controls_and_graphics_have_accessible_names(page: Page) -> None:
    unnamed = page.evaluate(
        """[...document.querySelectorAll("button, input, select")].filter((control) =>
            !(control.textContent.trim() || control.ariaLabel || control.labels?.length)).length"""
    )
    assert unnamed == 0
    topology = page.locator("#topology svg")
    expect(topology).to_have_attribute("aria-label", re.compile(r"node \d leader"))
    expect(page.locator("#logs .entry").first).to_have_attribute(
        "aria-label", re.compile(r"term \d+, committed")
    )


def test_charts_advance_while_idle(page: Page) -> None:
    line = page.locator("#per_second > path")
    expect(line).to_have_attribute("d", re.compile(r"(L[^L]+){5}"))


def test_color_scheme_follows_the_system(page: Page) -> None:
    backgrounds = []
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        backgrounds.append(page.evaluate("getComputedStyle(document.body).backgroundColor"))
    assert backgrounds == ["rgb(243, 244, 247)", "rgb(20, 23, 28)"]
