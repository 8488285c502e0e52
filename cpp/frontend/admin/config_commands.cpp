// CONFIG: reads and changes node settings and cluster settings (kv/state/cluster_settings.hpp).
#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/integer.hpp"
#include "frontend/admin/admin_commands.hpp"
#include "frontend/admin/peer_queries.hpp"
#include "frontend/local_limits.hpp"
#include "frontend/reports/info_text.hpp"
#include "kv/commands/generic/config_command.hpp"
#include "kv/glob.hpp"
#include "kv/state/cluster_settings.hpp"
#include "settings/quantity.hpp"
#include "settings/setting_change.hpp"
#include "settings/setting_text.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

using NamesAndValues = std::vector<std::pair<BytesView, std::string>>;

// Formats a value for the setting's Redis alias, which expresses durations in seconds.
template <typename Value>
std::string format_for_redis(const settings::Setting& setting, const Value& value) {
  if constexpr (std::is_same_v<Value, Duration>) {
    return fmt::format("{}", value / std::chrono::seconds(1));
  } else {
    return text_of(setting, value);
  }
}

// Redis's `loglevel` and the corresponding `log-level`.
constexpr std::pair<BytesView, BytesView> kRedisLogLevels[] = {{"debug", "trace"},
                                                               {"verbose", "debug"},
                                                               {"notice", "info"},
                                                               {"warning", "warn"},
                                                               {"nothing", "off"}};

// After this time Redis answers other clients with BUSY, but never aborts the script. Setting it
// must therefore not change max-execution-time-ms. It is accepted, and has no effect.
constexpr BytesView kBusyThresholdNames[] = {"busy-reply-threshold", "lua-time-limit"};

// An empty cluster setting normally means "unset", but a stored notify-keyspace-events means "off".
bool turns_notifications_off(const kv::StateMachine* state, const kv::ClusterSetting& setting) {
  return state != nullptr && setting.name == kv::kNotifySetting &&
         state->keyspace().named().get(kv::Space::kSetting, setting.name).has_value();
}

// Returns the schedule of the dump file as Redis's "<seconds> <changes>".
std::string save_rule(const settings::NodeOptions& options) {
  if (options.dump_file.empty() || options.dump_interval == Duration::zero()) return {};
  return fmt::format("{} 1",
                     std::chrono::ceil<std::chrono::seconds>(options.dump_interval).count());
}

// Returns every setting under its own name and its Redis alias, plus the fixed values that Redis
// tools expect.
NamesAndValues list_settings(const NodeView& view) {
  NamesAndValues result = {
      {"appendfsync", "always"},
      {"appendonly", view.options().delete_at_stop ? "no" : "yes"},
      {"maxmemory-clients", std::to_string(view.options().budget().client_bytes)},
      {"save", save_rule(view.options())}};
  const auto add = [&result](const settings::Setting& setting, const auto& value) {
    if (setting.unit != settings::kNoFlag)
      result.emplace_back(setting.name, text_of(setting, value));
    if (setting.details.redis != nullptr)
      result.emplace_back(setting.details.redis, format_for_redis(setting, value));
  };
  settings::for_each_setting(view.options(), add);
  const kv::StateMachine* const state = view.state();
  for (const kv::ClusterSetting& setting : kv::cluster_settings()) {
    const BytesView value = state == nullptr ? setting.default_value
                                             : kv::setting_text(state->keyspace(), setting.name);
    // A cluster setting overrides the node's setting of the same name, unless it is empty.
    for (const BytesView name : {setting.name, setting.alias}) {
      const auto own = std::ranges::find(result, name, &NamesAndValues::value_type::first);
      if (own == result.end()) {
        if (!name.empty()) result.emplace_back(name, value);
      } else if (!value.empty() || turns_notifications_off(state, setting)) {
        own->second = value;
      }
    }
  }
  for (const auto& [redis, own] : kRedisLogLevels) {
    if (own == view.options().log_level) result.emplace_back("loglevel", redis);
  }
  const auto time_limit_ms =
      view.options().limits.max_execution_time / std::chrono::milliseconds(1);
  for (const BytesView name : kBusyThresholdNames)
    result.emplace_back(name, std::to_string(time_limit_ms));
  // Report the bound port, which differs from the setting with --port 0. As in Redis, a closed
  // port is 0.
  const std::string& address = view.client_address();
  for (auto& [name, value] : result) {
    if (name == "port")
      value = view.options().no_plain_port ? "0" : address.substr(address.rfind(':') + 1);
    if (name == "tls-port" && value.empty()) value = "0";
  }
  // Backup scripts copy <dir>/<dbfilename>. The path of the dump is absolute.
  if (const std::string& dump = view.options().dump_file; !dump.empty()) {
    const std::size_t slash = dump.rfind('/');
    std::ranges::find(result, BytesView("dir"), &NamesAndValues::value_type::first)->second =
        dump.substr(0, std::max<std::size_t>(slash, 1));
    result.emplace_back("dbfilename", dump.substr(slash + 1));
  }
  std::ranges::sort(result);
  return result;
}

Reply config_get(const CommandCall& call, kv::Meter& meter) {
  std::vector<Bytes> patterns;
  for (const BytesView pattern : call.args.subspan(2)) patterns.push_back(kv::lower_case(pattern));
  std::vector<std::pair<Reply, Reply>> found;
  for (const auto& [name, value] : list_settings(call.view)) {
    for (const BytesView pattern : patterns) {
      if (!kv::glob_matches(pattern, name, meter)) continue;
      const bool is_replicated = kv::find_cluster_setting(name) != nullptr;
      if (is_replicated && !call.client.transaction.active() && call.catch_up.start_if_stale())
        return Reply::nil();
      found.emplace_back(Reply::bulk(name), Reply::bulk(value));
      break;
    }
  }
  return Reply::map(std::move(found));
}

Reply set_failed(BytesView name, BytesView reason) {
  return Reply::error(fmt::format("ERR CONFIG SET failed (possibly related to argument '{}') - {}",
                                  name.substr(0, 128), reason));
}

// A node that misses the change keeps its values, and the health report shows the difference.
HandlerResult set_on_all_nodes(const CommandCall& call, std::vector<BytesView> pairs,
                               const Presence& presence) {
  if (call.client.transaction.active()) return forbidden_in_transaction("config|set");
  if (Reply result = set_node_settings(call.view, pairs); result.is_error()) return result;
  pairs.insert(pairs.begin(), kConfigQuery);
  return query_peers(presence, pairs, [](const Reply&) { return Reply::ok(); });
}

// Translates `loglevel` and `save`, and omits the pairs that set an immutable setting to its
// current value.
std::vector<BytesView> requested_changes(const NodeView& view, Args pairs) {
  const NamesAndValues current = list_settings(view);
  std::vector<BytesView> result;
  for (std::size_t i = 0; i < pairs.size(); i += 2) {
    BytesView name = pairs[i];
    BytesView value = pairs[i + 1];
    const auto is_name = [name](BytesView other) { return equals_ignoring_case(name, other); };
    if (std::ranges::any_of(kBusyThresholdNames, is_name) && parse_integer(value) >= 0) continue;
    if (is_name("loglevel")) {
      name = "log-level";
      for (const auto& [redis, own] : kRedisLogLevels) {
        if (equals_ignoring_case(pairs[i + 1], redis)) value = own;
      }
    }
    if (is_name("save") && !view.options().dump_file.empty() &&
        (value.empty() || value == "3600 1")) {
      name = "dump-interval-ms";
      value = value.empty() ? "0" : "3600000";
    }
    const auto is_current = [&](const auto& setting) {
      if (!equals_ignoring_case(name, setting.first)) return false;
      const auto size = settings::parse_size(value);
      return value == setting.second || equals_ignoring_case(value, setting.second) ||
             (size && std::to_string(*size) == setting.second);
    };
    const bool is_unchanged = equals_ignoring_case(name, "requirepass")
                                  ? value == view.options().password
                                  : std::ranges::any_of(current, is_current) &&
                                        kv::find_cluster_setting(name) == nullptr &&
                                        settings::find_mutable_setting(name) == nullptr;
    if (!is_unchanged) result.insert(result.end(), {name, value});
  }
  return result;
}

HandlerResult config_set(const CommandCall& call, Parts& parts) {
  if (call.args.size() == 2 || call.args.size() % 2 != 0) return wrong_arity("config|set");
  for (std::size_t i = 2; i < call.args.size(); i += 2) {
    if (!equals_ignoring_case(call.args[i], "appendonly") ||
        !equals_ignoring_case(call.args[i + 1], "yes"))
      continue;
    settings::NodeOptions durable = call.options;
    durable.delete_at_stop = false;
    call.view.change_options(durable);
  }
  const std::vector<BytesView> pairs = requested_changes(call.view, call.args.subspan(2));
  if (pairs.empty()) return Reply::ok();
  bool has_node_setting = false;
  for (const auto& [name, value] : list_settings(call.view)) {
    for (std::size_t i = 0; i < pairs.size(); i += 2) {
      if (!equals_ignoring_case(pairs[i], name) || kv::find_cluster_setting(name) != nullptr)
        continue;
      if (settings::find_mutable_setting(name) == nullptr)
        return set_failed(name, "can't set immutable config");
      has_node_setting = true;
    }
  }
  if (has_node_setting) return set_on_all_nodes(call, pairs, parts.presence);
  std::vector<Bytes> words(pairs.begin(), pairs.end());
  for (std::size_t i = 0; i < words.size(); i += 2) {
    const kv::ClusterSetting* const setting = kv::find_cluster_setting(words[i]);
    if (setting == nullptr || !setting->name.ends_with("-bytes")) continue;
    if (const auto size = settings::parse_size(words[i + 1])) words[i + 1] = std::to_string(*size);
  }
  auto encoded = kv::encode_settings(std::vector<BytesView>(words.begin(), words.end()));
  if (!encoded) return Reply::error(encoded.error());
  // This command is newer than the arguments of the node's start.
  for (std::size_t i = 0; i < words.size(); i += 2)
    parts.bounds.erase(kv::find_cluster_setting(words[i])->name);
  return LogRequest{*std::move(encoded)};
}

Reply config_reset_stats(const CommandCall& call, Parts& parts) {
  if (call.args.size() != 2) return wrong_arity("config|resetstat");
  if (call.client.transaction.active()) return forbidden_in_transaction("config|resetstat");
  reset_info_stats(parts);
  return Reply::ok();
}

constexpr kv::Subcommand kConfigSubcommands[] = {
    {"get", "<pattern> [<pattern> ...]", "Return the matching settings."},
    {"resetstat", "", "Reset the statistics of this node."},
    {"set", "<name> <value> [<name> <value> ...]", "Change settings on all reachable nodes."},
};

HandlerResult run_config(const CommandCall& call, Parts& parts) {
  if (equals_ignoring_case(call.args[1], "get")) {
    if (call.args.size() < 3) return wrong_arity("config|get");
    return limited_reply(call.view, [&](kv::Meter& meter) { return config_get(call, meter); });
  }
  if (equals_ignoring_case(call.args[1], "set")) return config_set(call, parts);
  if (equals_ignoring_case(call.args[1], "resetstat")) return config_reset_stats(call, parts);
  return unknown_subcommand(call.args, kConfigSubcommands);
}

}  // namespace

Reply set_node_settings(NodeView& view, Args pairs) {
  settings::NodeOptions options = view.options();
  std::set<const settings::Setting*> seen;
  for (std::size_t i = 0; i + 1 < pairs.size(); i += 2) {
    const BytesView name = pairs[i];
    const settings::Setting* const setting = settings::find_mutable_setting(name);
    if (setting == nullptr) {
      return set_failed(name,
                        "not a node setting. Set node and cluster settings in separate commands.");
    }
    if (!seen.insert(setting).second) return set_failed(name, "duplicate parameter");
    const Status status = settings::change_setting(options, name, pairs[i + 1]);
    if (!status) return set_failed(name, status.error().context);
  }
  view.change_options(options);
  return Reply::ok();
}

constexpr LocalFamily kConfigCommands = {
    kv::with_subcommands<kConfigSubcommands, LocalCommand>(
        {"config", "GET|RESETSTAT|SET [value [value ...]]", kAdmin, "server",
         "Gets or sets node and cluster settings.", handler<run_config>, kQueue}),
};

}  // namespace kvcluster::frontend
