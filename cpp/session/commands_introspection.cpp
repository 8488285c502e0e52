#include "session/commands_introspection.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "kv/cluster_settings.hpp"
#include "kv/glob.hpp"
#include "session/command_docs.hpp"
#include "session/info_text.hpp"
#include "settings/setting_text.hpp"

namespace kvcluster::session {
namespace {

using kv::Reply;

using NamesAndValues = std::vector<std::pair<BytesView, std::string>>;

// For Redis's clients, who count times in seconds.
template <typename Value>
std::string redis_text(const settings::Setting& setting, const Value& value) {
  if constexpr (std::is_same_v<Value, Duration>) {
    return fmt::format("{}", value / std::chrono::seconds(1));
  } else {
    return text_of(setting, value);
  }
}

// All that a flag sets, by its own name and by Redis's, and what tools for Redis ask besides.
NamesAndValues known_settings(const NodeView& view) {
  NamesAndValues known = {{"appendfsync", "always"},
                          {"appendonly", "yes"},
                          {"databases", std::to_string(kv::kDatabases)},
                          {"maxmemory", "0"},
                          {"maxmemory-policy", "noeviction"},
                          {"save", ""}};
  const auto add = [&known](const settings::Setting& setting, const auto& value) {
    if (setting.unit != settings::kNoFlag)
      known.emplace_back(setting.name, text_of(setting, value));
    if (setting.details.redis != nullptr)
      known.emplace_back(setting.details.redis, redis_text(setting, value));
  };
  settings::for_each_setting(view.options(), add);
  const kv::StateMachine* const state = view.state();
  for (const kv::ClusterSetting& setting : kv::cluster_settings()) {
    const BytesView value =
        state == nullptr ? setting.initial : kv::setting_text(state->keyspace(), setting.name);
    known.emplace_back(setting.name, value);
    if (!setting.old_name.empty()) known.emplace_back(setting.old_name, value);
  }
  // As bound, which --port 0 does not tell.
  const std::string& address = view.client_address();
  for (auto& [name, value] : known) {
    if (name == "port") value = address.substr(address.rfind(':') + 1);
  }
  std::ranges::sort(known);
  return known;
}

Reply config_get(const LocalCall& call) {
  constexpr std::size_t kMostSteps = 1'000'000;  // a millisecond or two
  std::vector<std::pair<Reply, Reply>> found;
  std::size_t steps = 0;
  for (const auto& [name, value] : known_settings(call.context.view)) {
    for (const BytesView pattern : call.args.subspan(2)) {
      if (pattern.size() > kv::kMaxPatternBytes || steps > kMostSteps) {
        return Reply::error("ERR the pattern is too long");
      }
      if (!equals_ignoring_case(pattern, name) && !kv::glob_matches(pattern, name, steps)) continue;
      const bool is_replicated = kv::find_cluster_setting(name) != nullptr;
      if (is_replicated && !call.client.in_transaction && !has_caught_up(call.client))
        return Reply::nil();
      found.emplace_back(Reply::bulk(name), Reply::bulk(value));
      break;
    }
  }
  return Reply::map(std::move(found));
}

// `filter`: nothing, or FILTERBY, a kind and a value.
Reply command_list(Args filter) {
  const auto is_by = [&](BytesView kind) {
    return filter.size() == 3 && equals_ignoring_case(filter[0], "filterby") &&
           equals_ignoring_case(filter[1], kind);
  };
  if (!filter.empty() && !is_by("module") && !is_by("aclcat") && !is_by("pattern"))
    return Reply::error("ERR syntax error");
  std::vector<Reply> names;
  std::size_t steps = 0;
  for (const kv::Command* command : all_commands()) {
    std::vector<Bytes> words = kv::subcommands(*command);
    words.emplace_back();  // the command itself
    for (const Bytes& word : words) {
      const Bytes name = full_name(*command, word);
      const auto is_wanted = [&](BytesView category) {
        return equals_ignoring_case(filter[2], category.substr(1));
      };
      if (filter.empty() ||
          (is_by("aclcat") && std::ranges::any_of(categories(*command, word), is_wanted)) ||
          (is_by("pattern") &&
           kv::glob_matches(filter[2].substr(0, kv::kMaxPatternBytes), name, steps))) {
        names.push_back(Reply::bulk(name));
      }
    }
  }
  return Reply::array(std::move(names));
}

Answer config_set(const LocalCall& call) {
  const Args pairs = call.args.subspan(2);
  if (pairs.empty() || pairs.size() % 2 != 0) return wrong_arity("config|set");
  for (const auto& [name, value] : known_settings(call.context.view)) {
    for (std::size_t at = 0; at < pairs.size(); at += 2) {
      if (!equals_ignoring_case(pairs[at], name) || kv::find_cluster_setting(name) != nullptr)
        continue;
      return Reply::error(fmt::format(
          "ERR CONFIG SET failed (possibly related to argument '{}') - can't set immutable config",
          name));
    }
  }
  auto encoded = kv::encode_settings(pairs);
  if (!encoded) return Reply::error(encoded.error().context);
  return LogRequest{*std::move(encoded)};
}

}  // namespace

Answer run_config(const LocalCall& call) {
  if (equals_ignoring_case(call.args[1], "get")) {
    return call.args.size() < 3 ? wrong_arity("config|get") : config_get(call);
  }
  if (equals_ignoring_case(call.args[1], "set")) return config_set(call);
  return unknown_subcommand("CONFIG", call.args[1], std::array<BytesView, 2>{"get", "set"});
}

Reply run_command(const LocalCall& call) {
  const Args rest = call.args.subspan(std::min<std::size_t>(2, call.args.size()));
  if (call.args.size() == 1) return all_command_infos();
  const BytesView subcommand = call.args[1];
  if (equals_ignoring_case(subcommand, "count")) {
    return rest.empty() ? Reply::integer(command_count()) : wrong_arity("command|count");
  }
  // Each name costs far more than its bytes.
  if (rest.size() > static_cast<std::size_t>(command_count()) &&
      !equals_ignoring_case(subcommand, "getkeys")) {
    return Reply::error("ERR more names than there are commands");
  }
  if (equals_ignoring_case(subcommand, "list")) return command_list(rest);
  if (equals_ignoring_case(subcommand, "docs")) return command_docs(rest);
  if (equals_ignoring_case(subcommand, "info")) {
    if (rest.empty()) return all_command_infos();
    std::vector<Reply> infos;
    for (const BytesView name : rest) infos.push_back(command_info(name));
    return Reply::array(std::move(infos));
  }
  if (equals_ignoring_case(subcommand, "getkeys")) {
    return rest.empty() ? wrong_arity("command|getkeys") : command_keys(rest);
  }
  return unknown_subcommand("COMMAND", subcommand,
                            std::array<BytesView, 5>{"count", "docs", "getkeys", "info", "list"});
}

Reply run_info(const LocalCall& call) {
  return Reply::bulk(info_text(call.context, call.args.subspan(1)));
}

Reply run_time(const LocalCall& call) {
  // The clock is read once a turn, in milliseconds.
  const WallMillis now = call.context.view.wall();
  return Reply::array({Reply::bulk(fmt::format("{}", now / 1000)),
                       Reply::bulk(fmt::format("{}", now % 1000 * 1000))});
}

}  // namespace kvcluster::session
