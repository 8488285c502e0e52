#include "testing/sim/resp/write_order.hpp"

#include <algorithm>
#include <chrono>
#include <ranges>

#include "base/integer.hpp"
#include "testing/sim/workload/requests.hpp"

namespace kvcluster::sim {
namespace {

constexpr BytesView kElementPrefix = "ordered:";
// Allows for clock drift, and for long requests, which stall all simulated nodes.
constexpr Duration kOrderTolerance = std::chrono::milliseconds(150);

// Requires: `text` starts with an element.
std::size_t element_number(BytesView text) {
  text.remove_prefix(kElementPrefix.size());
  return static_cast<std::size_t>(parse_integer(text.substr(0, text.find(';'))).value());
}

std::int64_t to_millis(Duration duration) { return duration / std::chrono::milliseconds(1); }

}  // namespace

Bytes WriteOrder::next_element(const RespClient& client, const Bytes& key) {
  const Host& host = client.host();
  keys_.insert(key);
  writes_.push_back({.stream = client.stream(),
                     .sent_at = world_.scheduler.now(),
                     .is_upgraded = host.is_serving() && host.state().level() >= kFourthLevel});
  return fmt::format("{}{};", kElementPrefix, writes_.size() - 1);
}

void WriteOrder::on_abandoned(const RespClient& client) {
  Host& host = client.host();
  const bool is_leader = host.is_serving() && host.replica().core().role() == raft::Role::kLeader;
  std::optional<Instant> sent_at;
  for (Write& write : writes_ | std::views::reverse) {
    if (sent_at && write.sent_at != sent_at) break;
    if (write.stream != client.stream()) continue;
    sent_at = write.sent_at;
    write.abandoned_at = world_.scheduler.now();
    write.is_on_leader = is_leader;
  }
}

std::vector<WriteOrder::Write*> WriteOrder::writes_in(BytesView request) {
  std::vector<Write*> found;
  for (std::size_t at = 0; (at = request.find(kElementPrefix, at)) != BytesView::npos; ++at)
    found.push_back(&writes_.at(element_number(request.substr(at))));
  return found;
}

void WriteOrder::on_forwarded(BytesView request) {
  for (Write* const write : writes_in(request)) write->forwarded_at = world_.scheduler.now();
}

void WriteOrder::on_reached_leader(BytesView request, Instant elected_at) {
  for (Write* const write : writes_in(request)) {
    write->reached_leader_at = world_.scheduler.now();
    write->leader_elected_at = elected_at;
    if (!write->abandoned_at) write->delivered_in_time_at = write->reached_leader_at;
  }
}

std::optional<std::string> WriteOrder::why_forbidden(const Write& write) const {
  if (!write.abandoned_at) return std::nullopt;
  const Instant hang_up = *write.abandoned_at;
  const std::uint8_t node = write.stream->host().id();
  for (const Absence& absence : absences_) {
    if (write.is_upgraded && absence.node == node && absence.begin <= hang_up &&
        hang_up <= absence.end &&
        absence.served > world_.outages.absence_limit() + kOrderTolerance) {
      return fmt::format("its node was away for {} ms", to_millis(absence.served));
    }
  }
  const Instant seen_at = write.stream->hang_up_arrived_at();
  if (seen_at - hang_up > kOrderTolerance) return std::nullopt;
  const bool had_left = write.forwarded_at && *write.forwarded_at <= seen_at;
  const Instant noticed_at = write.stream->data_noticed_at();
  if (write.is_on_leader && noticed_at < seen_at && (had_left || !write.forwarded_at))
    return std::nullopt;
  if (had_left && (!write.is_upgraded || write.reached_leader_at <= seen_at + kOrderTolerance))
    return std::nullopt;
  Instant waits_from = noticed_at < seen_at ? noticed_at : write.stream->data_arrived_at();
  // The client was still waiting when the write left, so only an outage of that leader counts.
  if (had_left) waits_from = std::max(waits_from, write.leader_elected_at);
  // A leader may return a write when it steps down. The outages before that attempt are over.
  waits_from = std::max(waits_from, write.delivered_in_time_at);
  for (const Outages::Silence& silence : world_.outages.silences(node)) {
    if (silence.begin > hang_up) break;
    const Duration delay = silence.end - std::max(silence.begin, waits_from);
    if (delay <= Outages::kMinOutage + kOrderTolerance) continue;
    if (!had_left) return fmt::format("an outage held it for {} ms", to_millis(delay));
    if (*write.forwarded_at >= silence.begin && silence.end > seen_at + kOrderTolerance)
      return fmt::format("an outage held it for {} ms on its way to the leader", to_millis(delay));
  }
  return std::nullopt;
}

void WriteOrder::check_lists(const Host& host) const {
  for (const Bytes& key : keys_) {
    const Response list{host.state().read(encode_words({"LRANGE", key, "0", "-1"}))};
    for (std::size_t newest = 0; const kv::Reply& element : list.items()) {
      const std::size_t number = element_number(to_text(element));
      newest = std::max(newest, number);
      if (number == newest) continue;
      world_.coverage.hit(Path::kWriteOvertook);
      const Write& write = writes_.at(number);
      const std::optional<std::string> reason = why_forbidden(write);
      if (!reason) continue;
      world_.invariants.report(
          Check::kAbandonedWrites, write.stream->host().id(),
          fmt::format("write {} followed write {}, although {}. It was sent at {} ms and abandoned "
                      "at {} ms. It was last forwarded at {} ms, and reached a leader at {} ms",
                      number, newest, *reason, to_millis(write.sent_at - kOrigin),
                      to_millis(*write.abandoned_at - kOrigin),
                      to_millis(write.forwarded_at.value_or(kOrigin) - kOrigin),
                      to_millis(write.reached_leader_at - kOrigin)));
    }
  }
}

}  // namespace kvcluster::sim
