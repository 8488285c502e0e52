// The Driver methods that report the node's status (frontend::NodeView).
#include <fmt/format.h>
#include <openssl/rand.h>

#include <utility>

#include "base/check.hpp"
#include "server/clock.hpp"
#include "server/driver.hpp"
#include "server/logging/unreachable_log.hpp"
#include "server/process_usage.hpp"

namespace kvcluster::server {

Status Driver::join(const std::string& addresses, NodeId replaces) {
  if (!is_joining()) {
    return fail(ErrorCode::kInvalidArgument,
                "only an empty node that was started with --join can join a cluster");
  }
  settings::NodeOptions options = options_;
  options.join = addresses;
  options.replaces = replaces;
  KV_TRY(check(options));
  membership_.request_join(settings::join_addresses(options), replaces);
  return {};
}

std::string Driver::why() const {
  auto [healthy, message] = node_.diagnose();
  if (node_.failure()) return message;
  for (const std::string& refusal :
       membership_.peers().unknown().recent_refusals(monotonic_now())) {
    healthy = false;
    message += "; " + refusal;
  }
  for (const PeerNetwork::PeerConnectionState& peer : membership_.peer_states()) {
    if (peer.connected && peer.last_error.empty()) continue;
    healthy = false;
    // A connected peer has an error only if this node rejected its proposal for the first log entry
    // of a new cluster (replica::GenesisOffer).
    message += peer.connected ? fmt::format("; node {}: {}", peer.id.value(), peer.last_error)
                              : "; cannot reach " + describe_unreachable(peer);
  }
  return healthy ? "all is well: " + message : message;
}

frontend::NodeStatus Driver::status() const {
  frontend::NodeStatus status = LocalNode::status();
  if (certificates_) {
    status.tls_days_left = certificates_->days_left();
    status.tls_expires_soon = certificates_->expires_soon();
    status.tls_failures = certificates_->handshake_failures();
  }
  return status;
}

frontend::NodeActivity Driver::activity() const {
  frontend::NodeActivity activity = LocalNode::activity();
  activity.clients = flush_queue_.client_traffic;
  activity.peers = flush_queue_.peer_traffic;
  activity.changed_redis_file = changed_redis_file_;
  return activity;
}

frontend::ProcessUsage Driver::process_usage() const { return read_process_usage(); }

Bytes Driver::random_bytes(std::size_t count) {
  std::vector<unsigned char> random(count);
  KV_CHECK(::RAND_bytes(random.data(), static_cast<int>(count)) == 1,
           "OpenSSL failed to generate random bytes");
  return {random.begin(), random.end()};
}

Duration Driver::processor_time() const { return thread_processor_time(); }

std::uint64_t Driver::take_page_faults() {
  const std::uint64_t before = std::exchange(page_faults_, major_page_faults());
  return page_faults_ - before + std::exchange(startup_page_faults_, 0);
}

}  // namespace kvcluster::server
