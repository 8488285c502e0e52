#include "frontend/admin/changed_arguments.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "base/integer.hpp"
#include "frontend/reports/setting_checks.hpp"
#include "kv/commands/generic/config_command.hpp"
#include "kv/state/cluster_settings.hpp"

namespace kvcluster::frontend {
namespace {

constexpr std::array kEvictionArguments = {kv::kMaxDataSetting, kv::kEvictionPolicySetting,
                                           kv::kEvictionDatabasesSetting};

bool is_given(const settings::NodeOptions& options, BytesView name) {
  return std::ranges::count(options.given_settings, name) > 0;
}

// The value is empty if the argument is absent, so giving the default value is a change too.
Bytes argument_line(const settings::NodeOptions& options, BytesView name) {
  return fmt::format("{}={}\n", name,
                     is_given(options, name) ? own_settings(options)[Bytes(name)] : "");
}

Bytes argument_record(const settings::NodeOptions& options) {
  Bytes record;
  for (const BytesView name : kEvictionArguments) record += argument_line(options, name);
  return record;
}

// Returns true if the setting `name` evicts nothing with `value` that it keeps with `other`.
bool evicts_no_more(BytesView name, BytesView value, BytesView other) {
  if (name == kv::kMaxDataSetting) {
    return value == "0" || (other != "0" && parse_integer(value) >= parse_integer(other));
  }
  const auto policy = [name](BytesView text) {
    return name == kv::kEvictionPolicySetting ? kv::EvictionPolicy({Bytes(text), "all"})
                                              : kv::EvictionPolicy({"allkeys-lru", Bytes(text)});
  };
  return policy(other).covers(policy(value));
}

}  // namespace

void ChangedArguments::open(const std::optional<Bytes>& saved, Save save) {
  const settings::NodeOptions& options = parts_.view.options();
  if (saved == argument_record(options)) return;
  if (!saved || parts_.view.state() == nullptr) return save(argument_record(options));
  for (const BytesView name : kEvictionArguments) {
    // Removing an argument keeps the stored value.
    if (is_given(options, name) && !saved->contains(argument_line(options, name)))
      parts_.changed_arguments.insert(name);
  }
  save_ = std::move(save);
}

void ChangedArguments::poll(Instant now) {
  if (!writes_.catch_up(now, save_ != nullptr)) return;
  const NodeView& view = parts_.view;
  SettingValues own = own_settings(view.options());
  std::vector<SettingValues> peers = peer_settings(parts_);
  if (2 * (peers.size() + 1) <= view.status().members.size()) return writes_.back_off();

  for (const BytesView name : parts_.changed_arguments) {
    const BytesView stored = kv::setting_text(view.state()->keyspace(), name);
    const auto evicts_more = [&](SettingValues& values) {
      return !evicts_no_more(name, values[Bytes(name)], stored);
    };
    const Bytes& value = own[Bytes(name)];
    if (stored.empty() || evicts_more(own) || evicts_no_more(name, stored, value) ||
        std::ranges::any_of(peers, evicts_more))
      continue;
    log_.info(fmt::format("{0} has changed to {1}, which evicts less. Ending the value {2} that "
                          "CONFIG SET has stored",
                          name, value, stored),
              {{"event", "stored_setting_ended"}});
    return writes_.write(kv::encode_settings(std::array{name, BytesView()}).value());
  }
  parts_.changed_arguments.clear();
  std::exchange(save_, nullptr)(argument_record(view.options()));
}

}  // namespace kvcluster::frontend
