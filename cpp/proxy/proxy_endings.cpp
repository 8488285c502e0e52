// The methods of Proxy that end connections on purpose, at a stop or when a login is outdated.
//
// A library resends an unanswered command, and some resend its whole pipeline. A connection
// therefore ends between two pipelines, after the replies to all commands that a node has run.
// A client that is waiting for a reply sends nothing, which shows that its pipeline is complete.
#include <algorithm>
#include <chrono>
#include <utility>

#include "proxy/proxy.hpp"

namespace kvcluster::proxy {
namespace {

using std::chrono::milliseconds;

// Workers get this long to record the jobs that they hold.
constexpr Duration kStopDelay = milliseconds(300);
// A pipeline has no longer gap. Nagle's algorithm can wait 40 ms for a delayed acknowledgment.
constexpr Duration kPipelineGap = milliseconds(50);
// A client that shares its connection among many callers may never pause.
constexpr Duration kMaxPipelineWait = milliseconds(1000);
// The process exits within two seconds.
constexpr Duration kStopTimeout = milliseconds(1900);

}  // namespace

void Proxy::stop(Instant now) {
  stopped_at_ = std::min(stopped_at_, now);
  ports_.wake_soon();
}

bool Proxy::accepts_clients(Instant now) const {
  return now - std::min(now, stopped_at_) < kStopDelay;
}

bool Proxy::is_stop_overdue(Instant now) const {
  return now - std::min(now, stopped_at_) >= kStopTimeout;
}

// A stream that cannot move gains nothing from a new login, and a subscriber would miss messages.
bool Proxy::must_end(const Client& client, Instant now) const {
  return !accepts_clients(now) || (client.stream.is_login_outdated() &&
                                   !client.stream.ends_at_move() && !client.stream.is_subscribed());
}

void Proxy::pass_on(Client& client, BytesView output, Instant now) {
  const bool is_ending = !client.is_input_ended && must_end(client, now);
  if (is_ending) ports_.wake_soon();
  if (output.empty()) return;
  send_held_reply(client);
  if (!is_ending || client.stream.has_unanswered_input())
    return ports_.send_to_client(client.id, output);
  client.held_reply = output;
  charge(client);
}

void Proxy::send_held_reply(Client& client) {
  if (client.held_reply.empty()) return;
  ports_.send_to_client(client.id, client.held_reply);
  Bytes().swap(client.held_reply);
  charge(client);
}

void Proxy::on_wake(Instant now) {
  for_each_client([&](Client& client) { continue_ending(client, now); });
  if (is_stopping() && !is_stop_overdue(now)) ports_.wake_soon();
}

void Proxy::continue_ending(Client& client, Instant now) {
  const Stream& stream = client.stream;
  const bool is_answered = client.mode != Mode::kPlain && !stream.has_unanswered_input();
  if (is_stop_overdue(now)) return finish_ending(client, /*is_in_doubt=*/!is_answered, now);
  if (!client.is_input_ended) {
    if (!must_end(client, now)) {  // The client may have logged in again.
      client.ending_since = Instant::max();
      return send_held_reply(client);
    }
    client.ending_since = std::min(client.ending_since, now);
    const bool is_blocked = stream.is_waiting() && !stream.is_resuming();
    const bool is_between_pipelines = wants_input(client.id) &&
                                      now - client.read_at >= kPipelineGap &&
                                      (is_blocked || !stream.has_unanswered_input());
    if (!is_between_pipelines && now - client.ending_since < kMaxPipelineWait)
      return ports_.wake_soon();
    client.is_input_ended = true;
    send_held_reply(client);
  }
  if (is_answered) return finish_ending(client, /*is_in_doubt=*/false, now);
  // A node that gets a half-close before the fence does not send the saved replies.
  if (client.phase != Phase::kAttached || stream.is_resuming()) return ports_.wake_soon();
  // The node answers what it has run, cancels a blocking command and drops an incomplete one.
  if (!std::exchange(client.has_hung_up, true)) ports_.end_input(client.id);
}

void Proxy::finish_ending(Client& client, bool is_in_doubt, Instant now) {
  std::string reason =
      is_stopping() ? "the proxy is stopping" : "its node would no longer accept its login";
  if (is_in_doubt) return drop(client, reason + ". An unanswered command may have run", now);
  // The proxy cannot see whether a connection that it only passes through has all of its replies.
  if (client.mode != Mode::kPlain) ++counters_.ended;
  close(client, reason, now);
}

}  // namespace kvcluster::proxy
