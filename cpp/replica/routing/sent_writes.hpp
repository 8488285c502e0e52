// The writes that this node has forwarded to a leader, until their outcome is known.
//
// A write is retried only if it was definitely not applied. Usually the leader's reply says so. A
// write is *tagged* if its log entry identifies this node (kv/codec/command_entry.hpp). If no reply
// can arrive, a tagged write is *in doubt*, and the log decides its outcome. If this node applies
// the write, it has the reply. The write was lost if this node first applies either of these:
//
//   - An entry of a later term. A leader appends a write only in the term it was sent for.
//   - A fence that this node sent later. Links preserve order, a new link closes the old one, and
//     the leader never lets a fence overtake a write.
//
// If any other write gets no reply, its outcome is unknown.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "replica/context/context.hpp"
#include "replica/peer_message.hpp"
#include "replica/routing/waiting_writes.hpp"

namespace kvcluster::replica {

class SentWrites {
 public:
  // IDs count up from `first_id`, which must differ after each restart. Otherwise a late reply to a
  // previous process could match a new request.
  explicit SentWrites(std::uint64_t first_id = 1) : first_id_(first_id), next_id_(first_id) {}

  [[nodiscard]] bool empty() const { return sent_.empty(); }
  [[nodiscard]] bool has_in_doubt() const { return in_doubt_ > 0; }
  // Returns the connections that must not send yet, to preserve their write order. A connection
  // is blocked if one of its writes may still need a retry, because it is in doubt or was sent to
  // another leader. It is also blocked if a retry is waiting while a later write is in flight.
  [[nodiscard]] Connections blocked_connections(const Leadership& leader,
                                                const WaitingWrites& waiting) const;

  // Builds the message for `to`, and tracks the write until its reply or `deadline`.
  [[nodiscard]] Forward send(const Leadership& to, QueuedWrite write, Instant deadline);
  // Sets QueuedWrite::is_late for the sent writes that `predicate` selects.
  void mark_late(absl::FunctionRef<bool(const QueuedWrite&)> predicate) {
    for (auto& [id, sent] : sent_) sent.write.is_late |= predicate(sent.write);
  }
  // Removes and returns the write that a reply refers to, or nullopt if it is no longer pending.
  [[nodiscard]] std::optional<QueuedWrite> take_replied(NodeId from, std::uint64_t forward_id);
  // Removes and returns, in order, the writes sent to a disconnected peer. Tagged writes remain
  // and are marked as in doubt.
  [[nodiscard]] std::vector<QueuedWrite> take_sent_to(NodeId peer);
  // Like take_sent_to(), but for the writes sent to any leader other than `leader`.
  [[nodiscard]] std::vector<QueuedWrite> take_sent_to_others(const Leadership& leader);
  // Marks a write whose outcome the leader does not know. Returns false if it is not a pending
  // tagged write.
  [[nodiscard]] bool mark_in_doubt(NodeId from, std::uint64_t forward_id);

  // Returns the client of a pending write, or nullptr.
  [[nodiscard]] Origin* find(Term term, std::uint64_t forward_id);
  [[nodiscard]] const QueuedWrite* find_sent_to(NodeId peer, std::uint64_t forward_id) const;
  void set_execution_time(NodeId from, const ExecutionReport& report);
  // Removes and returns the write whose entry was applied, or nullopt if it is no longer pending.
  [[nodiscard]] std::optional<QueuedWrite> take_applied(Term term, std::uint64_t forward_id);
  // Removes and returns, in order, the in-doubt writes sent before the fence that was applied.
  [[nodiscard]] std::vector<QueuedWrite> take_skipped(Term term, std::uint64_t forward_id);
  // Removes and returns, in order, the writes sent for earlier terms. Call it when the first
  // entry of `term` is applied. Does nothing unless they include a tagged write, because the former
  // leader may still reply.
  [[nodiscard]] std::vector<QueuedWrite> take_sent_before(Term term);
  // Returns a *fence*, or nullopt if no write sent to `leader` is in doubt. A fence is an empty
  // write. Once it is applied, any earlier write that is still in doubt is known to be lost.
  [[nodiscard]] std::optional<Forward> fence(const Leadership& leader);
  // Untags all sent writes, because an installed snapshot may include any of them. Removes and
  // returns those that were in doubt.
  [[nodiscard]] std::vector<QueuedWrite> on_snapshot_installed();

  // Removes and returns the sent writes that have timed out.
  [[nodiscard]] std::vector<QueuedWrite> take_expired(Instant now);
  [[nodiscard]] Instant next_deadline() const;

  [[nodiscard]] std::size_t size() const { return sent_.size(); }

 private:
  struct Sent {
    Leadership to;
    QueuedWrite write;
    Instant deadline;
    bool in_doubt = false;  // Invariant: only a tagged write is in doubt.
  };
  using SentById = std::map<std::uint64_t, Sent>;
  [[nodiscard]] QueuedWrite take(SentById::iterator it);
  [[nodiscard]] bool mark_in_doubt(Sent& sent);
  template <typename Predicate>
  [[nodiscard]] std::vector<QueuedWrite> take_sent_if(Predicate&& predicate);

  // Keyed by forward ID, which is the send order. Invariant: all writes are from local clients.
  SentById sent_;
  std::size_t in_doubt_ = 0;  // Invariant: counts the in-doubt writes in sent_.
  std::uint64_t first_id_;
  std::uint64_t next_id_;
};

}  // namespace kvcluster::replica
