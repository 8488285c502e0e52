#include "node/job_progress.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cmath>

namespace kvcluster::node {

void JobProgress::update(EventLog& log, Instant now, std::uint64_t done, std::uint64_t total) {
  constexpr auto kInterval = std::chrono::seconds(10);
  updated_at_ = now;
  done_ = done;
  total_ = std::max(total, done + 1);
  const auto left = seconds_left();
  if (!left || now - logged_at_ < kInterval) return;
  logged_at_ = now;
  log.info(
      text(),
      {{"event", "progress"}, {"job", name_}, {"percent", percent()}, {"seconds_left", *left}});
}

std::uint64_t JobProgress::percent() const { return 100 * done_ / total_; }

std::optional<std::uint64_t> JobProgress::seconds_left() const {
  if (done_ == 0) return std::nullopt;
  const std::chrono::duration<double> elapsed = updated_at_ - started_at_;
  return static_cast<std::uint64_t>(std::ceil(
      elapsed.count() * static_cast<double>(total_ - done_) / static_cast<double>(done_)));
}

std::string JobProgress::text() const {
  const auto left = seconds_left();
  if (!left) return name_ + ": starting";
  const bool in_minutes = *left >= 120;
  return fmt::format("{}: {}% done, about {} {} left", name_, percent(),
                     in_minutes ? *left / 60 : *left, in_minutes ? "min" : "s");
}

}  // namespace kvcluster::node
