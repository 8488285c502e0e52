// Decides whether a write may wait for another attempt, and for how long. How long it waits
// for a leader depends on its client (ClientWait).
#pragma once

#include "replica/context/context.hpp"
#include "replica/routing/sent_writes.hpp"
#include "replica/routing/unrouted_writes.hpp"

namespace kvcluster::replica {

class Retries {
 public:
  Retries(const Context& context, UnroutedWrites& unrouted, WaitingWrites& waiting,
          SentWrites& sent)
      : context_(context), unrouted_(unrouted), waiting_(waiting), sent_(sent) {}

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
  UnroutedWrites& unrouted_;
  WaitingWrites& waiting_;
  SentWrites& sent_;
  Instant backoff_until_{};      // of forwarding
  Instant next_client_check_{};  // when the waiting clients are asked again
};

}  // namespace kvcluster::replica
