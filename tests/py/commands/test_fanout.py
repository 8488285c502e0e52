"""Runs `python -m tests.campaigns.fanout` at a small size."""

import pytest

from tests.campaigns.fanout.__main__ import CHANGES, run


@pytest.mark.parametrize(("change", "survivors"), [("transfer", 6), ("kill", 4)])
@pytest.mark.usefixtures("data_in_memory")
def test_message_order_is_consistent_across_leader_change(change: str, survivors: int) -> None:
    result = run(CHANGES[change], messages=10_000, count=6)
    assert (result.acknowledged, result.received_all) == (10_000, survivors)
