// Tests for the history, state and canonical digests and for checkpoint metadata. The encodings are
// spelled out by hand because an independent implementation must be able to reproduce them.
#include "base/codec.hpp"
#include "base/xxh3.hpp"
#include "kv/machine_fixture.hpp"
#include "kv/state/state_checksum.hpp"

namespace kvcluster::kv {
namespace {

void append_log_entry(Bytes& log, std::uint64_t term, std::uint64_t index, std::uint8_t kind,
                      BytesView payload) {
  Encoder encoder(log);
  encoder.u64(term);
  encoder.u64(index);
  encoder.u8(kind);
  encoder.u32(static_cast<std::uint32_t>(payload.size()));
  encoder.raw(payload);
}

TEST(Digests, HistoryDigestFormat) {
  MapTable table;
  StateMachine state(table);
  const auto history = [&state] { return state.digests().history; };
  Bytes log;
  EXPECT_EQ(history(), blake2b_256(log));
  state.apply_genesis({.index = Index(1), .term = Term(1)}, test_key(), "genesis", kFirstLevel);
  append_log_entry(log, 1, 1, 3, "genesis");
  EXPECT_EQ(history(), blake2b_256(log));
  state.apply_empty({.index = Index(2), .term = Term(2)}, "", false);
  append_log_entry(log, 2, 2, 0, "");
  EXPECT_EQ(history(), blake2b_256(log));
  state.apply_empty({.index = Index(3), .term = Term(2)}, "members", true);
  append_log_entry(log, 2, 3, 2, "members");
  EXPECT_EQ(history(), blake2b_256(log));
  Bytes payload;
  StateMachine::encode_purge_entry(5, payload);
  state.apply({.index = Index(4), .term = Term(2)}, payload);
  append_log_entry(log, 2, 4, 1, payload);
  EXPECT_EQ(history(), blake2b_256(log));

  state.set_level(kSecondLevel);
  state.apply({.index = Index(5), .term = Term(2)}, payload);
  Bytes chain;
  Encoder(chain).u64(xxh3_of_words({xxh3(blake2b_256(log).view()), 2, 5, 1, xxh3(payload)}));
  EXPECT_EQ(history(), blake2b_256(chain));
}

// The expected values are from xxHash's shared library.
TEST(Digests, Xxh3MatchesReference) {
  EXPECT_EQ(xxh3(""), 0x2D06800538D394C2U);
  EXPECT_EQ(xxh3(Bytes(2000, 'x')), 0xB500AD12968C7634U);
  EXPECT_EQ(xxh3_of_words({0x6867666564636261}), xxh3("abcdefgh"));
}

TEST(Digests, StateDigestFormat) {
  MapTable table;
  StateMachine state(table);
  state.apply_genesis({.index = Index(1), .term = Term(1)}, test_key(), "genesis", kFirstLevel);
  state.apply_empty({.index = Index(2), .term = Term(1)}, "old members", true);
  state.apply_empty({.index = Index(3), .term = Term(1)}, "members", true);
  Bytes encoded;
  Bytes payload;
  ASSERT_TRUE(encode_words({"SET", "key", "value"}, encoded));
  StateMachine::encode_entry(kStartMs, encoded, payload);
  state.apply({.index = Index(4), .term = Term(1)}, payload);

  MultisetHash expected(test_key());
  expected.add("\xF0genesis");
  expected.add("\xF1members");
  // space, key length, partition, key, type, revision 4, no expiry, value
  expected.add(std::string("\x00\x04\x00key\x00\x04\x00value", 14));
  EXPECT_EQ(state.digests().state, expected.digest(4));
  EXPECT_EQ(state.digests().keys, 1U);

  state.set_level(kSecondLevel);
  MultisetHash checksum(test_key());
  const auto add = [&checksum](std::uint64_t tag, BytesView key, BytesView value) {
    checksum.add(MultisetHash::ElementHash{xxh3_of_words({tag, xxh3(key), xxh3(value)})});
  };
  add(0xF0, "", "genesis");
  add(0xF1, "", "members");
  add(0, {"\x00key", 4}, {"\x00\x04\x00value", 8});
  EXPECT_EQ(state.digests().state, checksum.digest(4));
}

TEST(Digests, CanonicalDigestFormat) {
  Machine machine;
  machine.run({"SET", "b", "2"});
  machine.run({"SET", "a", "1"});
  machine.state.apply_empty({.index = Index(4), .term = Term(1)}, "members", true);
  const std::string dump = std::string(
                               "\x00\x02\x00"
                               "a\x04\x00\x03\x00"
                               "1",
                               9) +
                           std::string(
                               "\x00\x02\x00"
                               "b\x04\x00\x02\x00"
                               "2",
                               9) +
                           "\xF0\x07genesis\xF1\x07members";
  EXPECT_EQ(machine.state.full_digest(), blake2b_256(dump));
}

TEST(Digests, IndependentOfWriteOrder) {
  StateChecksum first(test_key(), kSecondLevel);
  StateChecksum second(test_key(), kSecondLevel);
  first.add(Space::kData, "a", "1");
  first.add(Space::kData, "b", "2");
  second.add(Space::kData, "b", "2");
  second.add(Space::kData, "c", "3");
  second.add(Space::kData, "a", "1");
  second.remove(Space::kData, "c", "3");
  EXPECT_EQ(first.digest(9), second.digest(9));
}

TEST(Digests, KeyBoundaryAffectsHash) {
  StateChecksum first(test_key(), kSecondLevel);
  StateChecksum second(test_key(), kSecondLevel);
  first.add(Space::kData, "ab", "c");
  second.add(Space::kData, "a", "bc");
  EXPECT_NE(first.digest(1), second.digest(1));
}

TEST(Digests, DuplicateRequestChangesOnlyHistory) {
  Machine machine;
  machine.run({"KV.ONCE", "c", "1", "SET", "a", "1"});
  const Digest full = machine.state.full_digest();
  const Digest history = machine.state.digests().history;
  machine.run({"KV.ONCE", "c", "1", "SET", "a", "1"});
  EXPECT_EQ(machine.state.full_digest(), full);
  EXPECT_NE(machine.state.digests().history, history);
}

TEST(Digests, DetectsBitFlip) {
  Machine machine;
  machine.run({"SET", "a", "1"});
  EXPECT_TRUE(machine.hash_is_consistent());
  Bytes corrupted(*machine.table.get(Space::kData, TableKey({}, "a").view()));
  corrupted.back() ^= 1;
  machine.table.put(Space::kData, TableKey({}, "a").view(), corrupted);
  EXPECT_FALSE(machine.hash_is_consistent());
}

// A cluster restored from a backup applies a second genesis entry.
TEST(Digests, NewGenesisPreservesRecords) {
  Machine machine;
  machine.run({"SET", "k", "v"});
  machine.state.apply_empty({Index(machine.index() + 1), Term(1)}, "members", true);
  const Digest before = machine.state.digests().history;
  machine.state.apply_genesis({Index(machine.index() + 1), Term(2)}, test_key(), "another");
  EXPECT_EQ(machine.state.genesis_payload(), "another");
  EXPECT_EQ(machine.state.configuration_payload(), "");
  EXPECT_EQ(machine.state.recompute_state_digest(), machine.state.digests().state);
  EXPECT_NE(machine.state.digests().history, before);
  EXPECT_EQ(machine.run({"GET", "k"}), "\"v\"");
}

TEST(Meta, RestoredMachineMatchesOriginal) {
  Machine machine;
  machine.run({"SET", "a", "1", "PX", "100"});
  machine.run({"KV.ONCE", "c", "1", "INCR", "b"});
  Bytes meta;
  machine.state.encode_meta(meta);
  MapTable table = machine.table;
  StateMachine restored(table);
  ASSERT_TRUE(restored.restore(meta));
  EXPECT_EQ(restored.digests(), machine.state.digests());
  EXPECT_EQ(restored.genesis_payload(), "genesis");
  EXPECT_EQ(restored.session_count(), 1U);
  Bytes payload;
  StateMachine::encode_purge_entry(kStartMs + 100, payload);
  restored.apply({.index = Index(4), .term = Term(1)}, payload);
  machine.advance_time(100);
  EXPECT_EQ(restored.digests(), machine.state.digests());
  EXPECT_EQ(table, machine.table);
}

TEST(Meta, RejectsTruncatedInput) {
  Machine machine;
  machine.run({"SET", "a", "1"});
  const Digests before = machine.state.digests();
  Bytes meta;
  machine.state.encode_meta(meta);
  for (std::size_t size = 0; size < meta.size(); ++size) {
    const Status status = machine.state.restore(BytesView(meta).substr(0, size));
    ASSERT_FALSE(status) << size;
    EXPECT_EQ(status.error().code, ErrorCode::kCorruption);
  }
  EXPECT_EQ(machine.state.digests(), before);
}

TEST(Meta, RestoresOnlySupportedFeatureLevels) {
  for (FeatureLevel level = kFirstLevel; level <= kSupportedLevels.newest + 1; ++level) {
    Machine machine(level);
    Bytes meta;
    machine.state.encode_meta(meta);
    StateMachine restored(machine.table);
    const Status status = restored.restore(meta);
    ASSERT_EQ(status.has_value(), kSupportedLevels.contains(level));
    if (status) {
      EXPECT_EQ(restored.level(), level);
    } else {
      EXPECT_EQ(status.error().code, ErrorCode::kVersionMismatch);
    }
  }
}

TEST(Meta, VersionMismatch) {
  Machine machine;
  Bytes meta;
  machine.state.encode_meta(meta);
  ++meta[0];
  const Status status = machine.state.restore(meta);
  ASSERT_FALSE(status);
  EXPECT_EQ(status.error().code, ErrorCode::kVersionMismatch);
}

TEST(StateMachineDeathTest, OutOfOrderEntry) {
  Machine machine;
  EXPECT_DEATH(machine.state.apply_empty({.index = Index(3), .term = Term(1)}, "", false),
               "in order");
}

TEST(StateMachineDeathTest, MalformedEntry) {
  Machine machine;
  Bytes payload;
  StateMachine::encode_entry(kStartMs, "\x7f", payload);
  EXPECT_DEATH(machine.apply(payload), "validated before it runs");
}

}  // namespace
}  // namespace kvcluster::kv
