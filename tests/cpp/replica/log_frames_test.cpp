// Log archive frames use the same encoding as the input to the history digest.
#include "replica/apply/log_frames.hpp"

#include <gtest/gtest.h>

#include "kv/codec/request.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/machine/state_machine.hpp"
#include "kv/table/map_table.hpp"
#include "replica/apply/apply_entry.hpp"
#include "replica/genesis.hpp"

namespace kvcluster::replica {
namespace {

raft::Entry make_entry(std::uint64_t index, raft::EntryKind kind, Bytes payload) {
  return {Term(3), Index(index), kind, Slice::of(std::move(payload))};
}

std::vector<raft::Entry> sample_log() {
  Genesis genesis;
  genesis.configuration.members = {{NodeId(1), raft::MemberRole::kVoter, {7}, "127.0.0.1:9001"}};
  Bytes first;
  encode(genesis, first);
  Bytes members;
  raft::encode(genesis.configuration, members);
  const std::vector<BytesView> args = {"SET", "k", "v"};
  Bytes request;
  EXPECT_TRUE(kv::encode_request(args, {}, request));
  Bytes command;
  kv::StateMachine::encode_entry(1000, request, command);
  return {make_entry(1, raft::EntryKind::kGenesis, first),
          make_entry(2, raft::EntryKind::kNoop, {}),
          make_entry(3, raft::EntryKind::kConfiguration, members),
          make_entry(4, raft::EntryKind::kCommand, command)};
}

TEST(LogFrames, HashEqualsHistoryDigest) {
  kv::MapTable table;
  kv::StateMachine state(table);
  Bytes frames;
  for (const raft::Entry& entry : sample_log()) {
    apply_entry(state, entry);
    encode_frame(entry, frames);
  }
  EXPECT_EQ(blake2b_256(frames), state.digests().history);
}

TEST(LogFrames, RoundTripWithPartialInput) {
  const std::vector<raft::Entry> log = sample_log();
  Bytes frames;
  for (const raft::Entry& entry : log) encode_frame(entry, frames);
  encode_proof(Index(4), blake2b_256("history"), frames);
  BytesView in = frames;
  for (const raft::Entry& entry : log) {
    BytesView prefix = in.substr(0, kFrameHeaderBytes + entry.payload.size() - 1);
    const auto incomplete = take_frame(prefix);
    ASSERT_TRUE(incomplete);
    EXPECT_FALSE(*incomplete);
    const auto frame = take_frame(in);
    ASSERT_TRUE(frame && *frame);
    EXPECT_EQ((*frame)->entry, entry);
    EXPECT_FALSE((*frame)->proof);
  }
  const auto proof = take_frame(in);
  ASSERT_TRUE(proof && *proof);
  EXPECT_EQ((*proof)->entry.index, Index(4));
  EXPECT_EQ((*proof)->proof, blake2b_256("history"));
  EXPECT_TRUE(in.empty());
}

// Applying any of these entries would abort the process.
TEST(LogFrames, RejectsMalformedEntries) {
  for (const auto& [kind, payload] : std::vector<std::pair<raft::EntryKind, Bytes>>{
           {raft::EntryKind::kCommand, "short"},
           {raft::EntryKind::kCommand, "8 bytes.and no request"},
           {raft::EntryKind::kConfiguration, "none"},
           {raft::EntryKind::kGenesis, "none"},
           {static_cast<raft::EntryKind>(9), ""}}) {
    Bytes frame;
    encode_frame(make_entry(5, kind, payload), frame);
    BytesView in = frame;
    EXPECT_FALSE(take_frame(in)) << static_cast<int>(kind) << payload;
  }
}

TEST(LogFrames, RejectsMalformedGenesisProofAndLength) {
  Bytes genesis;
  encode_frame(make_entry(1, raft::EntryKind::kGenesis, "none"), genesis);
  Bytes proof;
  encode_frame(make_entry(1, static_cast<raft::EntryKind>(0xFF), "short"), proof);
  for (const Bytes& frame : {genesis, proof, Bytes(kFrameHeaderBytes, '\xFF')}) {
    BytesView in = frame;
    EXPECT_FALSE(take_frame(in));
  }
}

TEST(DescribeEntry, NamesOnlyCommands) {
  EXPECT_EQ(BytesView(describe_entry(sample_log().back()).command), "set");
  EXPECT_EQ(BytesView(describe_entry(sample_log().front()).command), "raft");
}

}  // namespace
}  // namespace kvcluster::replica
