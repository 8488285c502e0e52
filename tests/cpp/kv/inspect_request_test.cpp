// Tests for the validation of encoded requests received from peers.
#include "base/random.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/generic/expiry_options.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

std::vector<Bytes> encoded_samples() {
  const std::vector<Words> commands = {
      {"GET", "a"},
      {"SET", "a", "value", "PX", "100", "NX", "GET"},
      {"SET", "a", "value", "KEEPTTL"},
      {"SETNX", "a", "value"},
      {"SETEX", "a", "10", "value"},
      {"DEL", "a", "b", "c"},
      {"MSET", "a", "1", "b", "2"},
      {"INCRBY", "a", "-300"},
      {"GETEX", "a", "PERSIST"},
      {"GETRANGE", "a", "-5", "100"},
      {"SETRANGE", "a", "5", "x"},
      {"APPEND", "a", "x"},
      {"EXPIREAT", "a", "-5", "XX", "GT"},
      {"TTL", "a"},
      {"PEXPIRETIME", "a"},
      {"KEYS", "a*"},
      {"SCAN", "300", "MATCH", "p*", "TYPE", "string"},
      {"RENAMENX", "a", "b"},
      {"COPY", "a", "b"},
      {"OBJECT", "ENCODING", "a"},
      {"MEMORY", "USAGE", "a"},
      {"RANDOMKEY"},
      {"SETBIT", "a", "9", "1"},
      {"BITCOUNT", "a", "1", "9", "BIT"},
      split_command("BITFIELD k SET u8 0 1"),
      split_command("BITOP XOR d k l"),
      split_command("BITPOS k 1 2 9 BIT"),
      split_command("GEOADD g NX 1 2 m"),
      split_command("GEODIST g m n km"),
      split_command("GEORADIUS g 1 2 3 km STOREDIST d"),
      split_command("GEOSEARCH g FROMLONLAT 1 2 BYBOX 4 6 m COUNT 2"),
      split_command("GEOSEARCHSTORE d g FROMMEMBER m BYRADIUS 3 m COUNT 2 ANY"),
      split_command("LCS k l IDX MINMATCHLEN 2"),
      split_command("PFADD h a"),
      split_command("PFMERGE h i"),
      split_command("SORT g BY w* STORE d"),
      split_command("SORT_RO g ALPHA GET #"),
      {"KV.RANGE", "a", "z", "LIMIT", "5"},
      {"KV.CAS", "a", "5", "x"},
      {"KV.CAD", "a", "5"},
      {"KV.HASH"},
      {"KV.HASH", "FULL"},
      {"FLUSHALL"},
      {"DBSIZE"},
      {"KV.ONCE", "client", "300", "SET", "a", "b"},
  };
  std::vector<Bytes> encoded(commands.size());
  for (std::size_t i = 0; i < commands.size(); ++i) {
    EXPECT_TRUE(encode_words(commands[i], encoded[i])) << commands[i][0];
  }
  Bytes transaction;
  const std::vector<Watched> watched = {{"w", 5}, {"x", 0}};
  EXPECT_TRUE(encode_transaction(watched, encoded, {}, transaction));
  Bytes in_session;
  const std::vector<Bytes> plain(encoded.begin(), encoded.begin() + 3);
  EXPECT_TRUE(encode_transaction_once("client", "7", watched, plain, {}, in_session));
  Bytes revisions;
  const std::vector<BytesView> keys = {"a", "b"};
  encode_revisions(keys, revisions);
  for (Bytes& extra : std::vector<Bytes>{transaction, in_session, revisions})
    encoded.push_back(extra);
  return encoded;
}

TEST(InspectRequest, AcceptsValidRequests) {
  for (const Bytes& encoded : encoded_samples()) EXPECT_TRUE(inspect_request(encoded));
}

TEST(InspectRequest, MatchesEncodeRequest) {
  Bytes encoded;
  const auto info = encode_words({"SET", "a", "1"}, encoded);
  const auto inspected = inspect_request(encoded);
  ASSERT_TRUE(info && inspected);
  EXPECT_TRUE(inspected->is_write);
  EXPECT_EQ(inspected->key, "a");
}

TEST(InspectRequest, RejectsTruncatedInput) {
  for (const Bytes& encoded : encoded_samples()) {
    for (std::size_t size = 0; size < encoded.size(); ++size) {
      const auto info = inspect_request(BytesView(encoded).substr(0, size));
      ASSERT_FALSE(info) << size << " of " << encoded.size();
      EXPECT_EQ(info.error().code, ErrorCode::kCorruption);
    }
  }
}

TEST(InspectRequest, RejectsTrailingBytes) {
  for (const Bytes& encoded : encoded_samples()) EXPECT_FALSE(inspect_request(encoded + '\0'));
}

TEST(InspectRequest, RejectsNonCanonicalVarint) {
  // GET, no flags, argument count, key. The second request encodes the count in two bytes.
  EXPECT_TRUE(
      inspect_request(std::string("\x01\x00\x01\x01"
                                  "a",
                                  5)));
  EXPECT_FALSE(
      inspect_request(std::string("\x01\x00\x81\x00\x01"
                                  "a",
                                  6)));
}

TEST(InspectRequest, RejectsUnterminatedVarint) {
  // INCRBY, no flags, then an increment with the continuation bit set in every byte.
  EXPECT_FALSE(inspect_request("\x26" + Bytes(1, '\0') + Bytes(100, '\x8a')));
}

TEST(InspectRequest, RejectsOversizedCount) {
  EXPECT_FALSE(inspect_request(std::string("\x02\x00\xff\xff\xff\xff\x0f", 7)));
}

TEST(InspectRequest, RejectsNestedTransaction) {
  Bytes inner;
  ASSERT_TRUE(encode_transaction({}, {}, {}, inner));
  const std::string outer =
      std::string("\x41\x00\x01", 3) + static_cast<char>(inner.size()) + inner;
  EXPECT_FALSE(inspect_request(outer));
}

TEST(InspectRequest, RejectsNestedOnce) {
  Bytes inner;
  ASSERT_TRUE(encode_words({"KV.ONCE", "c", "1", "GET", "a"}, inner));
  Bytes outer;
  encode_once_header("d", 1, outer);
  EXPECT_FALSE(inspect_request(outer + inner));
}

TEST(InspectRequest, RejectsOnceNestedViaTransaction) {
  std::vector<Bytes> commands(1);
  ASSERT_TRUE(encode_words({"KV.ONCE", "c", "1", "GET", "a"}, commands[0]));
  Bytes outer;
  encode_once_header("d", 1, outer);
  ASSERT_TRUE(encode_transaction({}, commands, {}, outer));
  EXPECT_FALSE(inspect_request(outer));
}

TEST(InspectRequest, RejectsNegativeOffset) {
  Request request{.operation = find_data_command("setrange")->operation};
  request.numbers = {-1};
  request.args = {"a", "x"};
  Bytes encoded;
  encode(request, encoded);
  EXPECT_FALSE(inspect_request(encoded));
}

TEST(InspectRequest, RejectsConflictingFlags) {
  Request request{.operation = find_data_command("set")->operation};
  request.args = {"a", "x"};
  constexpr std::uint8_t kSetnxReply = 0x80;
  const std::uint8_t invalid_flags[] = {flag::kIfMissing | flag::kIfPresent,
                                        flag::kRelative | flag::kAbsolute, flag::kPersist,
                                        kSetnxReply, flag::kRelative};
  for (const std::uint8_t flags : invalid_flags) {
    request.flags = flags;
    Bytes encoded;
    encode(request, encoded);
    EXPECT_FALSE(inspect_request(encoded)) << static_cast<int>(flags);
  }
}

// An accepted request must be canonically encoded and safe to apply.
TEST(InspectRequest, RandomMutations) {
  const std::uint64_t seed = 20'240'501;
  Random random(seed);
  Machine machine;
  const std::vector<Bytes> corpus = encoded_samples();
  for (int trial = 0; trial < 20'000; ++trial) {
    Bytes encoded = corpus[random.below(corpus.size())];
    for (std::uint64_t changes = random.between(1, 3); changes > 0; --changes) {
      encoded[random.below(encoded.size())] = static_cast<char>(random.below(256));
    }
    const auto info = inspect_request(encoded);
    if (!info) continue;
    // SETRANGE with a large offset is valid, but too slow for this loop.
    const auto plain = decode_request(encoded);
    if (plain && plain->operation == find_data_command("setrange")->operation) continue;
    if (plain) {
      Bytes reencoded;
      encode(*plain, reencoded);
      ASSERT_EQ(reencoded, encoded) << "seed " << seed << " trial " << trial;
    }
    machine.run_encoded(encoded, info->is_write);
  }
  EXPECT_TRUE(machine.hash_is_consistent()) << "seed " << seed;
}

}  // namespace
}  // namespace kvcluster::kv
