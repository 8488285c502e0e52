"""The hashes that both kinds of cluster offer."""

from kvcluster.testing.key_contents import ContentHash


def hash_after(cluster, *commands: str) -> ContentHash:
    """Returns the content hash of the data that these commands write to an empty cluster."""
    with cluster.node_client(cluster.wait_for_leader()) as client:
        for command in ("FLUSHALL", *commands):
            client.execute_command(*command.split())
    return cluster.content_hash()


def test_common_hash_equals_the_hash_of_a_node(any_cluster) -> None:
    hash_after(any_cluster, "SET k v")
    common, own = any_cluster.assert_hashes_equal(), any_cluster.full_hash(1)
    assert common == own
    assert own == common
    assert len({common, own}) == 1
    hash_after(any_cluster, "SET k w")
    assert any_cluster.assert_hashes_equal() != own


def test_content_hash_is_the_same_on_every_cluster(any_cluster) -> None:
    content = hash_after(any_cluster, "SET k v", "SADD s a b c", "HSET h a 1 b 2", "MOVE h 3")
    assert content.keys == 3
    assert content.digest == "09745aca3576ad6f04d3d1ae0b2af4760845c6f9052a2991965f16adbf29273f"


def test_content_hash_ignores_how_the_data_was_written(any_cluster) -> None:
    members = [f"m{number}" for number in range(300)]
    first = hash_after(
        any_cluster,
        *("SET n 2 EX 1000", f"SADD s {' '.join(members)}", "HSET h a 1 b 2", "RPUSH l a b"),
        *("ZADD z 1 a 2 b", "XADD x 1-1 f v"),
    )
    second = hash_after(
        any_cluster,
        *("INCR n", "INCR n", f"SADD s {' '.join(members[::-1])}", "HSET h b 2 a 1"),
        *("LPUSH l b a", "ZADD z 2.0 b 1 a", "XADD x * f v"),
    )
    assert first.differences(second) == []
    assert len({first, second}) == 1


def test_content_hash_depends_on_names_types_and_values(any_cluster) -> None:
    scripts = [
        *("PING", "SET k a", "SET l a", "SET k b", "SET k a; MOVE k 1", "SADD k a", "RPUSH k a"),
        *("RPUSH k a b", "RPUSH k b a", "RPUSH k ab", "HSET k a b", "HSET k b a", "ZADD k 1 a"),
        *("ZADD k 2 a", "XADD k * a b", "XADD k * a b; XADD k * a b"),
        *(f"SET k {'a' * 100}b", f"SET k {'a' * 100}c"),
    ]
    hashes = {hash_after(any_cluster, *script.split(";")) for script in scripts}
    assert len(hashes) == len(scripts)


def test_content_hash_survives_the_loss_of_the_leader(any_cluster) -> None:
    before = hash_after(any_cluster, "SET k v")
    any_cluster.kill(any_cluster.wait_for_leader())
    assert any_cluster.content_hash() == before


def test_differences_name_the_keys(any_cluster) -> None:
    first = hash_after(any_cluster, "SET same 1", "SET n 1", "SADD s a", "MOVE s 2")
    assert first.differences(hash_after(any_cluster, "SET same 1", "SET n 2")) == [
        "key b'n': string b'1' != string b'2'",
        "key b's' in database 2: set [b'a'] != missing",
    ]


def test_differences_are_bounded(any_cluster) -> None:
    pairs = " ".join(f"k{number} {'v' * 1000}" for number in range(1000))
    *lines, rest = hash_after(any_cluster, f"MSET {pairs}").differences(hash_after(any_cluster))
    assert rest == "and 990 more keys"
    assert max(map(len, lines)) < 200
