"""The state machine bindings: commands, expiry, transactions, digests and log entries."""

import struct

import pytest

from kvcluster import StateHash
from kvcluster.errors import CommandError, Corruption, StorageError
from kvcluster.native import digest
from kvcluster.native.raft import Bench, Configuration, Entry, EntryKind, voters
from kvcluster.native.state import (
    Genesis,
    Limits,
    StateMachine,
    encode_command,
    encode_entry,
    is_write,
)

GENESIS = Genesis(bytes(16), bytes(range(32)), voters([1, 2, 3]))
SECOND_MS = 1000


def test_write_can_be_read() -> None:
    state = StateMachine()
    assert state.apply("SET", "color", "green") == "OK"
    assert state.read("GET", "color") == b"green"
    assert (state.applied, state.key_count) == (1, 1)


def test_replies_convert_to_python_types() -> None:
    state = StateMachine()
    assert state.read("GET", "missing") is None
    assert state.apply("INCR", "counter") == 1
    assert state.apply("SET", b"\xff\x00", 7) == "OK"
    assert state.read("MGET", b"\xff\x00", "missing") == [b"7", None]
    assert state.read("KV.GET", "counter") == [b"1", 1]


def test_malformed_command_is_not_applied() -> None:
    state = StateMachine()
    with pytest.raises(CommandError, match="wrong number of arguments for 'set'") as raised:
        state.apply("SET", "only-a-key")
    assert raised.value.code == "ERR"
    assert state.applied == 0


def test_unknown_command_name_is_escaped() -> None:
    with pytest.raises(CommandError, match=r"unknown command '\\xff'"):
        StateMachine().apply(b"\xff")


def test_empty_command_is_rejected() -> None:
    with pytest.raises(CommandError):
        StateMachine().apply()


def test_failed_command_only_advances_applied_index() -> None:
    state = StateMachine()
    state.apply("SET", "text", "abc")
    with pytest.raises(CommandError, match="not an integer"):
        state.apply("INCR", "text")
    assert state.applied == 2
    assert state.read("GET", "text") == b"abc"


def test_read_rejects_write() -> None:
    with pytest.raises(ValueError, match="use apply"):
        StateMachine().read("SET", "key", "value")


def test_custom_limits_are_enforced() -> None:
    state = StateMachine(limits=Limits(max_request_bytes=3))
    with pytest.raises(CommandError, match=r"max-request-bytes \(3\)"):
        state.apply("SET", "key", "four")


def test_expiry_uses_log_time() -> None:
    state = StateMachine()
    state.apply("SET", "key", "value", "EX", 1, time_ms=5 * SECOND_MS)
    assert state.next_expiry_ms == 6 * SECOND_MS
    state.advance_time(6 * SECOND_MS)
    assert state.read("GET", "key") is None
    assert (state.key_count, state.cluster_time_ms) == (0, 6 * SECOND_MS)


def test_session_retry_returns_cached_reply() -> None:
    state = StateMachine()
    assert state.apply("KV.ONCE", "client", 1, "INCR", "counter") == 1
    assert state.apply("KV.ONCE", "client", 1, "INCR", "counter") == 1
    assert state.read("GET", "counter") == b"1"
    assert state.session_count == 1


def test_transaction_is_one_entry() -> None:
    state = StateMachine()
    assert state.apply_transaction([["SET", "a", 1], ["INCR", "a"], ["GET", "a"]]) == [
        "OK",
        2,
        b"2",
    ]
    assert state.applied == 1


def test_transaction_aborts_if_watched_key_changed() -> None:
    state = StateMachine()
    state.apply("SET", "a", 1)
    state.apply("SET", "a", 2)
    assert state.apply_transaction([["SET", "a", 3]], watched={"a": 1}) is None
    assert state.read("GET", "a") == b"2"


def test_transaction_returns_errors_as_values() -> None:
    state = StateMachine()
    replies = state.apply_transaction([["SET", "a", "text"], ["INCR", "a"]])
    assert replies is not None
    assert replies[0] == "OK"
    assert isinstance(replies[1], CommandError)


def test_digests_are_deterministic_and_order_sensitive() -> None:
    one, other, swapped = StateMachine(), StateMachine(), StateMachine()
    for state in (one, other):
        state.apply("SET", "a", 1)
        state.apply("SET", "b", 2)
    swapped.apply("SET", "b", 2)
    swapped.apply("SET", "a", 1)
    assert one.digests() == other.digests()
    assert one.digests().history != swapped.digests().history


def test_state_digests_match_recomputation() -> None:
    state = StateMachine()
    for number in range(20):
        state.apply("SET", f"key-{number % 7}", number)
        state.apply("DEL", f"key-{number % 3}")
    assert state.digests().state == state.recompute_state_digest()
    assert len(bytes.fromhex(state.full_hash().state)) == 32
    index, full, keys = state.read("KV.HASH", "FULL")
    assert (index, keys) == (40, state.key_count)
    assert state.full_hash() == StateHash(index, full.decode(), keys)


def test_history_is_digest_of_all_entries() -> None:
    state = StateMachine()
    log = b""
    for index, value in enumerate([b"1", b"22", b"x" * 300], start=1):
        payload = encode_entry(0, encode_command([b"SET", b"a", value], Limits()))
        state.apply_entry(Entry(7, index, EntryKind.COMMAND, payload))
        log += struct.pack("<QQBI", 7, index, 1, len(payload)) + payload
        assert state.digests().history == digest.blake2b_256(log)


def test_committed_entries_produce_identical_states() -> None:
    bench = Bench()
    bench.elect(1)
    for number in range(5):
        request = encode_command([b"SET", b"key-%d" % number, b"value"], Limits())
        bench.propose(1, encode_entry(number, request))
    bench.run_until_idle()
    bench.tick(1)
    bench.run_until_idle()
    states = [StateMachine() for _ in bench.cores]
    for state, entries in zip(states, bench.applied.values(), strict=True):
        for entry in entries:
            state.apply_entry(entry)
    assert {state.key_count for state in states} == {5}
    assert len({state.digests() for state in states}) == 1


def test_genesis_sets_hash_key() -> None:
    keyed, plain = StateMachine(), StateMachine()
    keyed.apply_entry(Entry(1, 1, EntryKind.GENESIS, GENESIS.encode()))
    plain.apply_entry(Entry(1, 1, EntryKind.NOOP))
    assert keyed.digests().state != plain.digests().state
    assert Genesis.decode(GENESIS.encode()) == GENESIS


def level_entry(index: int, level: int) -> Entry:
    configuration = Configuration(GENESIS.configuration.members, level)
    return Entry(1, index, EntryKind.CONFIGURATION, configuration.encode())


def test_feature_level_follows_the_log() -> None:
    state = StateMachine()
    state.apply_entry(Entry(1, 1, EntryKind.GENESIS, GENESIS.encode()))
    before = state.level
    state.apply_entry(level_entry(2, level=2))
    assert (before, state.level) == (1, 2)


def test_unsupported_feature_level_is_rejected() -> None:
    state = StateMachine()
    with pytest.raises(StorageError, match="Run a newer release"):
        state.apply_entry(level_entry(1, level=state.level + 1))
    assert state.applied == 0


@pytest.mark.parametrize("kind", [EntryKind.GENESIS, EntryKind.CONFIGURATION])
def test_malformed_membership_is_rejected(kind: EntryKind) -> None:
    with pytest.raises(Corruption):
        StateMachine().apply_entry(Entry(1, 1, kind, b"\x01"))


def test_genesis_must_be_first_entry() -> None:
    state = StateMachine()
    state.apply("SET", "a", 1)
    with pytest.raises(ValueError, match="first entry"):
        state.apply_entry(Entry(1, 2, EntryKind.GENESIS, GENESIS.encode()))


def test_entry_out_of_order_is_rejected() -> None:
    with pytest.raises(ValueError, match="does not follow"):
        StateMachine().apply_entry(Entry(1, 2))


def test_decreasing_term_is_rejected() -> None:
    state = StateMachine()
    state.apply("SET", "a", 1, term=3)
    with pytest.raises(ValueError, match="terms must not decrease"):
        state.apply("SET", "a", 2, term=2)


@pytest.mark.parametrize("payload", [bytes(8) + b"\xff\xff", bytes(8) + b"\x00"])
def test_malformed_payload_is_rejected(payload: bytes) -> None:
    state = StateMachine()
    with pytest.raises(Corruption):
        state.apply_entry(Entry(1, 1, EntryKind.COMMAND, payload))
    assert state.applied == 0


def test_payload_without_timestamp_is_rejected() -> None:
    with pytest.raises(ValueError, match="time"):
        StateMachine().apply_entry(Entry(1, 1, EntryKind.COMMAND, b"short"))


def test_is_write_classifies_encoded_commands() -> None:
    assert is_write(encode_command([b"SET", b"a", b"1"], Limits()))
    assert not is_write(encode_command([b"GET", b"a"], Limits()))
