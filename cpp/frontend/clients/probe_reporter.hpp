// Answers the probes of proxies.
//
// A linearizable read needs the leader, a majority and this node's own progress. The node starts at
// most one per round for all proxies, and reports its waiting time without waiting for it.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <optional>

#include "frontend/handler/parts.hpp"
#include "frontend/reply/reply_queue.hpp"
#include "wire/probe_report.hpp"

namespace kvcluster::frontend {

class ProbeReporter {
 public:
  static constexpr std::uint64_t kRequestId = kUnawaitedRequestId + 1;

  // `parts` must outlive this object.
  explicit ProbeReporter(Parts& parts) : parts_(parts) {}

  // Returns an encoded wire::ProbeReport.
  [[nodiscard]] Bytes report(BytesView client_check, bool is_stopping);
  void complete(const replica::Completion& completion);
  // Called when the node has discarded its pending requests.
  void forget_request() { is_reading_ = false; }

 private:
  void begin_round(Instant now);

  Parts& parts_;
  wire::ProbeReport report_;  // of this round
  Instant round_began_at_{};
  Instant next_round_ = Instant::min();
  Duration processor_time_{};             // when the round began
  std::optional<Instant> waiting_since_;  // A failed read does not end the wait.
  Duration last_wait_{};
  Instant last_wait_ended_at_{};
  Duration shortest_wait_{};  // which the distance to the leader explains
  NodeId leader_;             // of shortest_wait_
  bool is_reading_ = false;
};

}  // namespace kvcluster::frontend
