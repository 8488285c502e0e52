// Stale, duplicated and forged messages about pending requests must not fail an invariant check.
// Random messages (invalid_message_test.cpp) never name a pending request, so these tests derive
// their messages from real traffic. The replies to clients may be wrong, because the peer lies.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "base/check_handler.hpp"
#include "base/random.hpp"
#include "effort.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

ForwardReply forged_success(std::uint64_t id, Index index) {
  Bytes reply;
  kv::encode(kv::Reply::ok(), reply, kFirstLevel);
  return {id, ForwardOutcome::kReplied, index, Slice::of(std::move(reply))};
}

class ForgeryRun {
 public:
  ForgeryRun(std::uint64_t seed, FeatureLevel level)
      : random_(seed), cluster_(3, true, 0, Options{}.max_reply_bytes, level) {
    cluster_.should_drop = [this](const PeerMessage& message) {
      if (std::holds_alternative<raft::Message>(message)) return false;
      seen_.push_back(message);
      return random_.chance(1, 10);
    };
    cluster_.call(cluster_.wait_for_leader(), {"SET", "k", "1"});
  }

  void step() {
    const std::uint64_t node = random_.between(1, 3);
    const std::uint64_t peer = (node + random_.below(2)) % 3 + 1;
    if (random_.chance(1, 3)) submit_pipeline(node);
    for (std::uint64_t left = random_.below(8); left > 0 && !seen_.empty(); --left)
      EXPECT_TRUE(cluster_.at(node).receive(cluster_.now(), NodeId(peer), forge(node)));
    if (random_.chance(1, 6)) disturb(node, peer);
    if (random_.chance(1, 2)) cluster_.run_hop(std::chrono::milliseconds(random_.below(20)));
  }

  // Ends the faults, and waits until every request has completed or timed out.
  [[nodiscard]] bool drain() {
    cluster_.writes_must_wait = false;
    for (std::uint64_t node = 1; node <= 3; ++node) {
      cluster_.heal(node);
      cluster_.release_apply(node);
    }
    for (int i = 0; i < 300; ++i) {
      cluster_.run_ms(1000);
      std::size_t pending = 0;
      for (std::uint64_t node = 1; node <= 3; ++node)
        pending += cluster_.at(node).pending_requests();
      if (pending == 0) return true;
    }
    return false;
  }

 private:
  void submit_pipeline(std::uint64_t node) {
    const std::vector<std::vector<std::string>> commands = {
        {"GET", "k"}, {"INCR", "k"}, {"GETSET", "k", "1"}, {"SUNIONSTORE", "a", "b"}};
    const std::uint64_t connection = first_connection_ + random_.below(3);
    for (std::uint64_t left = random_.between(1, 40); left > 0; --left)
      cluster_.submit(node, commands[random_.below(commands.size())], connection);
    cluster_.iterate(node);
  }

  PeerMessage forge(std::uint64_t victim) {
    const std::size_t max_age = random_.chance(1, 5) ? SIZE_MAX : 20;
    PeerMessage message = seen_[seen_.size() - 1 - random_.below(std::min(seen_.size(), max_age))];
    const Index index = random_.chance(1, 10)
                            ? Index(random_.chance(1, 2) ? 0 : UINT64_MAX)
                            : cluster_.state(victim).applied().plus(random_.below(4));
    if (const auto* request = std::get_if<ReadIndexRequest>(&message))
      return ReadIndexReply{request->id, index};
    const Forward* const forward = as_forward(message);
    if (forward == nullptr || random_.chance(1, 5)) return message;
    if (random_.chance(1, 3)) {  // a truncated request or a fence, for the current term
      const BytesView request = forward->request.view();
      return ConnectionForward{
          {forward->id + random_.below(3), Slice::copy_of(request.substr(0, random_.below(4) * 4)),
           cluster_.at(victim).core().term()},
          random_.below(4)};
    }
    ForwardReply reply = forged_success(forward->id, index);
    reply.outcome = static_cast<ForwardOutcome>(random_.below(4));
    if (random_.chance(1, 5)) reply.reply = Slice::copy_of("malformed");
    return reply;
  }

  void disturb(std::uint64_t node, std::uint64_t peer) {
    switch (random_.below(8)) {
      case 0:
        return cluster_.reset_link(node, peer);
      case 1:
        return cluster_.at(node).transfer_leadership(cluster_.now(), NodeId(peer));
      case 2:
        return cluster_.at(node).connection_closed(first_connection_++);
      case 3:
        return random_.chance(1, 2) ? cluster_.isolate(node) : cluster_.hold_apply(node);
      case 4:
        cluster_.writes_must_wait = random_.chance(1, 3);
        return;
      case 5:
        return cluster_.run_ms(400);
      default:
        cluster_.heal(node);
        cluster_.release_apply(node);
    }
  }

  Random random_;
  ReplicaCluster cluster_;
  std::vector<PeerMessage> seen_;
  std::uint64_t first_connection_ = 1;  // the connections before it send no more requests
};

// Each instance runs up to kForgerySeeds seeds, starting at its parameter.
class ForgedForwarding : public ::testing::TestWithParam<std::uint64_t> {};
constexpr std::uint64_t kForgerySeeds = 40;

TEST_P(ForgedForwarding, FailsNoCheckAndLeavesNoRequestPending) {
  const ThrowingChecks guard;
  for (std::uint64_t seed = GetParam(); seed < GetParam() + sized(8, kForgerySeeds); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    ForgeryRun run(seed, seed % 2 == 0 ? kFirstLevel : kSupportedLevels.newest);
    for (int i = 0; i < 300; ++i) ASSERT_NO_THROW(run.step());
    ASSERT_NO_THROW(ASSERT_TRUE(run.drain()));
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, ForgedForwarding,
                         ::testing::Range<std::uint64_t>(1, 200, kForgerySeeds));

}  // namespace
}  // namespace kvcluster::replica
