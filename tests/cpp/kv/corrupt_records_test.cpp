// Reading a corrupt record throws CorruptRecord. These tests check that the exception reaches the
// caller of the state machine, whichever record is corrupt and whichever command reads it.
#include <fmt/format.h>

#include <set>
#include <string>
#include <utility>

#include "effort.hpp"
#include "kv/codec/command_entry.hpp"
#include "kv/machine_fixture.hpp"
#include "kv/paged_checkpoint.hpp"
#include "script/lua_engine.hpp"

namespace kvcluster::kv {
namespace {

// Simulates corruption in a LayeredTable. Only records that have not been written since the
// checkpoint can be corrupt.
class CorruptTable : public MapTable {
 public:
  // The first `intact_records` distinct records read are intact. The next one is corrupt.
  CorruptTable(const MapTable& checkpoint, std::size_t intact_records)
      : MapTable(checkpoint), intact_records_(intact_records) {}

  [[nodiscard]] std::optional<BytesView> get(Space space, BytesView key) const override {
    const auto found = MapTable::get(space, key);
    if (found) verify(space, key);
    return found;
  }
  void scan(Space space, BytesView from, const Visitor& visitor) const override {
    MapTable::scan(space, from, [&](BytesView key, BytesView value) {
      verify(space, key);
      return visitor(key, value);
    });
  }
  void put(Space space, BytesView key, BytesView value) override {
    intact_.emplace(space, key);
    MapTable::put(space, key, value);
  }
  [[nodiscard]] bool has_thrown() const { return has_thrown_; }
  void arm() { armed_ = true; }

 private:
  using RecordId = std::pair<Space, Bytes>;

  void verify(Space space, BytesView key) const {
    EXPECT_FALSE(has_thrown_) << "the table was read again after the exception";
    if (!armed_ || !intact_.emplace(space, key).second || intact_records_-- > 0) return;
    has_thrown_ = true;
    throw CorruptRecord("record checksum mismatch");
  }

  mutable std::size_t intact_records_;
  mutable std::set<RecordId> intact_;
  mutable bool has_thrown_ = false;
  bool armed_ = false;
};

// A state machine that has just started from the checkpoint.
class RestartedMachine {
 public:
  RestartedMachine(const Checkpoint& checkpoint, std::size_t intact_records)
      : table_(checkpoint.table, intact_records) {
    EXPECT_TRUE(state_.restore(checkpoint.meta));
    table_.arm();
  }
  [[nodiscard]] bool found_corruption() const { return table_.has_thrown(); }

  Reply run(const std::string& line) {
    Bytes request;
    const auto info = encode_words(expand_members(line), request);
    if (!info) return Reply::error(info.error().context);
    return info->is_write ? apply(request) : state_.read(request, now_, {}, &scripts_);
  }
  void purge(WallMillis elapsed_ms) {
    now_ += elapsed_ms;
    for (int i = 0; i < 8; ++i) apply({});
  }

 private:
  Reply apply(BytesView request) {
    Bytes payload;
    if (request.empty()) {
      StateMachine::encode_purge_entry(now_, payload);
    } else {
      payload = prepare_entry(state_, now_, request, {}, &scripts_);
    }
    return state_.apply({.index = state_.applied().next(), .term = Term(1)}, payload);
  }

  CorruptTable table_;
  StateMachine state_{table_};
  script::LuaEngine scripts_;
  WallMillis now_ = kStartMs;
};

// Corrupts in turn the records that `command` reads at positions first, first + stride, ...
void expect_corruption_reaches_caller(const char* command, std::size_t first, std::size_t stride) {
  const Checkpoint checkpoint;
  for (std::size_t intact_records = first;; intact_records += stride) {
    RestartedMachine machine(checkpoint, intact_records);
    const auto reply = catch_corruption([&]() -> Result<std::string> {
      std::string text = reply_string(machine.run(command));
      machine.purge(2);
      return text;
    });
    ASSERT_NE(reply.has_value(), machine.found_corruption()) << intact_records;
    if (!reply) continue;
    EXPECT_FALSE(reply->starts_with('-')) << *reply;
    EXPECT_GT(intact_records, first);
    return;
  }
}

class CorruptRecordTest : public testing::TestWithParam<const char*> {};

TEST_P(CorruptRecordTest, ReachesTheCaller) { expect_corruption_reaches_caller(GetParam(), 0, 1); }

INSTANTIATE_TEST_SUITE_P(Commands, CorruptRecordTest, testing::ValuesIn(kPagedCommands));

// A flush reads every record, so several tests share the positions.
class CorruptFlushTest : public testing::TestWithParam<std::size_t> {};
constexpr std::size_t kFlushShards = 12;

TEST_P(CorruptFlushTest, ReachesTheCaller) {
  const std::size_t step = kFlushShards * sized(8, 1);
  expect_corruption_reaches_caller("FLUSHDB", GetParam(), step);
  expect_corruption_reaches_caller("FLUSHALL", GetParam(), step);
}

INSTANTIATE_TEST_SUITE_P(Shards, CorruptFlushTest, testing::Range<std::size_t>(0, kFlushShards));

}  // namespace
}  // namespace kvcluster::kv
