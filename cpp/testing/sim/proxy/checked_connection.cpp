#include "testing/sim/proxy/checked_connection.hpp"

#include <chrono>
#include <utility>

#include "frontend/reply/client_errors.hpp"
#include "replica/routing/held_replies.hpp"

namespace kvcluster::sim {
namespace {

// The stated limits, less a twentieth for clock drift and sampling.
constexpr Duration kMaxTimeWithoutNode = std::chrono::milliseconds(9500);
constexpr Duration kMaxHistoryAge = std::chrono::milliseconds(14'250);
// A proxy needs this long to notice that a node is gone.
constexpr Duration kNoticeTime = std::chrono::seconds(2);

}  // namespace

CheckedConnection::CheckedConnection(const World& world, ServiceRecord& service,
                                     const SimulatedProxy& proxy, const RespClient& client,
                                     std::shared_ptr<SimulatedProxy::Connection> end)
    : world_(world),
      service_(service),
      proxy_(proxy),
      client_(client),
      end_(std::move(end)),
      opened_at_(now()),
      sent_at_(now()),
      released_(proxy.decisions().counters().released) {}

Host* CheckedConnection::host() const {
  const ClientStream* const link = end_->node();
  return link != nullptr && !link->has_exited() && link->host().is_serving() ? &link->host()
                                                                             : nullptr;
}

Host* CheckedConnection::replier() const {
  return end_->replier_attached_at() == end_->attached_at() ? host() : nullptr;
}

void CheckedConnection::on_sent() {
  is_in_flight_ = true;
  sent_at_ = now();
  applied_at_send_ = host() == nullptr ? Index{} : host()->state().applied();
  released_at_send_ = proxy_.decisions().counters().released;
}

// After a move, the fence has brought the next node at least as far.
void CheckedConnection::on_answered() {
  is_in_flight_ = false;
  reached_ = std::max(reached_, applied_at_send_);
  released_ = released_at_send_;
}

bool CheckedConnection::has_exceeded_memory() const {
  return world_.profile.proxy_held_bytes < Profile().proxy_held_bytes &&
         proxy_.decisions().counters().released > released_;
}

// Followers that reject commands are ready too, so the proxy does not avoid them.
bool CheckedConnection::is_unprotected() const {
  return !end_->is_stream() || service_.old_level_at() >= opened_at_ - ServiceRecord::kInterval ||
         world_.profile.follower_mode == settings::FollowerMode::kReject || has_exceeded_memory();
}

bool CheckedConnection::lacks_history() const {
  if (is_in_flight_ && world_.profile.saved_reply_bytes < Profile().saved_reply_bytes) return true;
  if (has_subscribed_ && world_.profile.message_history_bytes < Profile().message_history_bytes)
    return true;
  if (has_subscribed_ && service_.committed_at(now() - kMaxHistoryAge) > reached_) return true;
  return (is_in_flight_ || has_subscribed_) && service_.has_any_node_forgotten(reached_) &&
         !service_.does_steady_node_remember(reached_);
}

bool CheckedConnection::may_close() const {
  const bool has_low_output_limit =
      world_.profile.client_limits.max_output_buffer < settings::ClientLimits().max_output_buffer;
  // A new proxy does not wait for its first usable node.
  const bool is_without_service =
      service_.steady_at() < now() - kMaxTimeWithoutNode + ServiceRecord::kSteadyAfter ||
      (service_.steady_at() < now() - ServiceRecord::kInterval &&
       proxy_.decisions().chooser().has_no_service(now()));
  return is_unprotected() || proxy_.decisions().is_stopping() || lacks_history() ||
         is_without_service || (has_subscribed_ && has_low_output_limit);
}

bool CheckedConnection::may_fail(const Words& command, const Response& response) const {
  if (is_unprotected()) return true;
  const Bytes text = to_text(*response.reply);
  const bool has_moved = end_->replier_attached_at() > sent_at_;
  if (response.is_error("OOM")) return service_.disk_full_at() >= sent_at_ - kNoticeTime;
  if (text.contains("reason=ttl") && now() - sent_at_ > replica::kMaxReplyDelay) return true;
  if (response.is_error("APPLIED"))
    return world_.profile.saved_reply_bytes < Profile().saved_reply_bytes;
  // The target of a new REDIRECT may be between two nodes.
  if (text.contains("redirect to does not exist") && command[0] == "CLIENT")
    return has_moved && now() - end_->replier_attached_at() < kNoticeTime;
  // After a move, a KV.WATCH must begin at the next write of its connection.
  if (response.is_error("COMPACTED")) return has_moved;
  if (text.contains("Two nodes failed")) return service_.losses_since(sent_at_ - kNoticeTime) >= 2;
  // The previous node has refused such a write, or it is a pop that found nothing.
  if (text.contains("a later command of this connection was applied")) return has_moved;
  if (text.contains("too many commands are waiting"))
    return world_.profile.replica.max_pending_requests < replica::Options().max_pending_requests;
  if (text.contains("the reply to this read was lost"))
    return world_.profile.old_version_bytes < Profile().old_version_bytes;
  // The proxy passes the errors of an outage on if it has no other node, or is stopping. In a
  // transaction, such an error aborts EXEC.
  return (frontend::is_retryable(text) || response.is_error("UNCERTAIN") ||
          response.is_error("MOVED") || response.is_error("EXECABORT")) &&
         (service_.steady_at() < now() - ServiceRecord::kInterval ||
          (proxy_.decisions().is_stopping() && !response.is_error("UNCERTAIN")));
}

void CheckedConnection::check(const Words& command, const Response& response) const {
  // The cause may be newer than the last sample.
  if (response.reply ? !response.ok() : !client_.is_open()) service_.sample(proxy_);
  if (!response.reply && !client_.is_open() && !may_close()) {
    client_.report(Check::kProxy, "its connection was closed, although it had reached no limit");
  } else if (response.reply && !response.ok() && !may_fail(command, response)) {
    client_.report(Check::kProxy, fmt::format("{} got {}", command[0], to_text(*response.reply)));
  }
}

}  // namespace kvcluster::sim
