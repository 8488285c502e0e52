#include "settings/setting_text.hpp"

#include <fmt/format.h>

#include "base/endpoint.hpp"

namespace kvcluster::settings {

std::vector<std::string> choices(BytesView unit) {
  std::vector<std::string> values;
  for (;;) {
    const std::size_t end = unit.find('|');
    values.emplace_back(unit.substr(0, end));
    if (end == BytesView::npos) return values;
    unit.remove_prefix(end + 1);
  }
}

std::vector<std::string> split_list(BytesView text) {
  std::vector<std::string> items;
  for (std::size_t end = 0, begin = 0;
       (begin = text.find_first_not_of(", ", end)) != BytesView::npos;) {
    end = text.find_first_of(", ", begin);
    items.emplace_back(text.substr(begin, end - begin));
  }
  return items;
}

Duration time_unit(const Setting& setting) {
  const BytesView unit = setting.unit;
  if (unit == "SECONDS") return std::chrono::seconds(1);
  if (unit == "MICROSECONDS") return std::chrono::microseconds(1);
  return std::chrono::milliseconds(1);
}

std::string text_of(const Setting& setting, const std::string& value) {
  return setting.details.is_secret && !value.empty() ? "(hidden)" : value;
}

std::string text_of(const Setting& /*setting*/, bool value) { return value ? "yes" : "no"; }

std::string text_of(const Setting& setting, Duration value) {
  return fmt::format("{}", value / time_unit(setting));
}

std::string text_of(const Setting& setting, TimeRange value) {
  const Duration unit = time_unit(setting);
  return fmt::format("{}-{}", value.min / unit, value.max / unit);
}

std::string text_of(const Setting& /*setting*/, NodeId value) {
  return fmt::format("{}", value.value());
}

std::string text_of(const Setting& /*setting*/, const std::vector<PeerAddress>& value) {
  std::string text;
  for (const PeerAddress& peer : value) {
    text += fmt::format("{}{}@{}", text.empty() ? "" : ",", peer.id.value(),
                        Endpoint{peer.host, peer.port}.text());
  }
  return text;
}

}  // namespace kvcluster::settings
