// A connection through the proxy that may close, or fail a command, only at one of the limits that
// docs/reference/proxy.md states.
//
// Not thread-safe.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>

#include "testing/sim/proxy/feed.hpp"
#include "testing/sim/proxy/service_record.hpp"

namespace kvcluster::sim {

class CheckedConnection {
 public:
  CheckedConnection(const World& world, ServiceRecord& service, const SimulatedProxy& proxy,
                    const RespClient& client, std::shared_ptr<SimulatedProxy::Connection> end);

  // These enclose each pipeline.
  void on_sent();
  void on_answered();
  // From now on, a move needs the history of messages.
  void on_subscribed() { has_subscribed_ = true; }
  // Reports an error or a close that no limit explains. `command` is empty if none is in flight.
  void check(const Words& command, const Response& response) const;

  [[nodiscard]] const SimulatedProxy::Connection& end() const { return *end_; }
  [[nodiscard]] const SimulatedProxy& proxy() const { return proxy_; }
  // Returns the node that sent the last output, or nullptr if the connection has left it since.
  [[nodiscard]] Host* replier() const;
  // The time at which that node got the last pipeline, at the earliest.
  [[nodiscard]] Instant replier_asked_at() const {
    return std::max(sent_at_, end_->replier_attached_at());
  }
  // Returns true if the configuration or the feature level keeps it from moving.
  [[nodiscard]] bool is_unprotected() const;
  // Returns true if the next node only gives it its replies in flight, and then closes it.
  [[nodiscard]] bool is_ending_after_move() const {
    return is_unprotected() && end_->replier_attached_at() > sent_at_;
  }
  // Returns true if the proxy may have passed data on without keeping it.
  [[nodiscard]] bool has_exceeded_memory() const;

 private:
  [[nodiscard]] Instant now() const { return world_.scheduler.now(); }
  [[nodiscard]] Host* host() const;
  [[nodiscard]] bool lacks_history() const;
  [[nodiscard]] bool may_close() const;
  [[nodiscard]] bool may_fail(const Words& command, const Response& response) const;

  const World& world_;
  ServiceRecord& service_;
  const SimulatedProxy& proxy_;
  const RespClient& client_;
  std::shared_ptr<SimulatedProxy::Connection> end_;
  Instant opened_at_;
  Instant sent_at_;
  std::uint64_t released_;  // proxy::Counters::released before the last answered pipeline
  std::uint64_t released_at_send_ = 0;
  Index reached_;  // a move needs no record of this entry or of earlier ones
  Index applied_at_send_;
  bool is_in_flight_ = false;
  bool has_subscribed_ = false;
};

}  // namespace kvcluster::sim
