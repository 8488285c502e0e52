#include "frontend/reports/info_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "base/digest.hpp"
#include "frontend/reports/members_view.hpp"
#include "frontend/reports/memory_report.hpp"
#include "frontend/reports/metric_table.hpp"
#include "frontend/reports/status_json.hpp"
#include "kv/redis_version.hpp"

namespace kvcluster::frontend {
namespace {

std::uint64_t to_info_integer(std::uint64_t value) { return value; }
std::uint64_t to_info_integer(std::optional<std::uint64_t> value) { return value.value_or(0); }
std::uint64_t to_info_integer(Duration value) {
  return static_cast<std::uint64_t>(value / std::chrono::seconds(1));
}

// INFO reports a missing duration as -1.
std::int64_t to_info_seconds(std::optional<Duration> time) {
  return time ? *time / std::chrono::seconds(1) : -1;
}

void add_field(std::string& out, BytesView name, const auto& value) {
  out += fmt::format("{}:{}\r\n", name, value);
}

void server_section(const Parts& parts, const NodeStatus& status, std::string& out) {
  const bool is_cluster = parts.view.options().cluster_enabled;
  const ProcessUsage process = parts.view.process_usage();
  out += fmt::format(
      "redis_version:{}\r\nredis_mode:{}\r\nkvcluster_version:{}\r\nprocess_id:{}\r\nrun_id:{}\r\n"
      "tcp_port:{}\r\nuptime_in_days:{}\r\narch_bits:{}\r\nmultiplexing_api:epoll\r\n",
      kv::kRedisVersion, is_cluster ? "cluster" : "standalone", KVCLUSTER_VERSION,
      process.process_id,
      blake2b_256(std::to_string(parts.view.activity().run_id)).hex().substr(0, 40),
      parts.view.client_address().substr(parts.view.client_address().rfind(':') + 1),
      status.uptime / std::chrono::days(1), 8 * sizeof(void*));
  add_field(out, "os", process.operating_system);
  add_field(out, "server_time_usec", parts.view.wall() * 1000);
}

void clients_section(const Parts& parts, const NodeStatus&, std::string& out) {
  const auto is_paused = [](const auto& client) { return client.second->is_paused(); };
  const auto paused =
      parts.registry.pause() ? std::ranges::count_if(parts.registry.all(), is_paused) : 0;
  out += fmt::format("maxclients:{}\r\nblocked_clients:{}\r\n",
                     parts.view.options().client_limits.max_connections,
                     std::ssize(parts.key_waits) + paused);
  std::size_t tracking = 0;
  std::size_t subscribed = 0;
  std::size_t watching = 0;
  for (const auto& [id, client] : parts.registry.all()) {
    // After QUIT, a connection lasts until the client closes its end.
    if (client->is_closing()) continue;
    if (client->tracking_enabled) ++tracking;
    if (!client->subscribed.empty()) ++subscribed;
    if (!client->transaction.watched().empty()) ++watching;
  }
  add_field(out, "tracking_clients", tracking);
  add_field(out, "pubsub_clients", subscribed);
  add_field(out, "watching_clients", watching);
  add_field(out, "total_blocking_keys", parts.key_waits.key_count());
}

void add_rates(const StatsSampler& sampler, std::string& out) {
  using Sample = StatsSampler::Sample;
  const auto add_kbps = [&](BytesView name, std::uint64_t Sample::* bytes) {
    out += fmt::format("instantaneous_{}_kbps:{:.2f}\r\n", name, sampler.per_second(bytes) / 1024);
  };
  add_field(out, "instantaneous_ops_per_sec", std::llround(sampler.per_second(&Sample::commands)));
  add_kbps("input", &Sample::client_bytes_in);
  add_kbps("output", &Sample::client_bytes_out);
  add_kbps("input_repl", &Sample::peer_bytes_in);
  add_kbps("output_repl", &Sample::peer_bytes_out);
  const double iterations = sampler.per_second(&Sample::iterations);
  add_field(out, "instantaneous_eventloop_cycles_per_sec", std::llround(iterations));
  add_field(out, "instantaneous_eventloop_duration_usec",
            iterations > 0
                ? std::llround(sampler.per_second(&Sample::iteration_time_us) / iterations)
                : 0);
}

// Keys are tracked per connection, so the item count equals the key count.
void stats_section(const Parts& parts, const NodeStatus&, std::string& out) {
  const KeyWatches::TrackingTotals tracked = parts.listeners.watches.tracking_totals();
  out += fmt::format(
      "tracking_total_keys:{0}\r\ntracking_total_items:{0}\r\ntracking_total_prefixes:{1}\r\n",
      tracked.keys, tracked.prefixes);
  add_field(out, "pubsub_channels", parts.listeners.subscriptions.of(ChannelKind::kChannel).size());
  add_field(out, "pubsub_patterns", parts.listeners.subscriptions.of(ChannelKind::kPattern).size());
  add_field(out, "pubsubshard_channels",
            parts.listeners.subscriptions.of(ChannelKind::kShard).size());
  add_rates(parts.stats.sampler, out);
}

void cpu_section(const Parts& parts, const NodeStatus&, std::string& out) {
  const auto add_times = [&out](BytesView suffix, const CpuTime& time) {
    using Seconds = std::chrono::duration<double>;
    out += fmt::format("used_cpu_sys{0}:{1:.6f}\r\nused_cpu_user{0}:{2:.6f}\r\n", suffix,
                       Seconds(time.system).count(), Seconds(time.user).count());
  };
  const ProcessUsage process = parts.view.process_usage();
  add_times("", process.cpu);
  add_times("_main_thread", process.event_loop_cpu);
}

// The WAL corresponds to Redis's AOF. Without a dump file, the rdb_ fields describe checkpoints.
void persistence_section(const Parts& parts, const NodeStatus& status, std::string& out) {
  const StorageStatus& storage = status.storage;
  const std::int64_t sync_us =
      storage.syncs == 0 ? 0 : storage.sync_time.count() / static_cast<std::int64_t>(storage.syncs);
  const node::SaveStatus saves = parts.view.activity().saves;
  const bool has_dump = !parts.view.options().dump_file.empty();
  const Index dumped = std::max(saves.dumped_index, saves.unchanged_index);
  const Index saved = std::min(has_dump ? dumped : storage.checkpoint_index, status.core.applied);
  add_field(out, "rdb_changes_since_last_save", status.core.applied.value() - saved.value());
  add_field(out, "rdb_bgsave_in_progress", saves.running_since || saves.pending > 0 ? 1 : 0);
  add_field(out, "rdb_last_save_time", saves.completed_at / 1000);
  add_field(out, "rdb_last_bgsave_time_sec", to_info_seconds(saves.last_duration));
  add_field(out, "rdb_current_bgsave_time_sec",
            saves.running_since ? to_info_seconds(parts.view.now() - *saves.running_since) : -1);
  add_field(out, "rdb_saves", has_dump ? saves.dumps : storage.checkpoints);
  add_field(out, "rdb_last_bgsave_status", saves.dump_error.empty() ? "ok" : "err");
  add_field(out, "aof_current_size", storage.wal_bytes);
  add_field(out, "wal_sync_us_mean", sync_us);
  for (int number = 0; const node::JobProgress& job : parts.view.activity().jobs) {
    const auto left = job.seconds_left();
    out += fmt::format("job{}:name={},percent={},seconds_left={}\r\n", number++, job.name(),
                       job.percent(), left ? static_cast<std::int64_t>(*left) : -1);
  }
  // The WAL is always enabled and is never rewritten. A failed disk write stops the node.
  out +=
      "aof_enabled:1\r\naof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0\r\n"
      "aof_last_bgrewrite_status:ok\r\naof_last_write_status:ok\r\n";
}

void replication_section(const Parts& parts, const NodeStatus& status, std::string& out) {
  const auto members = visible_members(status);
  const bool primary = is_primary(parts.view);
  out += fmt::format("role:{}\r\n", primary ? "master" : "slave");
  if (primary) {
    std::string replicas;
    std::size_t connected = 0;
    for (const VisibleMember& member : members) {
      if (member.is_self || !member.connected) continue;
      const ReplicaProgress progress =
          replica_progress(parts.view, parts.presence, status, member.id);
      replicas += fmt::format("slave{}:ip={},port={},state={},offset={},lag={}\r\n", connected++,
                              member.host, member.port,
                              progress.installing_snapshot ? "send_bulk" : "online",
                              progress.offset.value(), progress.lag / std::chrono::seconds(1));
    }
    out += fmt::format("connected_slaves:{}\r\n{}", connected, replicas);
  } else {
    const bool has_leader = !members.empty() && members.front().is_leader;
    out += fmt::format("master_host:{}\r\nmaster_port:{}\r\nmaster_link_status:{}\r\n",
                       has_leader ? members.front().host : "",
                       has_leader ? members.front().port : 0, has_leader ? "up" : "down");
    out +=
        fmt::format("slave_repl_offset:{}\r\nconnected_slaves:0\r\n", status.core.applied.value());
  }
  out += fmt::format("master_replid:{:0>40}\r\n", cluster_id_text(status));
  out += fmt::format("master_repl_offset:{}\r\n", status.core.last_log.index.value());
}

void cluster_section(const Parts& parts, const NodeStatus&, std::string& out) {
  out += fmt::format("cluster_enabled:{}\r\n", parts.view.options().cluster_enabled ? 1 : 0);
}

// The state's own time does not advance while the log is idle.
WallMillis current_cluster_time(const Parts& parts, const kv::StateMachine& state) {
  return parts.view.wall() - static_cast<WallMillis>(state.wall_offset());
}

BytesView import_state_name(const Parts& parts) {
  const kv::StateMachine* const state = parts.view.state();
  const kv::ImportRecord* const record =
      state != nullptr ? state->keyspace().import_state().record() : nullptr;
  return record != nullptr ? record->state_name(current_cluster_time(parts, *state)) : "none";
}

void kvcluster_section(const Parts& parts, const NodeStatus& status, std::string& out) {
  out += fmt::format(
      "node_id:{}\r\ncluster_id:{}\r\nphase:{}\r\nraft_role:{}\r\nhistory_hash:{}\r\nstate_hash:{}"
      "\r\n"
      "hash_index:{}\r\nlease_reads:{}\r\nlease_left_ms:{}\r\nmessage:{}\r\n",
      status.id.value(), cluster_id_text(status), to_string(status.phase),
      role_name(status.core.role), status.hashes.history.hex(), status.hashes.state.hex(),
      status.hashes.index.value(), parts.view.options().lease_reads ? 1 : 0,
      lease_left(parts.view, status).count(), parts.view.why());
  out += fmt::format("import_state:{}\r\n", import_state_name(parts));
  for (const auto& [limit, count] : parts.stats.limit_hits.counts())
    out += fmt::format("limit_hits_{}:{}\r\n", limit, count);
}

void keyspace_section(const Parts& parts, const NodeStatus&, std::string& out) {
  const kv::StateMachine* const state = parts.view.state();
  if (state == nullptr) return;
  const kv::Databases& databases = state->keyspace().databases();
  const WallMillis now = current_cluster_time(parts, *state);
  for (kv::Database database = 0; database < kv::kDatabases; ++database) {
    if (databases.keys[database] == 0) continue;
    const kv::ExpiringKeys& expiring = databases.expiring[database];
    out += fmt::format("db{}:keys={},expires={},avg_ttl={},subexpiry={}\r\n", database,
                       databases.keys[database], expiring.count, expiring.mean_ttl_ms(now),
                       expiring.hashes);
  }
}

void command_stats_section(const Parts& parts, const NodeStatus&, std::string& out) {
  for (const auto& [name, stats] : parts.stats.command_stats.all()) {
    const CallCounts& counts = stats.counts;
    if (counts.calls == 0 && counts.rejected == 0) continue;
    const double mean_us = static_cast<double>(counts.execution_time.count()) /
                           static_cast<double>(std::max<std::uint64_t>(counts.calls, 1));
    out += fmt::format(
        "cmdstat_{}:calls={},usec={},usec_per_call={:.2f},rejected_calls={},failed_calls={}\r\n",
        name, counts.calls, counts.execution_time.count(), mean_us, counts.rejected, counts.failed);
  }
}

void error_stats_section(const Parts& parts, const NodeStatus&, std::string& out) {
  for (const auto& [code, count] : parts.stats.command_stats.errors())
    out += fmt::format("errorstat_{}:count={}\r\n", code, count);
}

void latency_stats_section(const Parts& parts, const NodeStatus&, std::string& out) {
  for (const auto& [name, stats] : parts.stats.command_stats.all()) {
    const LatencyHistogram& latencies = stats.counts.latencies;
    if (latencies.count() == 0) continue;
    out += fmt::format("latency_percentiles_usec_{}:p50={}.000,p99={}.000,p99.9={}.000\r\n", name,
                       latencies.quantile(500).count(), latencies.quantile(990).count(),
                       latencies.quantile(999).count());
  }
}

std::uint64_t read_info_integer(const Metric& metric, const MetricSource& source) {
  return std::visit([](auto value) { return to_info_integer(value); }, metric.read(source));
}

// Appends the metrics that belong to `section`.
void write_metrics(BytesView section, const MetricSource& source, std::string& out) {
  const auto& at_reset = source.parts.stats.at_reset;
  for (const Metric& metric : metrics()) {
    if (metric.info.section != section) continue;
    std::uint64_t number = read_info_integer(metric, source);
    // State machine counters restart from zero when the state is replaced.
    const auto baseline = at_reset.find(metric.info.name);
    if (baseline != at_reset.end() && baseline->second <= number) number -= baseline->second;
    out += fmt::format("{}:{}\r\n", metric.info.name, number);
  }
}

struct Section {
  BytesView name;
  const char* title;
  // Appends the fields that are not in the metric table.
  void (*write)(const Parts&, const NodeStatus&, std::string&);
  bool is_default = true;
};

constexpr Section kSections[] = {
    {"server", "Server", server_section},
    {"clients", "Clients", clients_section},
    {"memory", "Memory", memory_section},
    {"persistence", "Persistence", persistence_section},
    {"stats", "Stats", stats_section},
    {"replication", "Replication", replication_section},
    {"cpu", "CPU", cpu_section},
    {"modules", "Modules", [](const Parts&, const NodeStatus&, std::string&) {}},
    {"commandstats", "Commandstats", command_stats_section, false},
    {"errorstats", "Errorstats", error_stats_section},
    {"latencystats", "Latencystats", latency_stats_section, false},
    {"cluster", "Cluster", cluster_section},
    {"kvcluster", "Kvcluster", kvcluster_section},
    {"keyspace", "Keyspace", keyspace_section},
};

}  // namespace

std::string info_text(const Parts& parts, std::span<const BytesView> sections, bool is_loading) {
  const auto requested = [&](BytesView name) {
    return std::ranges::any_of(
        sections, [&](BytesView section) { return kv::equals_ignoring_case(section, name); });
  };
  const bool all = requested("all") || requested("everything");
  const bool defaults = sections.empty() || requested("default");
  const NodeStatus status = parts.view.status();
  std::string out;
  for (const Section& section : kSections) {
    if (!all && !(defaults && section.is_default) && !requested(section.name)) continue;
    if (!out.empty()) out += "\r\n";
    out += fmt::format("# {}\r\n", section.title);
    if (section.name == "persistence") add_field(out, "loading", is_loading ? 1 : 0);
    section.write(parts, status, out);
    write_metrics(section.name, {parts, status}, out);
  }
  return out;
}

void reset_info_stats(Parts& parts) {
  const NodeStatus status = parts.view.status();
  for (const Metric& metric : metrics()) {
    if (metric.info.section != "stats") continue;
    parts.stats.at_reset[metric.info.name] = read_info_integer(metric, {parts, status});
  }
  parts.stats.command_stats.reset();
  parts.stats.sampler.reset();
  parts.stats.last_limit_hits.clear();
  parts.inherited = {};
}

}  // namespace kvcluster::frontend
