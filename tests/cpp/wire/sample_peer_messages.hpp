// The values whose encodings are in tests/data/peer-protocol.txt. The fields of a sample differ
// from each other, so that its encoding also fixes their order. Never change a released sample.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <numeric>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "replica/peer_message.hpp"
#include "wire/peer_hello.hpp"

namespace kvcluster::wire {

template <std::size_t kSize = 16>
std::array<std::uint8_t, kSize> counting_from(std::uint8_t first) {
  std::array<std::uint8_t, kSize> bytes{};
  std::iota(bytes.begin(), bytes.end(), first);
  return bytes;
}

inline std::map<std::string, replica::PeerMessage> sample_messages() {
  using namespace replica;  // NOLINT(google-build-using-namespace)
  using Presence = PresenceRequest::Kind;
  const auto in_term = [](raft::Body body) {
    return raft::Message{NodeId(1), NodeId(2), Term(300), std::move(body)};
  };
  const raft::EntryId last{Term(4), Index(500)};
  const Slice data = Slice::copy_of("data");
  const Digest history{counting_from<32>(0x40)};
  const Digest state{counting_from<32>(0x60)};
  raft::Configuration members{{
      {NodeId(1), raft::MemberRole::kVoter, counting_from(0x10), "a:1"},
      {NodeId(2), raft::MemberRole::kLearner, counting_from(0x20), "b:2", NodeId(1)},
  }};
  const Genesis genesis{counting_from(0x80), counting_from<32>(0xC0), members};
  members.level = kFifthLevel;
  const Genesis restored{counting_from(0x80), counting_from<32>(0xC0), members,
                         Predecessor{counting_from(0xA0), last, Index(600)}};
  const std::vector<raft::Entry> entries = {
      {Term(4), Index(501), raft::EntryKind::kNoop, {}},
      {Term(5), Index(502), raft::EntryKind::kCommand, data},
      {Term(5), Index(503), raft::EntryKind::kConfiguration, data},
      {Term(5), Index(504), raft::EntryKind::kGenesis, data}};
  const Forward forward{300, data, Term(4)};
  return {
      {"request-pre-vote", in_term(raft::RequestVote{last, true, false})},
      {"request-vote", in_term(raft::RequestVote{last, false, true})},
      {"vote-reply", in_term(raft::VoteReply{false, true, Term(6)})},
      {"append-entries", in_term(raft::AppendEntries{last, Index(600), 700, entries})},
      {"append-reply", in_term(raft::AppendReply{true, Index(600), last, 700, Duration(800)})},
      {"install-snapshot", in_term(raft::InstallSnapshot{last, members, 600, data, true, 700})},
      {"snapshot-reply", in_term(raft::SnapshotReply{last, 600, true, false, 700})},
      {"timeout-now", in_term(raft::TimeoutNow{})},
      {"fence", Forward{300, {}, Term(4)}},
      {"forward", forward},
      {"connection-forward", ConnectionForward{forward, 500}},
      {"awaited-forward", AwaitedForward{{forward, 500}}},
      {"forward-replied", ForwardReply{300, ForwardOutcome::kReplied, Index(400), data}},
      {"forward-not-leader", ForwardReply{300, ForwardOutcome::kNotLeader, {}, {}}},
      {"forward-uncertain", ForwardReply{300, ForwardOutcome::kUncertain, Index(400), {}}},
      {"forward-refused", ForwardReply{300, ForwardOutcome::kRefused, {}, data}},
      {"execution-report", ExecutionReport{300, Duration(400)}},
      {"read-index-request", ReadIndexRequest{300}},
      {"read-index-reply", ReadIndexReply{300, Index(400), {Index(5), {Index(6), Index(7)}}, 800}},
      {"checksum-report", ChecksumReport{Index(300), history, state}},
      {"checksum-verdict", ChecksumVerdict{Index(300), history, state}},
      {"genesis-offer", GenesisOffer{genesis, last, members}},
      {"genesis-offer-restored", GenesisOffer{restored, last, members}},
      {"clock-report", ClockReport{Term(300), 400, 500, 600, true, false}},
      {"join-request", JoinRequest{{NodeId(3), counting_from(0x30), "c:3", NodeId(4)}}},
      {"usage-report", UsageReport{Slice::copy_of("01234567")}},
      {"time-used", TimeUsed{300}},
      {"contact-report", ContactReport{Term(300), 400, Duration(500), 600, 700, true}},
      {"contact-ack", ContactAck{Term(300), 400, 500}},
      {"delay-probe", DelayProbe{300}},
      {"delay-reply", DelayReply{300, {400, 500}, true}},
      {"busy", Busy{300}},
      {"presence-heartbeat", PresenceRequest{300, Presence::kHeartbeat, data}},
      {"presence-reset", PresenceRequest{300, Presence::kReset, {}}},
      {"presence-update", PresenceRequest{300, Presence::kUpdate, data}},
      {"presence-query", PresenceRequest{300, Presence::kQuery, data}},
      {"presence-reply", PresenceReply{300, true, data}},
  };
}

inline std::map<std::string, std::variant<replica::Hello, Refusal>> sample_greetings() {
  const replica::Hello hello{.from = NodeId(1),
                             .to = NodeId(2),
                             .cluster_id = counting_from(0x80),
                             .incarnation = counting_from(0x10),
                             .run_id = 300,
                             .log_end = Index(400),
                             .term = Term(5),
                             .committed = {Term(4), Index(600)},
                             .priority = 7,
                             .log_lost = true,
                             .bound = false,
                             .client_address = "a:1",
                             .peer_address = "b:2",
                             .replaces = NodeId(8),
                             .members = {NodeId(1), NodeId(2), NodeId(3)},
                             .levels = {kFirstLevel, kFifthLevel}};
  replica::Hello probe;  // see node/peers/cluster_probe.hpp
  probe.from = hello.from;
  probe.bound = true;
  probe.levels = hello.levels;
  const auto refusal = [](ErrorCode code) { return Refusal{refusal_code(code), "reason"}; };
  return {
      {"hello", hello},
      {"probe", probe},
      // The first three are also the answers to a probe.
      {"refusal-wrong-identity", refusal(ErrorCode::kWrongIdentity)},
      {"refusal-busy", refusal(ErrorCode::kBusy)},
      {"refusal-not-found", refusal(ErrorCode::kNotFound)},
      {"refusal-version", refusal(ErrorCode::kVersionMismatch)},
      {"refusal-malformed", refusal(ErrorCode::kCorruption)},
      {"refusal-superseded", refusal(ErrorCode::kSuperseded)},
  };
}

}  // namespace kvcluster::wire
