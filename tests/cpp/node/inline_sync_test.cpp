// Tests which reads keep the event loop from syncing the WAL itself.
#include "node/node_fixture.hpp"

namespace kvcluster::node {
namespace {

class InlineSyncTest : public NodeTest {
 protected:
  // Writes on connection 1 of the leader while `connection` of `reader` keeps reading. One read
  // comes 10 ms before the write.
  bool writes_inline_beside(TestNode& reader, std::uint64_t connection, int steps_per_read = 1) {
    call({"SET", "key", "value"});
    const std::uint64_t before = first()->log()->counters().inline_batches;
    const Index applied_before = applied();
    for (int step = 0; step < 10; ++step) {
      if ((step - 4) % steps_per_read == 0) {
        replica::RequestBatch& batch = reader.clients.batch();
        EXPECT_TRUE(kv::encode_request(std::vector<BytesView>{"GET", "key"}, {}, batch.begin()));
        batch.commit(++last_request, connection, Mode::kRead);
      }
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
  EXPECT_TRUE(writes_inline_beside(first(), replica::RequestBatch::kProbeConnection));
}

TEST_F(InlineSyncTest, ContinuesWhileAFollowerReadsForProbes) {
  create(3);
  start();
  EXPECT_TRUE(writes_inline_beside(nodes.back(), replica::RequestBatch::kProbeConnection, 10));
}

}  // namespace
}  // namespace kvcluster::node
