// The values of settings as text, in the form in which the command line takes them.
#pragma once

#include <concepts>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "settings/setting_table.hpp"

namespace kvcluster::settings {

// What stands between the | of a setting's unit; for an enum, the names of its values in order.
[[nodiscard]] std::vector<std::string> choices(BytesView unit);
template <typename Enum>
std::string name_of(BytesView unit, Enum value) {
  return choices(unit).at(static_cast<std::size_t>(value));
}

// How long 1 is in the unit of a time.
[[nodiscard]] Duration time_unit(const Setting& setting);

// A secret shows only that there is one.
[[nodiscard]] std::string text_of(const Setting& setting, const std::string& value);
[[nodiscard]] std::string text_of(const Setting& setting, bool value);
[[nodiscard]] std::string text_of(const Setting& setting, Duration value);
[[nodiscard]] std::string text_of(const Setting& setting, TimeRange value);
[[nodiscard]] std::string text_of(const Setting& setting, NodeId value);
[[nodiscard]] std::string text_of(const Setting& setting, const std::vector<PeerAddress>& value);
template <std::integral Number>
std::string text_of(const Setting& /*setting*/, Number value) {
  return std::to_string(value);
}
template <typename Value>
std::string text_of(const Setting& setting, const std::optional<Value>& value) {
  return value ? text_of(setting, *value) : "";
}
template <typename Enum>
  requires std::is_enum_v<Enum>
std::string text_of(const Setting& setting, Enum value) {
  return name_of(setting.unit, value);
}

}  // namespace kvcluster::settings
