"""Keys and fields that expire together are freed quickly, regardless of commit latency."""

import pytest

from kvcluster import Client, LocalCluster

KEYS = 20_000

# Time does not advance inside a script, so all keys get the same expiry.
FILL = "for i = 1, tonumber(ARGV[1]) do redis.call('SET', 'k' .. i, 'v', 'PX', 1) end"
FILL_HASH = "for i = 1, ARGV[1] do redis.call('HSETEX', KEYS[1], 'PX', 1, 'FIELDS', 1, i, 'v') end"


@pytest.mark.parametrize("loaded", [False, True], ids=["idle", "loaded"])
def test_expired_keys_are_freed_on_slow_network(
    cluster: LocalCluster, client: Client, loaded: bool
) -> None:
    leader = cluster.wait_for_leader()
    cluster.delay(25)
    with cluster.client() as filler:
        filler.eval(FILL, 0, KEYS)

    filled = cluster.status(leader).last_index

    def all_expired() -> bool:
        if loaded:  # A script acts as a barrier, so purges must wait for it.
            client.eval("return redis.call('INCR', 'n')", 0)
        return int(cluster.info(leader)["expired_keys"]) == KEYS

    cluster.wait_for(all_expired, what="the purge of all expired keys", timeout=10)
    # A commit takes at least one entry, and 200 commits take 10 s on this network.
    assert cluster.status(leader).last_index - filled < 200
    cluster.heal()
    assert cluster.assert_hashes_equal().keys == int(loaded)


def test_expired_fields_are_freed_without_access(cluster: LocalCluster, client: Client) -> None:
    leader = cluster.wait_for_leader()
    client.hset("h", "stays", 1)
    with cluster.client() as filler:
        filler.eval(FILL_HASH, 1, "h", KEYS)
    cluster.wait_for(
        lambda: int(cluster.info(leader)["expired_subkeys"]) == KEYS,
        what="the purge of all expired fields",
    )
    assert client.hlen("h") == 1
    cluster.assert_hashes_equal()
