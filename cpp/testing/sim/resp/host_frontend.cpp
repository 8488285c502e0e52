#include "testing/sim/resp/host_frontend.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "frontend/request/routing.hpp"
#include "testing/sim/host.hpp"
#include "testing/sim/resp/client_stream.hpp"

namespace kvcluster::sim {

settings::NodeOptions frontend_options(const Profile& profile, const replica::Options& replica) {
  settings::NodeOptions options;
  options.id = replica.raft.self;
  options.follower_mode = profile.follower_mode;
  options.client_limits = profile.client_limits;
  options.notify_keyspace_events = profile.event_classes;
  options.request_timeout = replica.request_timeout;
  options.election_timeout = {replica.raft.election_timeout_min, replica.raft.election_timeout_max};
  options.leader_wait = replica.leader_wait;
  options.max_data_bytes = replica.max_data_bytes;
  options.maxmemory_policy = replica.eviction.policy;
  options.eviction_databases = replica.eviction.databases;
  // Set both limits explicitly, because their defaults depend on the machine that runs the test.
  options.limits = replica.limits;
  options.memory_bytes = std::size_t{1} << 30U;
  return options;
}

HostFrontend::HostFrontend(Host& host, settings::NodeOptions options)
    : LocalNode(host.now()),
      host_(host),
      options_(std::move(options)),
      address_(options_.advertise.empty()
                   ? fmt::format("node{}:6379", host.id())
                   : fmt::format("{}:{}", options_.advertise, options_.port)),
      leader_seen_at_(host.world_.scheduler.now()),
      clients_(*this, host) {
  clients_.on_stop_accepting = [this] { is_accepting_ = false; };
}

std::size_t HostFrontend::message_history_bytes() const {
  return host_.world_.profile.message_history_bytes;
}

std::vector<replica::Outgoing> HostFrontend::poll() {
  World& world = host_.world_;
  observe_availability(world.scheduler.now());
  if (host_.is_serving() && host_.replica().core().is_receiving_snapshot())
    snapshot_seen_at_ = world.scheduler.now();
  const auto is_self = [this](NodeId voter) { return voter == options_.id; };
  const bool leads_alone =
      is_leader() && raft::quorum_value(host_.replica().core().configuration(), is_self);
  world.outages.on_iteration(host_.id(), leads_alone, world.scheduler.now());
  // A majority can be in contact and still commit nothing, as while a follower needs a snapshot.
  if (phase() != node::Phase::kServing || frontend::leader_error(*this) ||
      host_.replica().core().cannot_commit())
    refused_at_ = world.scheduler.now();
  return clients_.poll(now());
}

void HostFrontend::observe_availability(Instant time) {
  const Duration wait = options_.leader_wait;
  const bool is_serving = phase() == node::Phase::kServing;
  if (!is_serving || (leader() == kNoNode && time - leader_seen_at_ > wait - wait / 10))
    doubted_at_ = time;
  if (leader() != kNoNode) leader_seen_at_ = time;

  if (leader() != kNoNode || !is_serving) {
    leaderless_since_.reset();
  } else if (!leaderless_since_) {
    leaderless_since_ = time;
  }
  const bool is_unavailable =
      is_serving ? leaderless_since_ && host_.running_since(*leaderless_since_) > wait + wait / 10
                 : !node::is_stopping(phase());
  if (!is_unavailable) {
    unavailable_since_.reset();
  } else if (!unavailable_since_) {
    unavailable_since_ = time;
  }
}

void HostFrontend::complete(replica::Completion&& completion) {
  using enum replica::Completion::Outcome;
  const std::uint64_t connection = frontend::connection_of(completion.id);
  if (completion.outcome != kReplied || completion.reply.is_error())
    failed_connections_.insert(connection);
  const auto* const error = std::get_if<kv::ErrorReply>(&completion.reply.value);
  if (completion.outcome != kReplied && connection != 0 &&
      (error == nullptr || frontend::is_retryable(error->text))) {
    const replica::ClientWait wait = clients_.client_wait(connection);
    if (wait == replica::ClientWait::kOutage ||
        (wait == replica::ClientWait::kElection && node::is_stopping(phase())))
      host_.world_.outages.on_request_failed(host_.id(), host_.world_.scheduler.now());
  }
  clients_.complete(std::move(completion));
}

void HostFrontend::flush() {
  while (!unflushed_.empty()) {
    for (const auto& stream : std::exchange(unflushed_, {})) stream->flush();
  }
}

node::Node& HostFrontend::node() { return *host_.node_; }
const node::Node& HostFrontend::node() const { return *host_.node_; }
const node::Peers& HostFrontend::peers() const { return *host_.peers_; }
Instant HostFrontend::now() const { return host_.now(); }
Duration HostFrontend::processor_time() const { return host_.processor_time(); }
WallMillis HostFrontend::wall() const { return host_.wall(); }

Bytes HostFrontend::random_bytes(std::size_t count) {
  Bytes bytes(count, '\0');
  for (char& byte : bytes) byte = static_cast<char>(host_.random_.next());
  return bytes;
}

}  // namespace kvcluster::sim
