"""The hash bindings. BLAKE2b is checked against hashlib."""

import hashlib

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from kvcluster.native import digest

KEY = bytes(range(32))

untimed = settings(deadline=None, suppress_health_check=[HealthCheck.too_slow])


@untimed
@given(st.binary(max_size=600))
def test_blake2b_256_matches_hashlib(data: bytes) -> None:
    assert digest.blake2b_256(data) == hashlib.blake2b(data, digest_size=32).digest()


@untimed
@given(st.binary(max_size=600), st.binary(min_size=32, max_size=32))
def test_keyed_blake2b_256_matches_hashlib(data: bytes, key: bytes) -> None:
    expected = hashlib.blake2b(data, digest_size=32, key=key).digest()
    assert digest.blake2b_256_keyed(key, data) == expected


@untimed
@given(st.lists(st.binary(max_size=40), max_size=12), st.randoms())
def test_multiset_hash_does_not_depend_on_order(elements: list[bytes], random) -> None:  # type: ignore[no-untyped-def]
    shuffled = elements.copy()
    random.shuffle(shuffled)
    one, other = digest.MultisetHash(KEY), digest.MultisetHash(KEY)
    for element in elements:
        one.add(element)
    for element in shuffled:
        other.add(element)
    assert one == other
    assert one.digest(7) == other.digest(7)
    assert len(one) == len(elements)


def test_remove_undoes_add() -> None:
    hash_ = digest.MultisetHash(KEY)
    hash_.add(b"stays")
    before = hash_.digest(1)
    hash_.add(b"goes")
    assert hash_.digest(1) != before
    hash_.remove(b"goes")
    assert hash_.digest(1) == before


def test_hash_depends_on_multiplicity() -> None:
    once, twice = digest.MultisetHash(KEY), digest.MultisetHash(KEY)
    once.add(b"x")
    twice.add(b"x")
    twice.add(b"x")
    assert once != twice


def test_root_depends_on_index() -> None:
    hash_ = digest.MultisetHash(KEY)
    assert hash_.digest(1) != hash_.digest(2)


def test_root_depends_on_key() -> None:
    assert digest.MultisetHash(KEY).digest(1) != digest.MultisetHash(bytes(32)).digest(1)


def test_remove_from_empty_multiset_fails() -> None:
    with pytest.raises(ValueError, match="empty"):
        digest.MultisetHash(KEY).remove(b"x")


def test_key_of_wrong_size_is_rejected() -> None:
    with pytest.raises(ValueError, match="expected 32 bytes, got 3"):
        digest.MultisetHash(b"abc")


def test_str_input_is_rejected() -> None:
    with pytest.raises(TypeError):
        digest.blake2b_256("text")  # type: ignore[arg-type]
