#include "frontend/admin/eviction_arguments.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "frontend/reports/setting_checks.hpp"
#include "kv/commands/generic/config_command.hpp"
#include "kv/state/cluster_settings.hpp"

namespace kvcluster::frontend {

EvictionArguments::EvictionArguments(Parts& parts, node::EventLog& log)
    : parts_(parts), writes_(parts.view, parts.batch, kRequestId), log_(log) {
  for (const BytesView name : kv::kEvictionLimits) {
    if (std::ranges::count(parts.view.options().given_settings, name) > 0) parts.bounds[name];
  }
}

void EvictionArguments::poll(Instant now) {
  if (!writes_.catch_up(now, !parts_.bounds.empty())) return;
  const NodeView& view = parts_.view;
  std::vector<SettingValues> members = peer_settings(parts_);
  SettingValues& own = members.emplace_back(own_settings(view.options()));
  for (const BytesView name : kv::kEvictionLimits) {
    const auto bound = parts_.bounds.find(name);
    if (bound == parts_.bounds.end()) continue;
    const BytesView stored = kv::setting_text(view.state()->keyspace(), name);
    if (bound->second.empty()) bound->second = stored;
    const Bytes& value = own[Bytes(name)];
    if (stored.empty() || stored != bound->second || kv::evicts_no_more(name, stored, value)) {
      parts_.bounds.erase(bound);
      continue;
    }
    const auto evicts_more = [&](SettingValues& values) {
      return !kv::evicts_no_more(name, values[Bytes(name)], stored);
    };
    // A member that is not in this majority cannot evict more without one that is.
    const bool is_majority = 2 * members.size() > view.status().members.size();
    if (!is_majority || std::ranges::any_of(members, evicts_more)) continue;
    log_.info(fmt::format("{} is given as {}, which evicts less. Ending the stored value {}", name,
                          value, stored),
              {{"event", "stored_setting_ended"}});
    return writes_.write(kv::encode_settings(std::array{name, BytesView()}).value());
  }
  writes_.back_off();
}

Bytes settings_for_backup(const settings::NodeOptions& options, std::vector<SettingValues> peers) {
  Bytes text;
  for (const BytesView name : kv::kEvictionLimits) {
    Bytes value = own_settings(options)[Bytes(name)];
    for (SettingValues& peer : peers) {
      if (kv::evicts_no_more(name, peer[Bytes(name)], value)) value = peer[Bytes(name)];
    }
    text += fmt::format("{}={}\n", name, value);
  }
  return text + fmt::format("password={}\n", options.password.empty() ? "no" : "yes");
}

}  // namespace kvcluster::frontend
