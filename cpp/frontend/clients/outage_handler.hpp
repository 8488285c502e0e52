// Makes an outage look like one of the two failures of a single Redis, which are a pause and a
// restart. It acts on the node's replica::ServiceState:
//
//   state                     action
//   an outage has ended       ignores the remaining input of the clients that have hung up, and
//                             holds an idle connection's next write until a hang-up could follow it
//   a long absence has ended  answers the committed writes of the old connections, closes those
//                             connections, and returns the unconfirmed pops
//   no leader for 5 seconds   closes the subscribers and watchers
//   the node is unavailable   closes the Redis clients, and returns the unconfirmed pops
//   a request has failed      returns the unconfirmed pops, because its worker may drop a job
//
// A committed write gets no reply if the node needs a snapshot or over 2 seconds to apply it.
//
// Invariant: no input is parsed between the end of an outage and these actions.
//
// Thread-safety: none.
#pragma once

#include <absl/functional/function_ref.h>

#include <optional>

#include "frontend/clients/client_log.hpp"
#include "frontend/clients/connected_client.hpp"
#include "frontend/clients/subscribers.hpp"

namespace kvcluster::frontend {

class OutageHandler {
 public:
  // The arguments must outlive this object.
  OutageHandler(ClientHost& host, Parts& parts, Subscribers& subscribers, ClientLog& log)
      : host_(host), parts_(parts), subscribers_(subscribers), log_(log) {}

  // Called before each Node::iterate(), which runs at least four times a second.
  void poll(Instant now);
  // Handles an outage that has just ended. Must precede the parsing of any input.
  void check_for_recovery();
  // The connection may have waited in the kernel's queue during an outage.
  void on_accepted(ConnectedClient& client);
  // Must precede the parsing of the client's input.
  void on_input(ConnectedClient& client);
  void on_closed(const ConnectedClient& client);
  // A request has failed. `wait` describes its client.
  void on_request_failed(const replica::Completion& completion, replica::ClientWait wait);
  // Returns unconfirmed pops to their queues, and closes their connections. A stream keeps its pop
  // if it resumes within `move_wait`.
  void return_pops(Duration move_wait = replica::ServiceState::kRedeliveryWait);

 private:
  void for_each_client(absl::FunctionRef<void(ConnectedClient&)> action);
  void act_as_restarted();
  void await_hang_up(ConnectedClient& client);
  void report_dropped_write();
  void close_redis_clients(Instant now);

  ClientHost& host_;
  Parts& parts_;
  const NodeView& view_ = parts_.view;
  Subscribers& subscribers_;
  ClientLog& log_;
  Instant handled_outage_ = Instant::min();
  Instant handled_absence_ = Instant::min();
  std::optional<Instant> next_closing_;      // set while the node is unavailable
  Instant drain_deadline_ = Instant::max();  // of the connections from before a long absence
};

}  // namespace kvcluster::frontend
