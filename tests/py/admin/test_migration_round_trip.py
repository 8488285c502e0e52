"""A small run of `./dev compat --only migration`, against the system's Redis."""

import pytest

from tests.campaigns.compatibility.migration import run_migration


@pytest.mark.full
def test_data_survives_an_import_with_crashes_and_an_export() -> None:
    assert run_migration("redis-7", None, scale=0.005, log=print).failures == ()
