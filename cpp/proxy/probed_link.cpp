#include "proxy/probed_link.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace kvcluster::proxy {
namespace {

// The peers of a node excuse a step of its long work for as long.
constexpr Duration kBusyTime = std::chrono::seconds(2);

}  // namespace

void ProbedLink::start(bool is_probed, std::function<void(Instant)> on_result, Instant now) {
  on_result_ = std::move(on_result);
  dialed_at_ = heard_at_ = progress_at_ = now;
  if (is_probed) send_probe(now);
}

void ProbedLink::send_probe(Instant now) {
  probed_at_ = now;
  carried_bytes_ = 0;
  probe();
}

Duration ProbedLink::silence(Instant now) const {
  if (!probed_at_ || now < busy_until_) return {};
  const Duration elapsed = now - std::max(*probed_at_, heard_at_);
  return std::max(elapsed - shortest_round_trip_.value_or(Duration{}), Duration{});
}

Measurement ProbedLink::next_round(Instant now) {
  const Duration overdue =
      now - probed_at_.value_or(now) - shortest_round_trip_.value_or(Duration{});
  const bool is_read_stuck =
      report_.read_wait > kStallDelay && now - progress_at_ > kStallDelay && now >= busy_until_;
  const Measurement measured{
      .sample = {.delay = overdue > kProbeInterval / 2 ? overdue : delay_,
                 .is_loaded = report_.is_loaded || carried_bytes_ >= kWindowBytes,
                 .is_working = silence(now) <= kStallDelay && !is_read_stuck},
      .silence = silence(now)};
  if (!probed_at_) send_probe(now);
  return measured;
}

// --- events ---

void ProbedLink::on_connected(Instant now) {
  has_connected_ = true;
  if (probed_at_) probed_at_ = now;
}

void ProbedLink::on_input(BytesView bytes, Instant now) {
  heard_at_ = now;
  carried_bytes_ += bytes.size();
  if (refusal_.take(bytes)) {
    if (!refusal_.is_complete()) return;
    return on_closed(Outcome::kRejected, printable_line(refusal_.text().substr(1)), now);
  }
  if (!receive(bytes)) return on_closed(Outcome::kRejected, "malformed answer", now);
  if (std::exchange(has_new_result_, false)) on_result_(now);
}

// A report that cannot be read leaves its probe unanswered.
void ProbedLink::on_report(BytesView encoded) {
  auto report = wire::decode_probe_report(encoded);
  if (!report || !probed_at_) return;
  const Instant now = heard_at_;
  const Instant probed_at = *std::exchange(probed_at_, std::nullopt);
  const Duration round_trip = now - probed_at;
  const Duration shortest = std::min(shortest_round_trip_.value_or(round_trip), round_trip);
  shortest_round_trip_ = shortest;
  delay_ = round_trip - shortest + report->read_wait;
  if (now < std::exchange(busy_until_, {}) || report->offer != report_.offer) progress_at_ = now;
  report_ = std::move(*report);
  result_ = {.outcome = report_.problem.empty() ? Outcome::kPassed : Outcome::kNotReady,
             .detail = printable_line(report_.problem),
             .started_at = probed_at,
             .offer = report_.offer,
             .client_check = printable_line(report_.client_check),
             .are_writes_stalled = report_.are_writes_stalled,
             .is_stopping = report_.is_stopping,
             .round_trip = round_trip};
  if (result_->offer) result_->offer->cluster = printable_line(result_->offer->cluster);
  has_new_result_ = true;
}

void ProbedLink::on_busy() { busy_until_ = heard_at_ + kBusyTime; }

// The end of a link that has worked says nothing about the node, because a firewall can reset it.
void ProbedLink::on_closed(Outcome outcome, std::string detail, Instant now) {
  heard_at_ = now;
  result_ = result_ ? std::nullopt : std::optional(CheckResult{outcome, std::move(detail), now});
  is_closed_ = true;
  reset_socket();
  on_result_(now);  // before the streams ask for the next link
  if (has_connected_) reset_channels(refusal_.text());
}

void ProbedLink::close() {
  if (std::exchange(is_closed_, true)) return;
  reset_socket();
  if (has_connected_) reset_channels();
}

}  // namespace kvcluster::proxy
