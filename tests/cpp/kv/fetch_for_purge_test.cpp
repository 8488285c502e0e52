// A purge reads nothing of what was deleted but that which was fetched for it.
#include <set>
#include <utility>

#include "kv/big_endian.hpp"
#include "kv/keyspace.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

constexpr WallMillis kExpiresAt = kStartMs + 1'000'000;

// Records come from the disk by the second question. Of the index only the times of keys do: the
// rest of it is in use all the time.
struct ColdTable final : MapTable {
  using Place = std::pair<Space, Bytes>;

  std::optional<Noted> get_noted(Space space, BytesView key) const override {
    const auto found = MapTable::get_noted(space, key);
    if (found) read(space, key);
    return found;
  }
  void erase(Space space, BytesView key) override {
    read(space, key);  // as a layered table does
    MapTable::erase(space, key);
  }
  bool fetch(Space space, std::span<const BytesView> keys, std::size_t records) const override {
    const std::size_t before = fetched.size();
    for (const BytesView from : keys) {
      std::size_t left = records;
      scan(space, from, [&](BytesView key, BytesView) {
        if (is_cold(space, key)) fetched.emplace(space, key);
        return --left > 0;
      });
    }
    return fetched.size() == before;
  }
  static bool is_cold(Space space, BytesView key) {
    if (space == Space::kGarbage || space == Space::kScanMark) return false;
    return space != Space::kExpiry || big_endian(key.substr(0, sizeof(WallMillis))) == kExpiresAt;
  }
  void read(Space space, BytesView key) const {
    if (is_cold(space, key) && !fetched.contains({space, Bytes(key)})) ++waits;
  }

  mutable std::set<Place> fetched;
  mutable int waits = 0;
};

class FetchForPurge : public testing::Test {
 protected:
  // The cache is emptied after each.
  void expect_no_purge_to_wait() {
    const Keyspace& keyspace = machine.state.keyspace();
    machine.state.settle(0);
    int purges = 0;
    for (; keyspace.is_freeing(); ++purges) {
      machine.table.fetched.clear();
      machine.table.waits = 0;
      for (int tries = 0; !keyspace.fetch_for_purge(); ++tries) ASSERT_LT(tries, 6);
      ASSERT_LE(machine.table.fetched.size(), 4 * Keyspace::kMaxPurge);
      machine.pass(1);
      ASSERT_EQ(machine.table.waits, 0) << "purge " << purges;
    }
    EXPECT_GT(purges, 10);
    EXPECT_TRUE(machine.hash_is_exact());
  }

  MachineOn<ColdTable> machine;
};

TEST_F(FetchForPurge, BranchesAndLeavesOfSeveralCollections) {
  for (int i = 0; i < 6000; ++i) {
    const Bytes member = std::to_string(i) + Bytes(300, 'm');
    machine.run({"ZADD", "sorted", std::to_string(i % 7), member});
    machine.run({"RPUSH", "list", member});
    machine.run({"SADD", "stays", member});
    if (i < 30) machine.run({"HSET", "small", member, "v"});
  }
  machine.run({"DEL", "sorted", "list", "small"});
  expect_no_purge_to_wait();
}

TEST_F(FetchForPurge, KeysOfAFlushedDatabase) {
  machine.run({"SET", "stays", "v"});
  machine.database = 3;
  for (std::size_t i = 0; i <= Keyspace::kFewRecords; ++i) {
    const Bytes key = std::to_string(i);
    const Bytes value(i % 100 == 0 ? 900 : 1, 'v');
    machine.run({"RPUSH", key, value, value, value});
    if (i % 3 == 0) machine.run({"PEXPIRE", key, std::to_string(kExpiresAt - kStartMs)});
  }
  machine.run({"FLUSHDB"});
  expect_no_purge_to_wait();
}

TEST_F(FetchForPurge, NothingWhileNothingIsFreed) {
  machine.run({"SET", "k", "v", "PX", "5"});
  machine.pass(1);
  EXPECT_TRUE(machine.state.keyspace().fetch_for_purge());
  EXPECT_TRUE(machine.table.fetched.empty());
}

}  // namespace
}  // namespace kvcluster::kv
