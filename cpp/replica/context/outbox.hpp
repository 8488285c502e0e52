// Collects the Output of one event loop iteration. Votes and acknowledgements stay here
// until the log writes that they depend on are durable.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "kv/machine/state_machine.hpp"
#include "replica/context/origin.hpp"
#include "replica/output.hpp"

namespace kvcluster::replica {

using Outcome = Completion::Outcome;

class Outbox {
 public:
  // Receives each completion of a write with Origin::is_sequenced, and the size of its reply.
  using WriteObserver = std::function<void(const Origin&, Outcome, Index, std::size_t)>;

  Outbox(WriteObserver on_write_completed, const kv::StateMachine& state)
      : on_write_completed_(std::move(on_write_completed)), state_(state) {}

  // Takes the messages, the storage work and the trace out of `effects`.
  void add(raft::Effects& effects);
  // Releases the messages of all persist batches up to `sequence`.
  void on_persisted(std::uint64_t sequence);
  // Returns the sequence number of the last batch whose messages are held, or 0.
  [[nodiscard]] std::uint64_t last_held_batch() const {
    return held_.empty() ? 0 : held_.back().first;
  }
  // Returns true if messages of a batch up to `sequence` are still held.
  [[nodiscard]] bool holds_messages_of(std::uint64_t sequence) const {
    return !held_.empty() && held_.front().first <= sequence;
  }

  void send(NodeId to, PeerMessage message) { out_.messages.push_back({to, std::move(message)}); }

  // These methods reply to a local client, or to the peer that forwarded the request.
  void reply(const Origin& origin, kv::Reply result, Index index = {});
  void refuse(const Origin& origin, kv::Reply error);
  void refuse(const Origin& origin, std::string error) {
    refuse(origin, kv::Reply::error(std::move(error)));
  }
  // Completes a request without a result. Requires: `outcome` is kUncertain, kNotLeader or
  // kNoLeader.
  void report_outcome(const Origin& origin, Outcome outcome, Index index = {});

  // Sends the execution time of a forwarded write to its node.
  void report_execution(const Origin& origin);

  void reserve_replies(std::size_t count) {
    out_.completions.reserve(out_.completions.size() + count);
  }
  // Returns the memory used by this iteration's replies to local clients.
  [[nodiscard]] std::size_t reply_bytes() const { return reply_bytes_; }
  [[nodiscard]] Output take();
  // Returns the followers that cannot pass on a reply until they learn the commit index.
  [[nodiscard]] std::set<NodeId> take_awaiting_commit() {
    return std::exchange(awaiting_commit_, {});
  }

 private:
  void send_all(std::vector<raft::Message>& messages);
  void complete(const Origin& local, Outcome outcome, Index index, kv::Reply&& reply,
                std::size_t reply_bytes = 0);

  WriteObserver on_write_completed_;
  const kv::StateMachine& state_;
  Output out_;
  std::size_t reply_bytes_ = 0;
  std::set<NodeId> awaiting_commit_;
  std::vector<std::pair<std::uint64_t, std::vector<raft::Message>>> held_;  // by batch sequence
};

}  // namespace kvcluster::replica
