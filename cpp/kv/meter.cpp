#include "kv/meter.hpp"

#include <fmt/format.h>

#include <string_view>

namespace kvcluster::kv {
namespace {

[[noreturn]] void throw_limit(LimitKind kind, std::string_view subject, std::string_view setting,
                              auto value) {
  throw LimitExceeded(
      kind,
      fmt::format("{} exceeded {} ({}). Nothing was changed. Split the request or raise the limit.",
                  subject, setting, value));
}

}  // namespace

void Meter::check_time() {
  const bool is_long_step = ticks_ >= next_check_ + kLongWorkBytes / kBytesPerTick;
  next_check_ = ticks_ + kTicksPerCheck;
  if (progress_ == nullptr) return;
  if (is_long_step) progress_->announce_busy();
  const Instant now = progress_->report_progress();
  if (request_.limits == nullptr) return;
  if (!request_.started) request_.started = now;
  check_elapsed(now - *request_.started);
}

void Meter::check_elapsed(Duration elapsed) const {
  const auto limit = request_.limits->max_execution_time;
  if (elapsed > limit) {
    throw_limit(LimitKind::kExecutionTime, "the execution time", "max-execution-time-ms",
                limit / std::chrono::milliseconds(1));
  }
}

void Meter::check_logged_size(std::size_t bytes) const {
  const std::size_t limit = request_.limits->max_request_bytes;
  if (bytes > limit)
    throw_limit(LimitKind::kScriptOutput, "the script's writes or reply", "max-request-bytes",
                limit);
}

void Meter::throw_out_of_memory() const {
  throw_limit(LimitKind::kRequestMemory, "the working memory", "max-request-memory-bytes",
              request_.limits->max_memory_bytes);
}

}  // namespace kvcluster::kv
