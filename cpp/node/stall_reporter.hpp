// Prevents spurious elections while long-running work blocks the event loop. The peers receive Busy
// messages instead of heartbeats, and the replica then excludes the stall from its timers.
#pragma once

#include <optional>

#include "base/time.hpp"
#include "kv/meter.hpp"
#include "node/ports.hpp"

namespace kvcluster::node {

class StallReporter final : public kv::ProgressReporter {
 public:
  // `ports` outlives this object.
  StallReporter(const Ports& ports, Duration heartbeat_interval)
      : ports_(ports), interval_(heartbeat_interval / 2) {}

  Instant report_progress() override;
  void announce_busy() override;
  // Whether a stall was announced since the last finish().
  [[nodiscard]] bool stalled() const { return announced_at_.has_value(); }
  // Marks the end of the work, and reports any announced stall to the replica.
  void finish();

 private:
  void check_for_interruption(Instant now);

  const Ports& ports_;
  Duration interval_;
  std::optional<Instant> began_at_;
  std::optional<Instant> announced_at_;
  bool was_interrupted_ = false;
};

}  // namespace kvcluster::node
