#include "session/commands_introspection.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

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
      found.emplace_back(Reply::bulk(name), Reply::bulk(value));
      break;
    }
  }
  return Reply::map(std::move(found));
}

}  // namespace

Reply run_config(const LocalCall& call) {
  if (equals_ignoring_case(call.args[1], "get")) {
    return call.args.size() < 3 ? wrong_arity("config|get") : config_get(call);
  }
  if (equals_ignoring_case(call.args[1], "set")) {
    return Reply::error(
        "ERR CONFIG SET is not supported: settings are given to kvstore when it starts");
  }
  return unknown_subcommand("CONFIG", call.args[1], std::array<BytesView, 1>{"get"});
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
                            std::array<BytesView, 4>{"count", "docs", "getkeys", "info"});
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
