// The proxy's end of a link (wire/link.hpp), apart from its socket. It measures the delay of its
// probes, which travel with the bytes of the clients. At most one probe is unanswered.
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>

#include "base/delay_comparison.hpp"
#include "proxy/check_result.hpp"
#include "proxy/stream.hpp"
#include "wire/link.hpp"
#include "wire/probe_report.hpp"

namespace kvcluster::proxy {

// What one round has measured of a node.
struct Measurement {
  DelayComparison::Sample sample;
  Duration silence{};  // see ProbedLink::silence()
};

// The caller of any method that takes a time must keep the link alive during the call.
class ProbedLink : public wire::Link {
 public:
  // Must precede all other calls. A link for a node of version 0.8.0 is not probed.
  // `on_result` follows each change of result(), and the loss of the connection.
  void start(bool is_probed, std::function<void(Instant)> on_result, Instant now);
  // Ends a round, and sends the next probe unless the last one is unanswered.
  [[nodiscard]] Measurement next_round(Instant now);
  // Resets the connection and the channels, without calling `on_result`.
  void close();

  // The time for which the link has owed an answer and has delivered nothing, less its shortest
  // round trip. It is zero while the node has announced long work.
  [[nodiscard]] Duration silence(Instant now) const;
  // The last answer, or why the link has closed without any.
  [[nodiscard]] const std::optional<CheckResult>& result() const { return result_; }
  [[nodiscard]] Instant result_at() const { return heard_at_; }
  [[nodiscard]] Instant dialed_at() const { return dialed_at_; }
  // It stays true after the link has closed.
  [[nodiscard]] bool has_connected() const { return has_connected_; }
  [[nodiscard]] bool is_closed() const { return is_closed_; }

 protected:
  // The events of the socket. None may happen before start() or after close().
  void on_connected(Instant now);
  void on_input(BytesView bytes, Instant now);
  void on_sent(std::size_t bytes) { carried_bytes_ += bytes; }
  // `outcome` is kRejected if the connection was established.
  void on_closed(Outcome outcome, std::string detail, Instant now);

 private:
  // Closes the socket, and discards what the kernel has not sent.
  virtual void reset_socket() = 0;
  void on_report(BytesView encoded) override;
  void on_busy() override;
  void send_probe(Instant now);

  std::function<void(Instant)> on_result_;
  std::optional<CheckResult> result_;
  Refusal refusal_;
  wire::ProbeReport report_;  // the last one
  Instant dialed_at_{};
  std::optional<Instant> probed_at_;  // of the unanswered probe
  Instant heard_at_{};
  Instant busy_until_{};
  Instant progress_at_{};  // when the node had last applied entries or finished long work
  Duration delay_{};       // of the last answer
  std::optional<Duration> shortest_round_trip_;
  std::size_t carried_bytes_ = 0;  // since the last probe was sent
  bool has_new_result_ = false;
  bool has_connected_ = false;
  bool is_closed_ = false;
};

}  // namespace kvcluster::proxy
