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
  if (status.pending > 0) return;
  // An idle worker's polls are log entries too, but they change nothing.
  if (node_.store.table().version() == dumped_version_ && !has_failed)
    return saves_.on_dump_current(node_.state.applied());
  const Duration pause = has_failed ? std::min(interval, kDumpRetryDelay) : interval;
  if (interval != Duration::zero() && now - last_attempt_ >= pause)
    saves_.request(node_.state.applied(), std::nullopt);
}

Result<bool> Dumps::advance_final_dump() {
  const Ports& ports = node_.ports;
  if (!final_index_) {
    ports.clients.close_all();
    ports.clients.batch().clear();
    // A node that has just started may not have applied all acknowledged writes yet.
    final_index_ = node_.replica.core().last_index();
  }
  const SaveStatus& status = saves_.status();
  if (node_.state.applied() < *final_index_ || status.pending > 0) return false;
  if (ports.workers.has_foreign_dump()) {  // somebody wants a server to load that file
    ports.log.warn("writing no dump at this stop, because another program has replaced the file",
                   {{"event", "dump_skipped"}});
    return true;
  }
  if (status.dumped_index < *final_index_ || !ports.workers.dump_time()) {
    if (!std::exchange(final_dump_requested_, true)) {
      ports.log.info("writing the dump before the stop", {{"event", "final_dump"}});
      saves_.request(node_.state.applied(), std::nullopt);
      return false;
    }
    return fail(ErrorCode::kIo,
                "the dump is not current. The data directory has all writes. Before you go back "
                "to Redis, remove the cause, and start and stop this node again");
  }
  if (const Status linked = ports.workers.link_dump(); !linked) {
    ports.log.error("Redis can load the dump only with `appendonly no`: " + linked.error().context,
                    {{"event", "dump_not_linked"}});
  }
  return true;
}

void Dumps::begin_if_requested() {
  if (running_ || saves_.status().pending == 0) return;
  running_ = exports_.begin(ExportTarget::kDumpFile);
  running_index_ = node_.state.applied();
  dumped_version_ = node_.store.table().version();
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
