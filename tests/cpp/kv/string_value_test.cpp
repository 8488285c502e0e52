#include "kv/collection/string_value.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "base/random.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

class ChunkedStrings : public testing::Test {
 protected:
  static constexpr std::size_t kCounterBytes = 10;  // the page counter is never deleted

  [[nodiscard]] std::size_t page_bytes() const {
    std::size_t bytes = 0;
    machine.table.scan(Space::kPage, {}, [&](BytesView, BytesView value) {
      bytes += value.size();
      return true;
    });
    return bytes;
  }
  void expect_all_freed() {
    for (int i = 0; i < 1000 && machine.state.next_expiry(); ++i) machine.advance_time(10);
    EXPECT_LT(page_bytes(), kCounterBytes);
    EXPECT_TRUE(machine.hash_is_consistent());
  }
  static std::string as_bulk(const Bytes& bytes) { return '"' + bytes + '"'; }

  Machine machine;
};

// Runs random commands on the state machine and on plain strings.
class StringModel : public ChunkedStrings, public testing::WithParamInterface<std::uint64_t> {
 protected:
  Bytes pick_key() { return fmt::format("key{}", random.below(3)); }

  // Favors offsets close to a chunk boundary or the inline limit.
  std::size_t pick_offset() {
    if (random.chance(1, 3)) return random.below(2 * kMaxInlineStringBytes);
    const std::size_t boundary =
        random.chance(1, 4) ? kMaxInlineStringBytes : (1 + random.below(16)) * kStringChunkBytes;
    return boundary - 2 + random.below(4);
  }

  // Generates runs of equal bytes, so that some chunks are all zeros.
  Bytes pick_bytes() {
    const std::size_t size = random.chance(1, 2) ? 1 + random.below(8) : 1 + pick_offset();
    Bytes bytes;
    while (bytes.size() < size) {
      bytes.append(1 + random.below(size), "\0\0\xFF\x10z"[random.below(5)]);
    }
    return bytes.substr(0, size);
  }

  Bytes& padded(const Bytes& key, std::size_t size) {
    Bytes& value = model[key];
    value.resize(std::max(value.size(), size));
    return value;
  }

  static unsigned get_bit(const Bytes& value, std::size_t pos) {
    return (static_cast<unsigned char>(value[pos / 8]) >> (7 - pos % 8)) & 1U;
  }

  // Returns the previous bits.
  std::string set_bits(const Bytes& key, std::size_t first, std::size_t width, std::uint64_t bits) {
    Bytes& value = padded(key, (first + width + 7) / 8);
    std::uint64_t old = 0;
    for (std::size_t pos = first; pos < first + width; ++pos) {
      old = 2 * old + get_bit(value, pos);
      if (get_bit(value, pos) == ((bits >> (first + width - 1 - pos)) & 1U)) continue;
      value[pos / 8] = static_cast<char>(value[pos / 8] ^ (0x80 >> (pos % 8)));
    }
    return std::to_string(old);
  }

  void edit(const Bytes& key) {
    const Bytes bytes = pick_bytes();
    const std::size_t offset = pick_offset();
    const std::size_t bit = 8 * offset + random.below(8);
    const std::uint64_t bits = random.below(1U << 20U);
    switch (random.below(4)) {
      case 0:
        return expect({"APPEND", key, bytes}, model[key].append(bytes).size());
      case 1:
        padded(key, offset + bytes.size()).replace(offset, bytes.size(), bytes);
        return expect({"SETRANGE", key, std::to_string(offset), bytes}, model[key].size());
      case 2:
        return expect(make_command("SETBIT", key, bit, bits % 2), set_bits(key, bit, 1, bits % 2));
      default:
        return expect(make_command("BITFIELD", key, "SET", "u20", bit, bits, "GET", "u20", bit),
                      fmt::format("[{} {}]", set_bits(key, bit, 20, bits), bits));
    }
  }

  void combine(const Bytes& key, const Bytes& other) {
    Bytes operand = model[other];
    Bytes& result = padded(key, operand.size());
    operand.resize(result.size());
    const bool is_and = random.chance(1, 2);
    for (std::size_t i = 0; i < result.size(); ++i) {
      result[i] = static_cast<char>(is_and ? result[i] & operand[i] : result[i] ^ operand[i]);
    }
    expect({"BITOP", is_and ? "AND" : "XOR", key, key, other}, result.size());
  }

  void replace(const Bytes& key) {
    const Bytes other = pick_key();
    if (other == key || !model.contains(other)) {
      return expect({"SET", key, model[key] = pick_bytes()}, "+OK");
    }
    switch (random.below(5)) {
      case 0:
        model[key] = model[other];
        return expect({"COPY", other, key, "REPLACE"}, 1);
      case 1:
        model[key] = model.extract(other).mapped();
        return expect({"RENAME", other, key}, "+OK");
      case 2: {
        const Bytes dump = machine.run({"DUMP", other});
        model[key] = model[other];
        return expect({"RESTORE", key, "0", dump.substr(1, dump.size() - 2), "REPLACE"}, "+OK");
      }
      case 3:
        return combine(key, other);
      default:
        expect(make_command("PEXPIRE", key, 1), model.erase(key));
        machine.advance_time(1);
    }
  }

  void check(const Bytes& key) {
    if (!model.contains(key)) return expect({"GET", key}, "nil");
    const Bytes& value = model[key];
    expect({"GET", key}, as_bulk(value));
    expect({"STRLEN", key}, value.size());
    const std::size_t first = pick_offset() % value.size();
    const std::size_t count = 1 + random.below(2 * kStringChunkBytes);
    expect(make_command("GETRANGE", key, first, first + count - 1),
           as_bulk(value.substr(first, count)));
    const std::size_t first_bit = 8 * first + random.below(8);
    const std::size_t last_bit = first_bit + 5 * count;
    std::size_t ones = 0;
    std::int64_t positions[] = {-1, -1};
    for (std::size_t pos = std::min(last_bit + 1, 8 * value.size()); pos-- > first_bit;) {
      ones += get_bit(value, pos);
      positions[get_bit(value, pos)] = static_cast<std::int64_t>(pos);
    }
    expect(make_command("GETBIT", key, first_bit), get_bit(value, first_bit));
    expect(make_command("BITCOUNT", key, first_bit, last_bit, "BIT"), ones);
    expect(make_command("BITPOS", key, 0, first_bit, last_bit, "BIT"), positions[0]);
    expect(make_command("BITPOS", key, 1, first_bit, last_bit, "BIT"), positions[1]);
  }

  template <typename... Word>
  static Words make_command(const Word&... words) {
    return {fmt::format("{}", words)...};
  }
  template <typename Expected>
  void expect(const Words& command, const Expected& reply) {
    EXPECT_TRUE(machine.run(command) == fmt::format("{}", reply)) << command.front();
  }

  Random random{GetParam()};
  std::map<Bytes, Bytes> model;
};

TEST_P(StringModel, MatchesModelWithoutLeaks) {
  for (int step = 0; step < 400; ++step) {
    const Bytes key = pick_key();
    random.chance(2, 3) ? edit(key) : replace(key);
    check(key);
    check(pick_key());
    ASSERT_FALSE(HasFailure()) << "seed " << GetParam() << ", step " << step;
  }
  EXPECT_TRUE(machine.hash_is_consistent());
  machine.run_line("DEL key0 key1 key2");
  expect_all_freed();
}
INSTANTIATE_TEST_SUITE_P(Seeds, StringModel, testing::Range<std::uint64_t>(1, 6));

TEST_F(ChunkedStrings, CommandsAccessOnlyAffectedChunks) {
  machine.run({"SET", "a", Bytes(8'000'000, 'v')});
  const Meter& meter = machine.state.keyspace().meter();
  for (const char* command :
       {"APPEND a x", "SETBIT a 4000000 1", "SETBIT a 4294967295 1", "SETRANGE a 3999 xy",
        "GETRANGE a 70000 70100", "BITFIELD a INCRBY u8 900000 1", "STRLEN a", "EXPIRE a 100",
        "PERSIST a", "OBJECT ENCODING a", "MEMORY USAGE a", "RENAME a b", "MOVE b 1"}) {
    const std::uint64_t before = meter.work();
    EXPECT_FALSE(machine.run_line(command).starts_with('-')) << command;
    EXPECT_LT(meter.work() - before, 100'000U) << command;
  }
}

TEST_F(ChunkedStrings, RewrittenChunkIsChargedOnce) {
  machine.limits.max_memory_bytes = 1'000'000;
  machine.run({"SET", "a", Bytes(100'000, 'v')});
  const std::vector commands(2000, split_command("BITFIELD a INCRBY u8 0 1"));
  EXPECT_TRUE(machine.run_transaction(commands).starts_with("[[119] [120]"));
}

TEST_F(ChunkedStrings, ZerosTakeNoSpace) {
  machine.run({"SET", "a", Bytes(1'000'000, '\0')});
  machine.run_line("SETBIT a 4294967295 1");
  EXPECT_LT(page_bytes(), 2 * kStringChunkBytes);
  EXPECT_LT(std::stoul(machine.run_line("MEMORY USAGE a")), 2 * kStringChunkBytes);
  machine.run_line("SETBIT a 4294967295 0");
  expect_all_freed();
  EXPECT_EQ(machine.run_line("STRLEN a"), std::to_string(kMaxStringBytes));
}

TEST_F(ChunkedStrings, FreedLazily) {
  machine.run_line("SADD set x");
  for (const char* command : {"DEL a", "SET a short", "PEXPIRE a 1", "SUNIONSTORE a set"}) {
    machine.run({"SET", "a", Bytes(4'000'000, 'v')});
    machine.run_line(command);
    machine.advance_time(1);
    EXPECT_GT(page_bytes(), 2'000'000U) << command;
    expect_all_freed();
  }
}

TEST_F(ChunkedStrings, FreeingKeepsUpWithOverwrites) {
  for (int i = 0; i < 10; ++i) machine.run({"SET", "a", Bytes(4'000'000, 'v')});
  EXPECT_LT(page_bytes(), 9'000'000U);
}

TEST_F(ChunkedStrings, EditExpiredStringBeforePurge) {
  machine.run({"SET", "a", Bytes(100'000, 'v'), "PX", "1"});
  Bytes request;
  ASSERT_TRUE(encode_words(split_command("SETRANGE a 50000 @"), request));
  Bytes entry;
  encode(CommandEntry{.time = ++machine.clock_ms, .request = request}, entry);
  EXPECT_EQ(reply_string(machine.apply(entry)), "50001");
  EXPECT_EQ(machine.run_line("BITCOUNT a"), "1");
  EXPECT_EQ(machine.run_line("DEL a"), "1");
  expect_all_freed();
}

TEST_F(ChunkedStrings, BehaveLikeInlineStrings) {
  const Bytes value(kMaxInlineStringBytes + 1, '1');
  machine.run_line("RPUSH list a");
  machine.run({"KV.CAS", "a", "0", value});
  for (const char* command : {"MGET a", "KV.GET a", "KV.RANGE a b", "GETEX a EX 100",
                              "SET a x NX GET", "SORT list BY * ALPHA GET *"}) {
    EXPECT_TRUE(machine.run_line(command).contains(as_bulk(value))) << command;
  }
  EXPECT_EQ(machine.run_line("TYPE a"), "+string");
  EXPECT_EQ(machine.run_line("SCAN 0 TYPE string"), R"(["0" ["a"]])");
  EXPECT_EQ(machine.run_line("OBJECT ENCODING a"), R"("raw")");
  EXPECT_EQ(machine.run_line("INCR a"), "-ERR value is not an integer or out of range");
  EXPECT_EQ(machine.run_line("INCRBYFLOAT a 1"), "-ERR value is not a valid float");
  EXPECT_EQ(machine.run_line("LLEN a"), reply_string(wrong_type()));
  EXPECT_TRUE(machine.run_line("GETDEL a") == as_bulk(value));
  expect_all_freed();
}

TEST_F(ChunkedStrings, ReadsCountAsWorkingMemory) {
  machine.limits.max_memory_bytes = 1'000'000;
  machine.run_line("SETRANGE a 500000000 x");
  machine.run_line("RPUSH list a");
  for (const char* command : {"GETDEL a", "GETSET a x", "GET a", "GETRANGE a 1 -1", "DUMP a",
                              "KV.RANGE a b", "LCS a b", "SORT list ALPHA GET *"}) {
    EXPECT_TRUE(machine.run_line(command).contains("max-request-memory-bytes")) << command;
  }
}

}  // namespace
}  // namespace kvcluster::kv
