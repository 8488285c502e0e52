#include "node/election_log.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "server/logging/node_log.hpp"

namespace kvcluster::server {
namespace {

using std::chrono::milliseconds;
using Kind = raft::Trace::Kind;

// Feeds `steps` to an ElectionLog 250 ms apart. Returns the indexes of the steps that were logged.
std::vector<int> logged_steps(const std::vector<raft::Trace>& steps) {
  ::testing::internal::CaptureStderr();
  settings::NodeOptions options;
  options.id = NodeId(1);
  options.log_format = settings::LogFormat::kJson;
  {
    const std::shared_ptr<NodeLog> file = NodeLog::open(options).value();
    node::ElectionLog log(*file);
    for (std::size_t i = 0; i < steps.size(); ++i) {
      raft::Trace step = steps[i];
      step.value = i;
      log.write({step}, {}, milliseconds(250) * i);
    }
  }
  const std::string text = ::testing::internal::GetCapturedStderr();
  std::vector<int> indexes;
  const std::string marker = "\"value\":";
  for (auto pos = text.find(marker); pos != std::string::npos; pos = text.find(marker, pos + 1)) {
    indexes.push_back(std::stoi(text.substr(pos + marker.size())));
  }
  return indexes;
}

raft::Trace step(Kind kind, std::uint64_t term) {
  raft::Trace trace;
  trace.kind = kind;
  trace.term = Term(term);
  return trace;
}

TEST(ElectionLog, LogsRepeatedCampaignEveryTenSeconds) {
  const std::vector<raft::Trace> campaigns(100, step(Kind::kPreCandidate, 2));
  EXPECT_EQ(logged_steps(campaigns), (std::vector{0, 40, 80}));
}

TEST(ElectionLog, LogsCampaignAgainAfterOtherEvent) {
  EXPECT_EQ(logged_steps({step(Kind::kPreCandidate, 2), step(Kind::kPreCandidate, 2),
                          step(Kind::kVoteGranted, 2), step(Kind::kPreCandidate, 2),
                          step(Kind::kPreCandidate, 3)}),
            (std::vector{0, 2, 3, 4}));
}

TEST(ElectionLog, LogsVoteRejectionOncePerPeerAndTerm) {
  std::vector<raft::Trace> rejections;
  for (int i = 0; i < 10; ++i) {
    for (const std::uint64_t peer : {2U, 3U}) {
      rejections.push_back(step(Kind::kVoteRefused, 2));
      rejections.back().peer = NodeId(peer);
    }
  }
  rejections.push_back(step(Kind::kVoteRefused, 3));
  rejections.back().peer = NodeId(2);
  EXPECT_EQ(logged_steps(rejections), (std::vector{0, 1, 20}));
}

}  // namespace
}  // namespace kvcluster::server
