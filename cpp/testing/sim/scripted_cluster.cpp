#include "testing/sim/scripted_cluster.hpp"

#include <chrono>

namespace kvcluster::sim {
namespace {

Profile scripted_profile(const std::vector<settings::NodeOptions>& members) {
  Profile profile = production_profile();
  profile.nodes = ScriptedCluster::kMaxNodes;
  profile.initial_members = static_cast<std::uint8_t>(members.size());
  profile.initial_level = members.front().feature_levels().newest;
  profile.chunk_bytes = members.front().snapshot_chunk_bytes;
  return profile;
}

}  // namespace

ScriptedCluster::ScriptedCluster(std::uint64_t seed,
                                 const std::vector<settings::NodeOptions>& members)
    : ClusterCore(scripted_profile(members), seed, /*with_timeline=*/false),
      random_(random_stream(seed, Stream::kFaults)) {
  invariants_.disable_time_check();  // It assumes that most clocks are correct.
  world_.on_logged = [this](std::uint8_t id, node::LogLevel level, std::string_view message,
                            std::initializer_list<node::LogField> fields) {
    LogRecord& record = log_.emplace_back(now(), id, level, std::string(message));
    for (const node::LogField& field : fields) {
      auto& value = record.fields[std::string(field.key)];
      if (const auto* const number = std::get_if<std::uint64_t>(&field.value)) {
        value = *number;
      } else {
        value = std::string(std::get<std::string_view>(field.value));
      }
    }
  };
  for (const settings::NodeOptions& member : members) nodes_[member.id.value()]->configure(member);
  start_formed_cluster(profile_.initial_members, /*may_lack_member=*/false);
}

std::vector<std::uint64_t> ScriptedCluster::run(Duration end) {
  if (changed_.empty()) run_until(kOrigin + end, [this] { return !changed_.empty(); });
  return std::exchange(changed_, {});
}

void ScriptedCluster::start_proxy() {
  if (proxy_) return;
  proxy_.emplace(world_, nodes_, kMaxNodes, Link::kApplication,
                 random_stream(world_.seed, Stream::kClients));
}

std::uint64_t ScriptedCluster::connect(std::uint8_t id) {
  const std::uint64_t connection = ++last_connection_;
  const auto on_change = [this, connection] { changed_.push_back(connection); };
  auto& [target, end] = connections_[connection];
  target = id;
  if (id == 0) {
    end = proxy_->open(on_change);
  } else {
    end = std::make_shared<ClientStream>(world_, node(id), Link::kApplication,
                                         random_stream(world_.seed, Stream::kClients, connection),
                                         on_change);
  }
  return connection;
}

void ScriptedCluster::write(std::uint64_t connection, BytesView bytes) {
  trace_.mix(hash_bytes(bytes));
  connections_.at(connection).second->write(bytes);
}

std::pair<Bytes, bool> ScriptedCluster::read(std::uint64_t connection) {
  ClientEnd& end = *connections_.at(connection).second;
  trace_.mix(hash_bytes(end.received()));
  return {std::exchange(end.received(), {}), end.has_ended()};
}

void ScriptedCluster::close(std::uint64_t connection) {
  connections_.at(connection).second->hang_up();
  connections_.erase(connection);
}

void ScriptedCluster::crash(std::uint8_t id, Host::CrashKind kind) {
  node(id).crash(kind, random_.below(3));  // before, between or after a write and its sync
  deliver_backlog(id);
  for (const auto& [connection, target] : connections_) {
    if (target.first == id) changed_.push_back(connection);
  }
}

void ScriptedCluster::hang_disk(std::uint8_t id, bool is_hung) {
  const bool was_hung = node(id).workers().hung();
  node(id).workers().set_hung(is_hung);
  if (was_hung && !is_hung) node(id).resume_disk();
}

void ScriptedCluster::join(const settings::NodeOptions& settings, NodeId replaces) {
  const auto id = static_cast<std::uint8_t>(settings.id.value());
  node(id).configure(settings);
  node(id).format(std::nullopt);
  request_join(id, replaces);
}

void ScriptedCluster::request_join(std::uint8_t id, NodeId replaces) {
  scheduler_.call_at(scheduler_.now() + std::chrono::milliseconds(100), id, [=, this] {
    if (invariants_.members().find(NodeId(id)) != nullptr) return;
    const std::uint8_t leader = invariants_.newest_leader();
    if (leader != 0 && node(id).running() && !network_.blocked(id, leader))
      node(leader).handle_join(node(id), replaces);
    request_join(id, replaces);
  });
}

}  // namespace kvcluster::sim
