// The type byte and the field order of each peer message. The encoder and the decoder both follow
// these lists. peer_message_codec.cpp has the encoding of each field. Type numbers are never
// reused, and 31 is retired. tests/data/peer-protocol.txt has an encoding of each type.
#pragma once

#include <concepts>
#include <cstdint>
#include <tuple>
#include <type_traits>

#include "replica/peer_message.hpp"

namespace kvcluster::wire {

template <typename... Fields>
struct Layout {
  explicit Layout(std::uint8_t type_in, Fields&... fields_in)
      : type(type_in), fields(fields_in...) {}

  std::uint8_t type;
  std::tuple<Fields&...> fields;
};

// Matches Message and const Message.
template <typename T, typename Message>
concept Is = std::same_as<std::remove_const_t<T>, Message>;

// Raft messages have the sender, the recipient and the term between the type and these fields.
auto layout(Is<raft::RequestVote> auto& m) { return Layout(1, m.last_log, m.pre_vote, m.transfer); }
auto layout(Is<raft::VoteReply> auto& m) { return Layout(2, m.pre_vote, m.granted, m.for_term); }
auto layout(Is<raft::AppendEntries> auto& m) {
  return Layout(3, m.prev, m.commit_index, m.read_round, m.entries);
}
auto layout(Is<raft::AppendReply> auto& m) {
  return Layout(4, m.success, m.index, m.hint, m.read_round, m.lease_duration, m.storage_full);
}
auto layout(Is<raft::InstallSnapshot> auto& m) {
  return Layout(5, m.last, m.configuration, m.offset, m.done, m.read_round, m.data);
}
auto layout(Is<raft::SnapshotReply> auto& m) {
  return Layout(6, m.last, m.next_offset, m.installed, m.refused, m.read_round);
}
auto layout(Is<raft::TimeoutNow> auto& /*m*/) { return Layout<>(7); }

auto layout(Is<replica::Forward> auto& m) { return Layout(16, m.id, m.term, m.request); }
auto layout(Is<replica::ConnectionForward> auto& m) {
  return Layout(33, m.id, m.term, m.request, m.connection);
}
auto layout(Is<replica::AwaitedForward> auto& m) {
  return Layout(39, m.id, m.term, m.request, m.connection);
}
auto layout(Is<replica::ForwardReply> auto& m) {
  return Layout(17, m.id, m.outcome, m.index, m.reply);
}
auto layout(Is<replica::ExecutionReport> auto& m) { return Layout(36, m.id, m.time); }
auto layout(Is<replica::ReadIndexRequest> auto& m) { return Layout(30, m.id); }
auto layout(Is<replica::ReadIndexReply> auto& m) {
  return Layout(32, m.id, m.index, m.durable.leader, m.durable.followers, m.time);
}
auto layout(Is<replica::ChecksumReport> auto& m) { return Layout(18, m.index, m.history, m.state); }
auto layout(Is<replica::ChecksumVerdict> auto& m) {
  return Layout(19, m.index, m.history, m.state);
}
auto layout(Is<replica::GenesisOffer> auto& m) {
  return Layout(20, m.genesis, m.floor, m.configuration);
}
auto layout(Is<replica::ClockReport> auto& m) {
  return Layout(21, m.term, m.time, m.synchronized, m.wall, m.is_leader, m.is_receiving);
}
auto layout(Is<replica::JoinRequest> auto& m) { return Layout(22, m.member); }
auto layout(Is<replica::UsageReport> auto& m) { return Layout(34, m.hashes); }
auto layout(Is<replica::TimeUsed> auto& m) { return Layout(35, m.time_us); }
auto layout(Is<replica::ContactReport> auto& m) {
  return Layout(37, m.term, m.sequence, m.absence, m.served_until, m.served_before_term,
                m.is_ongoing);
}
auto layout(Is<replica::ContactAck> auto& m) {
  return Layout(38, m.term, m.sequence, m.served_until);
}
auto layout(Is<replica::DelayProbe> auto& m) { return Layout(40, m.round); }
auto layout(Is<replica::DelayReply> auto& m) {
  return Layout(41, m.round, m.load.processor_us, m.load.peer_bytes, m.finds_slow);
}
auto layout(Is<replica::Busy> auto& m) { return Layout(23, m.elapsed_ms); }
auto layout(Is<replica::PresenceRequest> auto& m) { return Layout(28, m.sequence, m.kind, m.body); }
auto layout(Is<replica::PresenceReply> auto& m) {
  return Layout(29, m.sequence, m.in_sync, m.answer);
}

}  // namespace kvcluster::wire
