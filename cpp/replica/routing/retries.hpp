// Decides whether a write may wait for another attempt, and for how long. The writes wait in the
// Forwarder. How long they wait for a leader depends on their client (ClientWait).
#pragma once

#include "replica/context/context.hpp"
#include "replica/routing/forwarder.hpp"
#include "replica/routing/unrouted_writes.hpp"

namespace kvcluster::replica {

class Retries {
 public:
  Retries(const Context& context, Forwarder& forwarder, UnroutedWrites& unrouted)
      : context_(context), forwarder_(forwarder), unrouted_(unrouted) {}

  // Queues the write or fails it. Requires: no earlier attempt of the write can be applied.
  void retry(QueuedWrite write);
  // Like retry(), for a write that this node has already forwarded, and that needs no new space.
  void requeue(QueuedWrite write);
  // Like retry(), for a write that the node `by` has declined or has never received.
  void on_declined(NodeId by, QueuedWrite write);
  void on_role_changed() { backoff_until_ = {}; }
  [[nodiscard]] bool is_backing_off() const { return context_.now < backoff_until_; }

  // Fails the writes whose wait is over.
  void expire();
  [[nodiscard]] Instant next_deadline() const;

 private:
  [[nodiscard]] Instant extended_if_led(Instant deadline) const;
  [[nodiscard]] Instant next_expiry() const;

  Context context_;
  Forwarder& forwarder_;
  UnroutedWrites& unrouted_;
  Instant backoff_until_{};      // of forwarding
  Instant next_client_check_{};  // when the waiting clients are asked again
};

}  // namespace kvcluster::replica
