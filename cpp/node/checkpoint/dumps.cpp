#include "node/checkpoint/dumps.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "node/checkpoint/job_context.hpp"

namespace kvcluster::node {
namespace {

// An attempt may write most of the data before it fails, so retries must not be frequent.
constexpr Duration kDumpRetryDelay = std::chrono::minutes(5);

}  // namespace

Dumps::Dumps(const JobContext& node, Exports& exports)
    : node_(node),
      exports_(exports),
      last_attempt_(node.ports.machine.now()),
      saves_(node.ports.clients,
             node.ports.workers.dump_time().value_or(node.ports.machine.wall())) {}

void Dumps::request_if_due(Instant now, Duration interval) {
  const SaveStatus& status = saves_.status();
  const bool has_failed = !status.dump_error.empty();
  const Duration pause = has_failed ? std::min(interval, kDumpRetryDelay) : interval;
  if (interval == Duration::zero() || now - last_attempt_ < pause || status.pending > 0) return;
  if (node_.state.applied() > status.dumped_index || has_failed)
    saves_.request(node_.state.applied(), std::nullopt);
}

void Dumps::begin_if_requested() {
  if (running_ || saves_.status().pending == 0) return;
  running_ = exports_.begin(ExportTarget::kDumpFile);
  running_index_ = node_.state.applied();
  started_at_ = node_.ports.machine.now();
  saves_.on_started(started_at_);
}

void Dumps::finish_if_done() {
  if (!running_ || !running_->result) return;
  const Result<Exported> result = *std::move(running_->result);
  running_.reset();
  last_attempt_ = node_.ports.machine.now();
  EventLog& log = node_.ports.log;
  if (!result) {
    log.error("the dump failed: " + result.error().context, {{"event", "dump_failed"}});
    return saves_.on_dump_failed(running_index_, result.error().context);
  }
  if (!result->moved_to.empty()) {
    log.warn("moved a dump that this node did not write to " + result->moved_to,
             {{"event", "dump_moved"}});
  }
  const Duration elapsed = last_attempt_ - started_at_;
  const auto took_ms = static_cast<std::uint64_t>(elapsed / std::chrono::milliseconds(1));
  log.info(fmt::format("dumped {} keys ({} bytes) in {} ms", result->keys, result->bytes, took_ms),
           {{"event", "dump"}, {"bytes", result->bytes}, {"took_ms", took_ms}});
  saves_.on_dumped(running_index_, node_.ports.machine.wall(), elapsed);
}

}  // namespace kvcluster::node
