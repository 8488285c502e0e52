#include "frontend/blocking/key_waits.hpp"

#include <gtest/gtest.h>

namespace kvcluster::frontend {
namespace {

using Connections = std::vector<std::uint64_t>;

Instant at(int ms) { return Instant{} + std::chrono::milliseconds(ms); }
kv::AwaitedKey list(BytesView key) { return {0, Bytes(key), kv::RecordType::kList}; }

// Returns the connections that are served if every ready key has `elements` elements.
Connections served_connections(KeyWaits& waits, std::uint64_t elements, Index applied = {}) {
  Connections served;
  waits.serve(
      applied, [&](const kv::AwaitedKey&) { return elements; },
      [&](std::uint64_t connection, bool) {
        served.push_back(connection);
        return true;
      });
  return served;
}

TEST(KeyWaits, ServesOneWaiterPerElementInFifoOrder) {
  KeyWaits waits;
  waits.add(3, {list("a"), list("b")}, Instant::max());
  waits.add(1, {list("b"), list("b")}, Instant::max());
  waits.add(2, {list("b")}, Instant::max());
  waits.key_changed(1, "b");
  waits.key_changed(0, "c");
  EXPECT_EQ(served_connections(waits, 2), Connections{});
  waits.key_changed(0, "b");
  EXPECT_EQ(served_connections(waits, 2), (Connections{3, 1}));
  waits.remove(1);
  waits.remove(1);
  waits.remove(3);
  waits.mark_all_ready();
  EXPECT_EQ(served_connections(waits, 2), Connections{2});
}

TEST(KeyWaits, StreamWakesAllWaiters) {
  KeyWaits waits;
  for (std::uint64_t id = 1; id <= 3; ++id) waits.add(id, {{.key = "s"}}, Instant::max());
  waits.key_changed(0, "s");
  EXPECT_EQ(served_connections(waits, 1), (Connections{1, 2, 3}));
}

TEST(KeyWaits, WaitsUntilLastPopIsApplied) {
  KeyWaits waits;
  waits.add(1, {list("a")}, Instant::max());
  waits.mark_ready(1, Index(7));
  waits.key_changed(0, "a");
  EXPECT_EQ(served_connections(waits, 1, Index(6)), Connections{});
  EXPECT_EQ(served_connections(waits, 1, Index(7)), Connections{1});
}

TEST(KeyWaits, TracksDeadlines) {
  KeyWaits waits;
  EXPECT_EQ(waits.next_deadline(), Instant::max());
  waits.add(1, {list("a")}, at(30));
  waits.add(2, {list("a")}, at(10));
  waits.add(3, {list("a")}, Instant::max());
  waits.add(4, {list("a")}, at(5));
  waits.remove(4);
  EXPECT_EQ(waits.next_deadline(), at(10));
  EXPECT_EQ(waits.take_timed_out(at(9)), Connections{});
  EXPECT_EQ(waits.take_timed_out(at(30)), (Connections{2, 1}));
  EXPECT_EQ(waits.next_deadline(), Instant::max());
  EXPECT_EQ(waits.all(), (Connections{1, 2, 3}));
}

void record_pop(PopTurns& turns, std::uint64_t node, bool succeeded) {
  turns.record({.key = "a", .node = NodeId(node), .succeeded = succeeded});
}

TEST(PopTurns, NodesGoInTheOrderInWhichTheyLost) {
  PopTurns turns;
  for (const unsigned node : {3U, 2U, 3U}) record_pop(turns, node, /*succeeded=*/false);
  EXPECT_EQ(turns.reserve(list("a"), NodeId(3), at(0)), 0U);
  EXPECT_EQ(turns.reserve(list("a"), NodeId(2), at(0)), 1U);
  EXPECT_EQ(turns.reserve(list("a"), NodeId(1), at(0)), 2U);
  EXPECT_EQ(turns.reserve(list("b"), NodeId(1), at(0)), 0U);
  record_pop(turns, 3, /*succeeded=*/true);
  EXPECT_EQ(turns.reserve(list("a"), NodeId(2), at(1000)), 0U);
  EXPECT_EQ(turns.reserve(list("a"), NodeId(3), at(1000)), 1U);
}

TEST(PopTurns, UnusedTurnDelaysOnlyOnePop) {
  PopTurns turns;
  record_pop(turns, 2, /*succeeded=*/false);
  EXPECT_EQ(turns.reserve(list("a"), NodeId(1), at(500)), 1U);
  EXPECT_EQ(turns.reserve(list("a"), NodeId(1), at(500) + PopTurns::kMaxDelay), 0U);
  record_pop(turns, 1, /*succeeded=*/true);
  EXPECT_EQ(turns.reserve(list("a"), NodeId(1), at(1000)), 0U);
}

}  // namespace
}  // namespace kvcluster::frontend
