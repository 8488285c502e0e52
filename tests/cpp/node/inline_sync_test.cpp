// Tests which reads keep the event loop from syncing the WAL itself.
#include "node/node_fixture.hpp"

namespace kvcluster::node {
namespace {

class InlineSyncTest : public NodeTest {
 protected:
  // Writes on connection 1 of the leader while `connection` of `reader` keeps reading.
  bool writes_inline_beside(TestNode& reader, std::uint64_t connection) {
    call({"SET", "key", "value"});
    const std::uint64_t before = first()->log()->counters().inline_batches;
    const Index applied_before = applied();
    for (int step = 0; step < 10; ++step) {
      replica::RequestBatch& batch = reader.clients.batch();
      EXPECT_TRUE(kv::encode_request(std::vector<BytesView>{"GET", "key"}, {}, batch.begin()));
      batch.commit(++last_request, connection, Mode::kRead);
      if (step == 5) send({"SET", "key", "value"});
      run(std::chrono::milliseconds(10));
    }
    run();
    EXPECT_GT(applied(), applied_before);
    return first()->log()->counters().inline_batches > before;
  }
};

TEST_F(InlineSyncTest, StopsWhileOtherClientsRead) {
  create(3);
  start();
  EXPECT_FALSE(writes_inline_beside(first(), 2));
  EXPECT_FALSE(writes_inline_beside(nodes.back(), 1));
  EXPECT_TRUE(writes_inline_beside(first(), 1));
}

}  // namespace
}  // namespace kvcluster::node
