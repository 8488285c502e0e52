#include "frontend/reports/status_json.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "frontend/reply/client_errors.hpp"
#include "frontend/reports/health_checks.hpp"
#include "frontend/reports/member_report.hpp"
#include "frontend/reports/members_view.hpp"
#include "frontend/reports/metric_table.hpp"
#include "settings/setting_text.hpp"

namespace kvcluster::frontend {
namespace {

using Json = nlohmann::ordered_json;

std::int64_t milliseconds(Duration duration) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(duration).count();
}

Json warning_json(const HealthCheck& check, const Problem& problem) {
  return {{"severity", problem.is_critical ? "critical" : "warning"},
          {"problem", problem.text},
          {"next_step", check.next_step}};
}

Json peer_warnings_json(const MemberReport& report) {
  Json warnings = Json::object();
  for (const HealthCheck& check : health_checks()) {
    if (check.scope != HealthCheck::Scope::kNode) continue;
    const auto found = report.problems.find(std::string(check.name));
    if (found != report.problems.end()) warnings[check.name] = warning_json(check, found->second);
  }
  return warnings;
}

Json members_json(const MetricSource& source) {
  const NodeStatus& status = source.status;
  Json members = Json::array();
  for (const MemberStatus& member : status.members) {
    Json entry{{"id", member.id.value()},
               {"role", role_name(member.role)},
               {"peer_address", member.peer_address},
               {"client_address", member.client_address},
               {"priority", member.priority},
               {"connected", member.connected},
               {"down", is_down(source, member)},
               {"leader", member.id == status.core.leader}};
    if (const auto report = peer_report(source.parts, member.id))
      entry["warnings"] = peer_warnings_json(*report);
    // Only the leader tracks replication progress.
    if (const raft::PeerStatus* peer = peer_status(status, member.id)) {
      entry["match_index"] = peer->match_index.value();
      // The lag is unknown until the member has acknowledged an entry to this leader.
      if (peer->match_index > Index{}) {
        entry["lag"] = status.core.last_log.index.value() -
                       std::min(status.core.last_log.index, peer->match_index).value();
      }
      entry["next_index"] = peer->next_index.value();
      entry["recently_active"] = peer->recently_active;
      entry["installing_snapshot"] = peer->installing_snapshot;
      entry["inflight_bytes"] = peer->inflight_bytes;
    }
    members.push_back(std::move(entry));
  }
  return members;
}

Json warnings_json(const MetricSource& source) {
  Json warnings = Json::object();
  for (const HealthCheck& check : health_checks()) {
    if (const auto problem = check.find_problem(source)) {
      warnings[check.name] = warning_json(check, *problem);
    }
  }
  return warnings;
}

Json latency_json(const LatencyMonitor& monitor) {
  using enum LatencyMonitor::Kind;
  Json medians = Json::object();
  for (const auto& [kind, name] :
       {std::pair{kRead, "read_us"}, {kWrite, "write_us"}, {kSync, "sync_us"}}) {
    if (const auto median = monitor.median(kind)) medians[name] = median->count();
  }
  return medians;
}

Json jobs_json(const NodeActivity& activity) {
  Json jobs = Json::array();
  for (const node::JobProgress& job : activity.jobs) {
    jobs.push_back({{"name", job.name()}, {"percent", job.percent()}, {"text", job.text()}});
    if (const auto left = job.seconds_left()) jobs.back()["seconds_left"] = *left;
  }
  return jobs;
}

Json metric_to_json(std::uint64_t value) { return value; }
Json metric_to_json(bool value) { return value; }
Json metric_to_json(std::optional<std::uint64_t> value) { return value ? Json(*value) : Json(); }
Json metric_to_json(Duration value) { return value.count(); }

}  // namespace

const char* role_name(raft::Role role) {
  switch (role) {
    case raft::Role::kFollower:
      return "follower";
    case raft::Role::kPreCandidate:
      return "pre-candidate";
    case raft::Role::kCandidate:
      return "candidate";
    case raft::Role::kLeader:
      break;
  }
  return "leader";
}

std::string cluster_id_text(const NodeStatus& status) {
  return status.cluster_id == replica::kNoCluster ? "" : replica::to_hex(status.cluster_id);
}

std::chrono::milliseconds lease_left(const NodeView& view, const NodeStatus& status) {
  const Instant now = view.now();
  if (status.core.lease_until <= now) return {};
  return std::chrono::ceil<std::chrono::milliseconds>(status.core.lease_until - now);
}

std::optional<std::string> not_ready_reason(const NodeView& view) {
  if (auto error = not_serving_error(view)) return error;
  if (!view.service().has_leader()) return "no leader: " + view.why();
  if (view.is_lagging()) return "catching up with the leader";
  return std::nullopt;
}

Json status_json(const Parts& parts) {
  const NodeView& view = parts.view;
  const NodeStatus status = view.status();
  const settings::NodeOptions& options = view.options();
  Json json{
      {"id", status.id.value()},
      {"version", KVCLUSTER_VERSION},
      {"cluster_id", cluster_id_text(status)},
      {"phase", to_string(status.phase)},
      {"role", role_name(status.core.role)},
      {"leader", status.core.leader.value()},
      {"leader_address", view.leader_client_address()},
      {"is_leader", view.is_leader()},
      {"ready", !not_ready_reason(view)},
      {"joining", view.is_joining()},
      {"client_address", view.client_address()},
      {"follower_mode", settings::name_of(settings::kFollowerModes, options.follower_mode)},
      {"priority", options.priority},
      {"election_timeout_min_ms", milliseconds(options.election_timeout.min)},
      {"election_timeout_max_ms", milliseconds(options.election_timeout.max)},
      {"heartbeat_ms", milliseconds(options.heartbeat_interval)},
      {"lease_reads", options.lease_reads},
      {"lease_left_ms", lease_left(view, status).count()},
      {"uptime_ms", milliseconds(status.uptime)},
      {"message", view.why()},
      {"warnings", warnings_json({parts, status})},
      {"raft",
       {{"voted_for", status.core.voted_for.value()},
        {"transfer_to", status.core.transfer_to.value()},
        {"first_index", status.core.first_index.value()},
        {"last_term", status.core.last_log.term.value()}}},
      {"state",
       {{"index", status.hashes.index.value()},
        {"history", status.hashes.history.hex()},
        {"state", status.hashes.state.hex()},
        {"cluster_time_ms", status.cluster_time}}},
      {"members", members_json({parts, status})},
      {"latency", latency_json(parts.stats.monitor)},
      {"jobs", jobs_json(view.activity())},
      {"storage",
       {{"inline_batches", status.storage.inline_batches},
        {"queued_batches", status.storage.queued_batches}}},
  };
  for (const Metric& metric : metrics()) {
    const auto& [section, name] = metric.status;
    if (name.empty()) continue;
    Json value = std::visit([](auto sample) { return metric_to_json(sample); },
                            metric.read({parts, status}));
    if (value.is_null()) continue;
    Json& object = section.empty() ? json : json[section];
    object[name] = std::move(value);
  }
  return json;
}

}  // namespace kvcluster::frontend
