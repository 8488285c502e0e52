// RequestVote and its reply (dissertation, 3.4, 3.6.1, 4.2.3, 9.6).
#include <algorithm>
#include <tuple>

#include "base/mutant.hpp"
#include "raft/core_impl.hpp"

namespace kvcluster::raft {

void Core::Impl::receive_vote_request(const Message& message, const RequestVote& request) {
  // The leader asks for votes only after it has stepped down. Its other messages, such as declined
  // writes, could otherwise keep this node from granting the vote that a bare majority needs.
  if (message.from == leader && message.term > term) leader = kNoNode;
  if (request.pre_vote) {
    handle_pre_vote(message.from, message.term, request);
    return;
  }
  // A server with an active leader ignores the request and does not adopt its term, unless the
  // request is part of a leadership transfer (4.2.3, 3.10).
  if (message.term > term && config.check_quorum && !request.transfer && has_active_leader()) {
    trace(Trace::Kind::kVoteRefused, message.from, 0, "the leader is still active");
    return;
  }
  if (message.term >= term && !request.transfer && has_lease_promise()) {
    trace(Trace::Kind::kVoteRefused, message.from, 0, "the leader may hold a lease");
    return;
  }
  if (message.term > term) become_follower(message.term, kNoNode, "a candidate has a newer term");
  if (message.term < term) {
    trace(Trace::Kind::kVoteRefused, message.from, 0, "stale term");
    send_reply(message.from, VoteReply{.for_term = message.term});
    return;
  }
  handle_vote(message.from, request);
}

const char* Core::Impl::vote_rejection_reason(EntryId last_log) const {
  // Vote even if this node is not a voter. The candidate may have a newer configuration (4.2.2).
  if (configuration().members.empty()) return "this node has lost its configuration";
  bool is_behind = last_log < log.last();
  if (mutated(Mutant::kVoteForStaleLog)) is_behind = false;
  if (is_behind) return "candidate's log is behind";
  if (mutated(Mutant::kRepairFloorIgnored)) return nullptr;
  // This node has lost acknowledged entries, so the candidate must have them.
  if (repair_floor && last_log < *repair_floor) return "candidate's log lacks acknowledged entries";
  return nullptr;
}

void Core::Impl::handle_pre_vote(NodeId from, Term for_term, const RequestVote& request) {
  const char* rejection = vote_rejection_reason(request.last_log);
  if (for_term <= term) rejection = "stale term";
  if (has_lease_promise()) rejection = "the leader may hold a lease";
  if (has_active_leader()) rejection = "the leader is still active";
  const bool granted = rejection == nullptr;
  if (granted) {
    trace(Trace::Kind::kVoteGranted, from, 0, "pre-vote");
  } else {
    trace(Trace::Kind::kVoteRefused, from, 0, rejection);
  }
  send_reply(from, VoteReply{.pre_vote = true, .granted = granted, .for_term = for_term});
  // To avoid a split vote, the lower-ranked of two pre-candidates withdraws.
  const auto rank = [this](NodeId id, EntryId last) {
    return std::tuple(last, priority_of(id), id);
  };
  if (granted && role() == Role::kPreCandidate &&
      rank(from, request.last_log) > rank(config.self, log.last())) {
    become_follower(term, kNoNode, "yielded to another pre-candidate");
  }
}

void Core::Impl::handle_vote(NodeId from, const RequestVote& request) {
  const char* rejection = vote_rejection_reason(request.last_log);
  if (role() != Role::kFollower || leader != kNoNode)
    rejection = "this term already has a leader or candidate";
  if (voted_for != kNoNode && voted_for != from) rejection = "already voted in this term";
  const bool granted = rejection == nullptr;
  if (granted) {
    trace(Trace::Kind::kVoteGranted, from, 0, "vote");
    if (voted_for == kNoNode) set_hard_state(term, from);
    restart_election_timer();
  } else {
    trace(Trace::Kind::kVoteRefused, from, 0, rejection);
  }
  if (mutated(Mutant::kVoteNotDurable)) {
    send_now(from, VoteReply{.granted = granted, .for_term = term});
    return;
  }
  send_reply(from, VoteReply{.granted = granted, .for_term = term});
}

void Core::Impl::receive(NodeId from, const VoteReply& reply) {
  if (reply.pre_vote) {
    if (role() != Role::kPreCandidate || reply.for_term != term.next()) return;
  } else {
    if (role() != Role::kCandidate || reply.for_term != term) return;
  }
  if (is_voter(from)) count_vote(from, reply.granted);
}

}  // namespace kvcluster::raft
