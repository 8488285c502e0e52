// Tests the conditions that stop the replay of a log archive.
#include "node/directory_state.hpp"

#include <gmock/gmock.h>

#include <utility>
#include <vector>

#include "kv/codec/command_entry.hpp"
#include "replica/genesis.hpp"
#include "storage/store.hpp"
#include "storage/temporary_directory.hpp"

namespace kvcluster::node {
namespace {

class Replay : public ::testing::Test {
 protected:
  Replay() {
    storage::StoreOptions options;
    options.path = directory.file("node");
    options.node = NodeId(1);
    options.new_incarnation = {9};
    EXPECT_TRUE(storage::Store::open(options).has_value());
    state = DirectoryState::open(options.path).value();
    members.members.push_back({NodeId(1), raft::MemberRole::kVoter, {9}, "node"});
    add(raft::EntryKind::kGenesis,
        replica::Genesis{.cluster_id = {1}, .hash_key = {7}, .configuration = members});
  }
  void add(raft::EntryKind kind, const auto& content) {
    Bytes payload;
    encode(content, payload);
    last = last.next();
    replica::encode_frame({Term(1), last, kind, Slice::of(std::move(payload))}, frames);
  }

  storage::testing::TemporaryDirectory directory;
  std::unique_ptr<DirectoryState> state;
  raft::Configuration members;
  Bytes frames;
  Index last;
};

TEST_F(Replay, StopsAtTargetTime) {
  for (const WallMillis time : {1000U, 2000U, 3000U}) {
    add(raft::EntryKind::kCommand, kv::CommandEntry{.time = time});
  }
  EXPECT_FALSE(state->replay(frames, {.wall = 2500}).value());
  EXPECT_EQ(state->applied(), Index(3));
}

TEST_F(Replay, RejectsUnsupportedFeatureLevel) {
  members.level = kSupportedLevels.newest + 1;
  add(raft::EntryKind::kConfiguration, members);
  const auto replayed = state->replay(frames, {});
  ASSERT_FALSE(replayed.has_value());
  EXPECT_EQ(replayed.error().code, ErrorCode::kVersionMismatch);
  EXPECT_EQ(state->applied(), Index(1));
}

TEST_F(Replay, AcceptsSplitAndRepeatedFramesUpToTargetIndex) {
  frames += frames;
  for (int i = 0; i < 2; ++i) add(raft::EntryKind::kCommand, kv::CommandEntry{.time = 1000});
  EXPECT_TRUE(state->replay(frames.substr(0, 30), {}).value());
  EXPECT_FALSE(state->replay(frames.substr(30), {.index = Index(2)}).value());
  EXPECT_EQ(state->applied(), Index(2));
}

TEST_F(Replay, RejectsGapOlderTermAndUnknownKind) {
  for (const raft::Entry& entry : {raft::Entry{Term(1), Index(3), raft::EntryKind::kNoop, {}},
                                   raft::Entry{Term(0), Index(2), raft::EntryKind::kNoop, {}},
                                   raft::Entry{Term(1), Index(2), raft::EntryKind{99}, {}}}) {
    state.reset();
    state = DirectoryState::open(directory.file("node")).value();
    Bytes archive = frames;
    replica::encode_frame(entry, archive);
    EXPECT_FALSE(state->replay(archive, {}).has_value());
    EXPECT_EQ(state->applied(), Index(1));
  }
}

TEST_F(Replay, VerifiesHistoryAtAppliedIndex) {
  add(raft::EntryKind::kCommand, kv::CommandEntry{.time = 1000});
  ASSERT_TRUE(state->replay(frames, {}).value());
  const auto accepts = [&](Index index, const Digest& history) {
    Bytes proof;
    replica::encode_proof(index, history, proof);
    return state->replay(proof, {}).has_value();
  };
  EXPECT_TRUE(accepts(Index(1), {}));
  EXPECT_TRUE(accepts(Index(2), state->state().value()->digests().history));
  EXPECT_FALSE(accepts(Index(2), {}));
}

TEST_F(Replay, EmptyDirectoryHasNoSnapshot) {
  const Status written = state->write_to([](BytesView) { return Status(); });
  ASSERT_FALSE(written);
  EXPECT_EQ(written.error().code, ErrorCode::kNotFound);
}

}  // namespace
}  // namespace kvcluster::node
