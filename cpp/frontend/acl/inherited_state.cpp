#include "frontend/acl/inherited_state.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <cstddef>
#include <vector>

#include "kv/state/cluster_settings.hpp"

namespace kvcluster::frontend {
namespace {

// The names are untrusted, so they are escaped and their size is limited.
std::string list_remaining(const std::set<Bytes>& before, const std::set<Bytes>& now) {
  constexpr std::size_t kMaxNames = 10;
  constexpr std::size_t kMaxNameBytes = 64;
  std::vector<std::string> names;
  std::size_t count = 0;
  for (const Bytes& name : before) {
    if (now.contains(name) && ++count <= kMaxNames)
      names.push_back(fmt::format("{:?}", name.substr(0, kMaxNameBytes)));
  }
  if (count > kMaxNames) names.push_back(fmt::format("and {} more", count - kMaxNames));
  return fmt::format("{}", fmt::join(names, ", "));
}

}  // namespace

InheritedState InheritedState::of(const kv::StateMachine& state) {
  InheritedState found;
  for (const auto& [name, user] : *state.users()) {
    if (name != kv::kDefaultUser) found.users.insert(name);
  }
  for (const kv::ClusterSetting& setting : kv::cluster_settings()) {
    if (setting.is_report()) continue;
    if (kv::setting_text(state.keyspace(), setting.name) != setting.default_value)
      found.settings.emplace(setting.name);
  }
  return found;
}

std::string InheritedState::describe(const kv::StateMachine& state) const {
  if (users.empty() && settings.empty()) return {};
  const InheritedState now = of(state);
  const std::string user_names = list_remaining(users, now.users);
  const std::string setting_names = list_remaining(settings, now.settings);
  if (user_names.empty() && setting_names.empty()) return {};
  return fmt::format("Users from before: {}. Stored settings from before: {}.",
                     user_names.empty() ? "none" : user_names,
                     setting_names.empty() ? "none" : setting_names);
}

}  // namespace kvcluster::frontend
