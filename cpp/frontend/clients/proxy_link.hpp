// The node's end of a proxy's link (wire/link.hpp). Each channel becomes a Socket of Clients, so
// limits, protected mode and the time to log in apply to it as to a connection.
//
// The kernel reports the hang-up of a direct connection ahead of its input, but on a link it is a
// later message. If a fault may have delayed the input, the node therefore runs none of it until
// the proxy has sent an echo. The clients that have hung up by then have abandoned their writes.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "frontend/clients/connected_client.hpp"
#include "wire/link.hpp"

namespace kvcluster::frontend {

class Clients;  // NOLINT(cppcoreguidelines-virtual-class-destructor): Clients is final

// It must exist until is_finished(), because its channels outlive the connection.
class ProxyLink final : public wire::Link {
 public:
  // check() must be called this often.
  static constexpr Duration kCheckInterval = std::chrono::seconds(1);

  ProxyLink(Clients& clients, ClientHost& host, std::unique_ptr<Socket> socket, Instant opened_at);

  // The events of `socket`.
  void on_input(BytesView bytes);
  void on_drained();
  void announce_busy();
  // Closes the connection. The channels still deliver the input that has arrived.
  void close();
  // Closes the connection without any event.
  void abandon() { socket_.reset(); }

  // Runs the events that a Socket must not report from within its methods.
  void poll();
  [[nodiscard]] bool needs_poll() const { return !due_.empty(); }
  // Enforces the timeouts.
  void check(Instant now);
  [[nodiscard]] const std::string& source() const { return source_; }
  [[nodiscard]] bool is_finished() const { return socket_ == nullptr && size() == 0; }
  [[nodiscard]] bool is_unused() const { return socket_ != nullptr && size() == 0 && !is_reading_; }

 private:
  class Stream;

  void on_output() override;
  void on_open(std::uint64_t id) override;
  void on_stop() override;
  void on_probe() override { is_probed_ = is_report_due_ = true; }
  void request_echo_if_delayed(Instant now);
  [[nodiscard]] Stream* stream(std::uint64_t id) const;

  Clients& clients_;
  ClientHost& host_;
  std::unique_ptr<Socket> socket_;  // null once it is closed
  const std::string remote_ = socket_->remote();
  const std::string local_{socket_->local()};
  const std::string source_ = socket_->source();
  std::vector<std::uint64_t> due_;   // the channels for poll()
  std::vector<std::uint64_t> held_;  // the channels that wait for the echo
  Instant heard_at_;
  Instant delayed_since_{};        // heard_at_ before the latest request for an echo
  std::uint64_t login_rules_ = 0;  // AccessControl::login_rules() at the last check()
  int unused_checks_ = 0;
  bool is_probed_ = false;
  bool is_report_due_ = false;
  bool is_stopping_ = false;
  bool is_reading_ = false;
  bool is_paused_ = false;
};

}  // namespace kvcluster::frontend
