#include "frontend/clients/probe_reporter.hpp"

#include <algorithm>
#include <utility>

#include "base/delay_comparison.hpp"
#include "frontend/proxied/proxied_stream.hpp"
#include "frontend/reports/health_checks.hpp"
#include "frontend/reports/status_json.hpp"
#include "kv/commands/acl/user_commands.hpp"

namespace kvcluster::frontend {

Bytes ProbeReporter::report(BytesView client_check, bool is_stopping) {
  const Instant now = parts_.view.now();
  if (now >= next_round_) begin_round(now);
  const Duration last = now - last_wait_ended_at_ <= kProbeInterval ? last_wait_ : Duration{};
  report_.read_wait = std::max(last, now - waiting_since_.value_or(now)) - shortest_wait_;
  report_.is_stopping = is_stopping;
  report_.client_check = client_check;
  return encode(report_);
}

void ProbeReporter::begin_round(Instant now) {
  const NodeView& view = parts_.view;
  next_round_ = now + kProbeInterval * 3 / 4;  // A probe may be a little early.
  const Duration used_before = std::exchange(processor_time_, view.processor_time());
  report_.is_loaded =
      2 * (processor_time_ - used_before) >= now - std::exchange(round_began_at_, now);
  report_.problem = not_ready_reason(view).value_or("");
  report_.offer = stream_offer(view);
  report_.are_writes_stalled = report_.problem.empty() && are_writes_stalled(parts_);
  if (!waiting_since_) waiting_since_ = now;
  if (!accepts_commands(view.phase()) || std::exchange(is_reading_, true)) return;
  kv::encode_applied_index(parts_.batch.begin());
  parts_.batch.commit(kRequestId, replica::RequestBatch::kProbeConnection,
                      replica::RequestBatch::Mode::kRead, Index{}, /*has_short_reply=*/true);
}

void ProbeReporter::complete(const replica::Completion& completion) {
  is_reading_ = false;
  if (completion.outcome != replica::Completion::Outcome::kReplied || completion.reply.is_error() ||
      !waiting_since_)
    return;
  last_wait_ended_at_ = parts_.view.now();
  last_wait_ = last_wait_ended_at_ - *std::exchange(waiting_since_, std::nullopt);
  const bool is_new_leader = std::exchange(leader_, parts_.view.leader()) != parts_.view.leader();
  if (is_new_leader || last_wait_ < shortest_wait_) shortest_wait_ = last_wait_;
}

}  // namespace kvcluster::frontend
