// Formats setting values in command-line syntax.
#pragma once

#include <concepts>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "settings/setting_table.hpp"

namespace kvcluster::settings {

// Splits a unit such as "text|json" into the allowed values. For an enum, they are in the order of
// its enumerators.
[[nodiscard]] std::vector<std::string> choices(BytesView unit);
template <typename Enum>
std::string name_of(BytesView unit, Enum value) {
  return choices(unit).at(static_cast<std::size_t>(value));
}

// Splits a list at commas and spaces, and drops empty items.
[[nodiscard]] std::vector<std::string> split_list(BytesView text);

// Returns the unit that a duration setting assumes for a bare number.
[[nodiscard]] Duration time_unit(const Setting& setting);

// A non-empty secret is formatted as "(hidden)".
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
