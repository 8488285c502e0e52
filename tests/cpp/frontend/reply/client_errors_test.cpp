#include "frontend/reply/client_errors.hpp"

#include <gmock/gmock.h>

#include "frontend/fake_node_view.hpp"

namespace kvcluster::frontend {
namespace {

using ::testing::StartsWith;

TEST(ClientErrors, FollowerWithoutALeaderNamesNone) {
  FakeNodeView view;
  view.set_leader(0);
  EXPECT_THAT(follower_error(view), StartsWith("CLUSTERDOWN no leader"));
}

TEST(ClientErrors, ReelectedLeaderDoesNotRedirectToItself) {
  FakeNodeView view;
  view.node_options.follower_mode = settings::FollowerMode::kReject;
  EXPECT_THAT(not_leader_error(view, 0), StartsWith("TRYAGAIN the leader changed"));
}

TEST(ClientErrors, RefusalIsAnErrorWhateverThePeerReplied) {
  replica::Completion refusal;
  refusal.outcome = replica::Completion::Outcome::kRefused;
  refusal.reply = kv::Reply::ok();
  EXPECT_TRUE(completion_reply(FakeNodeView(), refusal, 0).is_error());
}

}  // namespace
}  // namespace kvcluster::frontend
