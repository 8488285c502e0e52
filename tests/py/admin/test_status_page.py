"""The status page of a node, in headless Chromium."""

import re

import pytest
import redis
from playwright.sync_api import Browser, expect

from tests.py.support.clusters import StartCluster
from tests.py.support.health import fetch, status, url


def test_page_and_command_agree(start_cluster: StartCluster, chromium: Browser) -> None:
    cluster = start_cluster(options={"http-port": 0, "max-data-bytes": "1280KiB"})
    with chromium.new_context(viewport={"width": 360, "height": 740}) as context:
        page = context.new_page()
        page.goto(url(cluster))

        def both_show(*texts: str) -> None:
            for text in texts:
                expect(page.locator("body")).to_contain_text(text)
            output = " ".join(status(cluster).stdout.split())
            assert [text for text in texts if text not in output] == []
            assert page.evaluate("document.documentElement.scrollWidth") == 360

        with cluster.node_client(2) as client:
            with pytest.raises(redis.ResponseError, match="exceeds maximum"):
                client.setrange("key", 1 << 30, "x")
            both_show("Serving, with 1 warning", "warning: Clients of node 2", "1.3 MiB")
            client.config_resetstat()
            expect(page.locator("#bar")).to_have_class("good")
            client.config_set("last-backup-time", 4102444800)
            client.set("key", "x" * (1281 << 10))
        both_show("Critical: some requests fail", "critical: The data", "2100-01-01 00:00 UTC")
        expect(page.locator("#bar")).to_have_class("critical")
        cluster.kill(2)
        cluster.kill(3)
        both_show("Outage: ")


def test_page_follows_the_report(start_cluster: StartCluster, chromium: Browser) -> None:
    cluster = start_cluster(options={"http-port": 0, "max-data-bytes": "1GiB"})
    leader = cluster.wait_for_leader()
    follower = leader % 3 + 1
    requests: list[str] = []
    errors: list[str] = []
    with chromium.new_context() as context:
        page = context.new_page()
        page.on("request", lambda request: requests.append(request.url))
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.goto(url(cluster, leader))
        verdict = expect(page.get_by_role("status"))
        verdict.to_have_text("Healthy")
        expect(page.locator("#facts")).to_contain_text("1.0 GiB")
        expect(page.locator("#members tr")).to_have_count(3)

        cluster.kill(follower)
        expect(page.locator("#warnings")).to_contain_text(f"Node {follower} is down")
        expect(page.locator("#members tr").nth(follower - 1)).to_contain_text("unreachable")
        cluster.restart(follower)
        verdict.to_have_text("Healthy")

        cluster.kill(leader)
        verdict.to_contain_text("does not respond")
    assert set(requests) == {url(cluster, leader), url(cluster, leader) + "status"}
    assert errors == []


def test_page_follows_an_outage_and_keeps_the_selection(
    start_cluster: StartCluster, chromium: Browser
) -> None:
    cluster = start_cluster(nodes=5, options={"http-port": 0})
    node, survivor = cluster.followers()[:2]
    others = set(cluster.ids) - {node, survivor}
    with chromium.new_context() as context:
        page = context.new_page()
        page.goto(url(cluster, node))
        verdict = expect(page.get_by_role("status"))
        verdict.to_have_text("Healthy")
        page.locator("#members .address").nth(node - 1).select_text()

        cluster.isolate(node)
        verdict.to_contain_text("Outage: ")
        expect(page.locator("#members")).to_contain_text(re.compile("unreachable.*unreachable"))
        advice = page.locator("#warnings").inner_text()
        assert advice.index("check the other nodes first") < advice.index("lost-quorum.md")
        cluster.heal()
        verdict.to_have_text("Healthy")

        for other in others:
            cluster.kill(other)
        verdict.to_contain_text("Outage: ")
        for other in others:
            row = page.locator("#members tr").nth(other - 1)
            expect(row).to_contain_text("voterunreachable")
        cluster.wait_for(
            lambda: f"Node {survivor} does not serve" in fetch(cluster, "status", node),
            what="the other survivor's warning",
        )
        for _ in range(2):  # The page has drawn a report once it asks for the next one.
            page.wait_for_event("request")
        expect(page.locator("#warnings p")).to_have_count(1)
        text = page.locator("body").inner_text()
        assert (text.count("does not serve clients"), text.count("no leader")) == (1, 1)
        assert page.evaluate("String(getSelection())") == cluster.address(node)
