// Records the latest forwarded write of each connection that may have executed. An earlier write of
// that connection must not be retried, because it would take effect out of order.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "replica/context/origin.hpp"

namespace kvcluster::replica {

class LastCommands {
 public:
  // Records older than `retention` may be discarded. `retention` must be at least as long as a
  // request can stay pending, so that a record outlives all earlier requests of its connection.
  explicit LastCommands(Duration retention) : retention_(retention) {}

  // Commands may be added out of order.
  void add(const Origin& origin) {
    std::uint64_t& newest = newer_[origin.connection_key()];
    newest = std::max(newest, origin.sequence);
  }
  // Discards old records. Call it once per event loop iteration, after expiring requests.
  void prune(Instant now) {
    if (now < next_rotation_) return;
    older_ = std::exchange(newer_, {});
    next_rotation_ = now + retention_;
  }

  // Returns true if the connection has a recorded command that arrived after `earlier`.
  [[nodiscard]] bool has_later_command(const Origin& earlier) const {
    return std::ranges::any_of(std::array{&newer_, &older_}, [&](const Sequences* sequences) {
      const auto found = sequences->find(earlier.connection_key());
      return found != sequences->end() && found->second > earlier.sequence;
    });
  }

 private:
  using Sequences = absl::flat_hash_map<Origin::ConnectionKey, std::uint64_t>;

  Duration retention_;
  Instant next_rotation_{};
  // add() writes to newer_. Once per retention period, prune() discards older_ and replaces it with
  // newer_, so records need no timestamps. No result depends on the iteration order of the maps.
  Sequences newer_;
  Sequences older_;
};

}  // namespace kvcluster::replica
