// The pages of a deleted collection go, in the order of their numbers, and no others.
#include <algorithm>
#include <vector>

#include "kv/keyspace.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

class AbandonedPages : public testing::Test {
 protected:
  // The pages of the two sets lie between each other.
  AbandonedPages() {
    for (int i = 0; i < kMembers; ++i) {
      for (const char* key : {"goes", "stays"}) machine.run({"SADD", key, member(i)});
    }
  }
  static Bytes member(int number) { return Bytes(200, 'm') + std::to_string(number); }

  [[nodiscard]] std::vector<std::uint64_t> leaves() const {
    std::vector<std::uint64_t> numbers;
    machine.table.scan(Space::kPage, Pages::key_of(1), [&](BytesView key, BytesView page) {
      if (Page(page).is_leaf()) numbers.push_back(Pages::number_in(key));
      return true;
    });
    return numbers;
  }
  // Gives the leaves as they went; those of one entry ascending.
  std::vector<std::uint64_t> purge_all(std::size_t most_of_an_entry) {
    std::vector<std::uint64_t> gone;
    for (int entries = 0; entries < 1000 && machine.state.next_expiry(); ++entries) {
      const std::vector<std::uint64_t> before = leaves();
      machine.pass(1);
      const std::vector<std::uint64_t> after = leaves();
      EXPECT_LE(before.size() - after.size(), most_of_an_entry);
      std::ranges::set_difference(before, after, std::back_inserter(gone));
    }
    EXPECT_EQ(machine.state.next_expiry(), std::nullopt);
    return gone;
  }
  void expect_only_the_other_set_is_left() {
    EXPECT_TRUE(machine.hash_is_exact());
    for (int i = 0; i < kMembers; ++i) ASSERT_EQ(machine.run({"SREM", "stays", member(i)}), "1");
    purge_all(SIZE_MAX);
    machine.table.scan(Space::kPage, Pages::key_of(1), [](BytesView key, BytesView) {
      ADD_FAILURE() << "page " << Pages::number_in(key) << " is left";
      return false;
    });
  }

  static constexpr int kMembers = 3000;
  Machine machine;
};

TEST_F(AbandonedPages, LeavesGoInTheOrderOfTheirNumbers) {
  machine.run({"DEL", "goes"});
  const std::vector<std::uint64_t> gone = purge_all(2 * Keyspace::kMaxPurge);
  EXPECT_GT(gone.size(), 700U);
  EXPECT_TRUE(std::ranges::is_sorted(gone));
  expect_only_the_other_set_is_left();
}

TEST_F(AbandonedPages, AreSaidToBeFreedUntilTheLastOneIsGone) {
  const Keyspace& keyspace = machine.state.keyspace();
  machine.run({"SET", "later", "v", "EX", "1000"});
  EXPECT_FALSE(keyspace.is_freeing()) << "a key that will expire is no garbage";
  machine.run({"DEL", "goes", "stays"});
  for (int entries = 0; !leaves().empty(); ++entries) {
    ASSERT_LT(entries, 1000);
    ASSERT_TRUE(keyspace.is_freeing());
    machine.pass(1);
  }
  EXPECT_FALSE(keyspace.is_freeing());
}

TEST_F(AbandonedPages, ARestartMayComeInTheMiddle) {
  machine.run({"DEL", "goes"});
  for (int i = 0; i < 3; ++i) machine.pass(1);
  for (int entries = 0; machine.state.next_expiry(); ++entries) {
    ASSERT_LT(entries, 1000);
    Bytes meta;
    machine.state.encode_meta(meta);
    Machine restarted;
    restarted.table = machine.table;
    restarted.clock_ms = machine.clock_ms;
    ASSERT_TRUE(restarted.state.restore(meta));
    machine.pass(1);
    restarted.pass(1);
    ASSERT_EQ(restarted.state.digests(), machine.state.digests());
    ASSERT_TRUE(restarted.table == machine.table);
  }
  expect_only_the_other_set_is_left();
}

}  // namespace
}  // namespace kvcluster::kv
