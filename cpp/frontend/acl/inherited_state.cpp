#include "frontend/acl/inherited_state.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <cstddef>
#include <vector>

#include "kv/state/cluster_settings.hpp"

namespace kvcluster::frontend {

std::string list_names(const std::set<Bytes>& all) {
  constexpr std::size_t kMaxNames = 10;
  constexpr std::size_t kMaxNameBytes = 64;
  std::vector<std::string> names;
  for (const Bytes& name : all) {
    if (names.size() < kMaxNames)
      names.push_back(fmt::format("{:?}", name.substr(0, kMaxNameBytes)));
  }
  if (all.size() > kMaxNames) names.push_back(fmt::format("and {} more", all.size() - kMaxNames));
  return all.empty() ? "none" : fmt::format("{}", fmt::join(names, ", "));
}

constexpr const char* kInheritedFormat = "Users from before: {}. Stored settings from before: {}.";

InheritedState InheritedState::of(const kv::StateMachine& state) {
  InheritedState found;
  for (const auto& [name, user] : *state.users()) {
    if (name != kv::kDefaultUser && name != kv::kHistoryUser) found.users.insert(name);
  }
  for (const kv::ClusterSetting& setting : kv::cluster_settings()) {
    if (setting.is_report()) continue;
    if (kv::setting_text(state.keyspace(), setting.name) != setting.default_value)
      found.settings.emplace(setting.name);
  }
  return found;
}

std::string InheritedState::describe() const {
  if (users.empty() && settings.empty()) return {};
  return fmt::format(kInheritedFormat, list_names(users), list_names(settings));
}

std::string InheritedState::count(const kv::StateMachine& state) const {
  if (users.empty() && settings.empty()) return {};
  InheritedState now = of(state);
  std::erase_if(now.users, [&](const Bytes& name) { return !users.contains(name); });
  std::erase_if(now.settings, [&](const Bytes& name) { return !settings.contains(name); });
  if (now.users.empty() && now.settings.empty()) return {};
  return fmt::format(kInheritedFormat, now.users.size(), list_names(now.settings));
}

}  // namespace kvcluster::frontend
