// Tracks a job whose duration grows with the data, such as a snapshot transfer, and logs its
// progress and the time left every 10 seconds. A shorter job logs nothing.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "base/time.hpp"
#include "node/event_log.hpp"

namespace kvcluster::node {

class JobProgress {
 public:
  // `name` begins each log line, for example "startup check".
  JobProgress(std::string name, Instant now)
      : name_(std::move(name)), started_at_(now), updated_at_(now), logged_at_(now) {}

  // `done` and `total` have the same, arbitrary unit. `total` may be an estimate.
  void update(EventLog& log, Instant now, std::uint64_t done, std::uint64_t total);

  [[nodiscard]] const std::string& name() const { return name_; }
  // Is at most 99, because the job is still running.
  [[nodiscard]] std::uint64_t percent() const;
  // Assumes the average speed so far. Is unknown until the job has advanced.
  [[nodiscard]] std::optional<std::uint64_t> seconds_left() const;
  // Returns a line such as "backup 3: 40% done, about 12 min left".
  [[nodiscard]] std::string text() const;

 private:
  std::string name_;
  Instant started_at_;
  Instant updated_at_;
  Instant logged_at_;
  std::uint64_t done_ = 0;
  std::uint64_t total_ = 1;  // Invariant: done_ < total_
};

}  // namespace kvcluster::node
