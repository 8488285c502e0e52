#include "node/stall_reporter.hpp"

#include <chrono>
#include <cstdint>

namespace kvcluster::node {

Instant StallReporter::report_progress() {
  ports_.observer.on_progress();
  const Instant now = ports_.machine.now();
  if (!began_at_) began_at_ = now;
  if (now - announced_at_.value_or(*began_at_) >= interval_) announce_busy();
  return now;
}

// Work reports its progress every few milliseconds, or announces a step that cannot. A longer gap
// than the peers would excuse is a pause of the process or a hung disk.
void StallReporter::check_for_interruption(Instant now) {
  const Duration max_gap = announced_at_ ? raft::Config().disk_stall_timeout
                                         : interval_ + replica::ServiceState::kMinOutage;
  was_interrupted_ |= now - announced_at_.value_or(*began_at_) > max_gap;
}

void StallReporter::announce_busy() {
  const Instant now = ports_.machine.now();
  if (!began_at_) began_at_ = now;
  check_for_interruption(now);
  announced_at_ = now;
  ports_.observer.on_busy();
  const replica::Replica* const replica = ports_.peers.local().replica();
  if (replica == nullptr) return;
  const replica::Busy busy{
      static_cast<std::uint32_t>((now - *began_at_) / std::chrono::milliseconds(1))};
  for (const NodeId peer : replica->peers_awaiting_heartbeats()) {
    if (ports_.peers.table()[peer].introduced) ports_.network.send_immediately(peer, busy);
  }
}

void StallReporter::finish() {
  replica::Replica* const replica = ports_.peers.local().replica();
  if (replica != nullptr && stalled()) {
    const Instant now = ports_.machine.now();
    check_for_interruption(now);
    replica->resumed(now, now - *began_at_, was_interrupted_);
  }
  began_at_.reset();
  announced_at_.reset();
  was_interrupted_ = false;
}

}  // namespace kvcluster::node
