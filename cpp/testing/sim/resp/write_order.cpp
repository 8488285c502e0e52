#include "testing/sim/resp/write_order.hpp"

#include <algorithm>
#include <chrono>
#include <ranges>
#include <variant>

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

std::int64_t in_millis(Duration duration) { return duration / std::chrono::milliseconds(1); }

}  // namespace

Bytes WriteOrder::next_element(const RespClient& client, const Bytes& key) {
  keys_.insert(key);
  Bytes element = fmt::format("{}{};", kElementPrefix, writes_.size());
  writes_.push_back(
      {.element = element, .stream = client.stream(), .sent_at = world_.scheduler.now()});
  return element;
}

void WriteOrder::on_abandoned(const RespClient& client) {
  std::optional<Instant> sent_at;
  for (Write& write : writes_ | std::views::reverse) {
    if (sent_at && write.sent_at != sent_at) break;
    if (write.stream != client.stream()) continue;
    sent_at = write.sent_at;
    write.abandoned_at = world_.scheduler.now();
  }
}

std::vector<WriteOrder::Write*> WriteOrder::writes_in(const replica::PeerMessage& message) {
  const replica::Forward* const forward = replica::as_forward(message);
  if (forward == nullptr) return {};
  const BytesView request = forward->request.view();
  std::vector<Write*> found;
  for (std::size_t at = 0; (at = request.find(kElementPrefix, at)) != BytesView::npos; ++at)
    found.push_back(&writes_.at(element_number(request.substr(at))));
  return found;
}

void WriteOrder::on_sent(std::uint8_t sender, const replica::PeerMessage& message) {
  const Instant now = world_.scheduler.now();
  for (Write* const write : writes_in(message)) {
    write->forwarded_at = now;
    if (now <= write->stream->hang_up_arrived_at()) write->forwarded_in_time_at = now;
    write->reached_leader_at = Instant::max();
  }
  const auto* const raft_message = std::get_if<raft::Message>(&message);
  if (raft_message == nullptr) return;
  auto newest_first = leaderships_ | std::views::reverse;
  if (const auto last = std::ranges::find(newest_first, sender, &Leadership::node);
      last != newest_first.end()) {
    if (raft_message->term <= last->term) return;
    last->end = std::min(last->end, now);
  }
  if (std::holds_alternative<raft::AppendEntries>(raft_message->body))
    leaderships_.push_back({.node = sender, .term = raft_message->term, .begin = now});
}

void WriteOrder::on_delivered(std::uint8_t receiver, const replica::PeerMessage& message) {
  const Instant now = world_.scheduler.now();
  for (Write* const write : writes_in(message)) {
    if (has_led(receiver, now, now)) write->reached_leader_at = now;
  }
}

bool WriteOrder::has_led(std::uint8_t node, Instant begin, Instant end) const {
  return std::ranges::any_of(leaderships_ | std::views::reverse, [&](const Leadership& each) {
    return each.node == node && each.begin <= end && begin <= each.end;
  });
}

Duration WriteOrder::absence_at_hang_up(const Write& write) const {
  const auto found = std::ranges::find_if(absences_, [&](const Absence& absence) {
    return absence.node == write.stream->host().id() && absence.begin <= write.abandoned_at &&
           write.abandoned_at <= absence.end;
  });
  if (found == absences_.end()) return {};
  // "A write that has reached the leader is not dropped either." That leader may have lost it,
  // though, and its own node may have proposed it after winning an election.
  const Instant timed_out_at = found->end + world_.profile.replica.request_timeout;
  const bool is_exempt =
      write.reached_leader_at < found->begin && !has_led(found->node, found->begin, timed_out_at);
  return is_exempt ? Duration{} : found->served;
}

Duration WriteOrder::longest_delay(const Write& write, Instant begin, Instant until) const {
  Duration longest{};
  for (const Outages::Silence& silence : world_.outages.silences(write.stream->host().id())) {
    if (silence.begin > write.abandoned_at) break;
    const Instant end = std::min(silence.end, until);
    longest = std::max(longest, end - std::max(silence.begin, begin));
  }
  return longest;
}

// The quotations are from protocol.md. Three of its exceptions need no clause. The simulator has
// no proxy and no Unix socket, and Absence::served omits the idle time that restarted voters
// forget.
std::optional<std::string> WriteOrder::why_forbidden(const Write& write) const {
  if (!write.abandoned_at) return std::nullopt;
  const Outages& outages = world_.outages;
  const std::uint8_t node = write.stream->host().id();
  const Instant arrived_at = write.stream->data_arrived_at();
  const Instant readable_at = outages.next_running(node, arrived_at);
  const Instant hang_up_arrived_at = write.stream->hang_up_arrived_at();
  const bool was_readable_in_time = readable_at < hang_up_arrived_at;
  const bool was_forwarded_late = write.forwarded_at > hang_up_arrived_at;

  // "After a proxy's move or a long absence, an old write cannot overtake a later one."
  const Duration absence = absence_at_hang_up(write);
  if (absence > outages.absence_limit() + kOrderTolerance)
    return fmt::format("its node was away for {} ms", in_millis(absence));

  // "A node drops a delayed write only if it sees that the client has hung up."
  if (hang_up_arrived_at == Instant::max()) return std::nullopt;

  // The client's kernel still had the write and the hang-up when an outage of the node ended. If
  // the node still heard a majority, the fault was one of "the path between the client and its
  // node". "TCP retransmits the write after the node has stopped waiting for hang-ups", which is
  // the end of the retransmission window.
  const Duration min_outage =
      std::max(Outages::kMinOutage, world_.profile.replica.raft.heartbeat_interval * 5 / 2);
  const std::optional<Instant> resent_at = write.stream->retransmitted_at(write.element);
  if (resent_at > write.abandoned_at && outages.was_cut_off(node, write.sent_at, *resent_at) &&
      outages.is_in_retransmission_window(node, *resent_at + kOrderTolerance) &&
      hang_up_arrived_at - *resent_at <= 4 * world_.profile.latency_min &&
      longest_delay(write, write.sent_at, *resent_at) > min_outage + kOrderTolerance)
    return "its hang-up arrived one round trip after it";

  // "A write that has reached the leader is not dropped either." That may be its own node.
  const bool has_reached_leader =
      write.reached_leader_at <= hang_up_arrived_at + kOrderTolerance ||
      (was_readable_in_time && has_led(node, *write.abandoned_at, hang_up_arrived_at));
  if (has_reached_leader && !was_forwarded_late) return std::nullopt;

  // "A fault affects only the path between the client and its node." Only the time after the
  // write's arrival counts.
  Instant delayed_from = arrived_at;
  // "The node learns of the hang-up too late." A delay therefore counts from the write's last
  // step before the hang-up arrived.
  if (was_readable_in_time) delayed_from = std::max(readable_at, write.forwarded_in_time_at);

  // "The delay has another cause", or "the cluster has only one voter", which is never silent.
  const Duration delay = longest_delay(write, delayed_from, write.reached_leader_at);
  if (delay <= min_outage + kOrderTolerance) return std::nullopt;

  return fmt::format("an outage delayed it by {} ms", in_millis(delay));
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
          fmt::format("write {} followed write {}, although {}. It was sent at {} ms, abandoned at "
                      "{} ms and last forwarded at {} ms. The hang-up arrived at {} ms",
                      number, newest, *reason, in_millis(write.sent_at - kOrigin),
                      in_millis(*write.abandoned_at - kOrigin),
                      in_millis(std::max(write.forwarded_at, kOrigin) - kOrigin),
                      in_millis(write.stream->hang_up_arrived_at() - kOrigin)));
    }
  }
}

}  // namespace kvcluster::sim
