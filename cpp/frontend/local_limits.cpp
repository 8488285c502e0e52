#include "frontend/local_limits.hpp"

#include <string>

namespace kvcluster::frontend {

kv::Meter unlimited_meter(NodeView& view) {
  kv::Meter meter;
  meter.set_progress(&view.progress());
  return meter;
}

Status run_limited(NodeView& view, absl::FunctionRef<void(kv::Meter&)> work) {
  kv::Meter meter = unlimited_meter(view);
  const kv::Meter::Scope scope(meter, view.options().limits);
  try {
    work(meter);
    return {};
  } catch (const kv::LimitExceeded& exceeded) {
    return fail(ErrorCode::kLimitExceeded, std::string("ERR ") + exceeded.what(), exceeded.kind());
  }
}

Status charge_arguments(NodeView& view, std::size_t count, std::size_t bytes, bool may_keep) {
  // The parser, the permission check, the encoder and the decoder each build vectors of views.
  constexpr std::size_t kArgumentBytes = 8 * sizeof(BytesView);
  std::size_t needed = count * kArgumentBytes;
  if (may_keep) needed += count * kKeptArgumentBytes + bytes * kKeptArgumentCopies;
  if (needed <= view.options().limits.max_memory_bytes) return {};
  return run_limited(view, [needed](kv::Meter& meter) { meter.charge(needed); });
}

kv::Reply limited_reply(NodeView& view, absl::FunctionRef<kv::Reply(kv::Meter&)> work) {
  kv::Reply reply;
  const Status status = run_limited(view, [&](kv::Meter& meter) { reply = work(meter); });
  if (!status) return kv::Reply::error(status.error());
  return reply;
}

}  // namespace kvcluster::frontend
