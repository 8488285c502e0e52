#include "frontend/reports/member_report.hpp"

#include <utility>

#include "base/codec.hpp"
#include "frontend/reports/setting_checks.hpp"

namespace kvcluster::frontend {
namespace {

// These values are part of the wire format. A receiver skips the kinds that it does not know.
enum class ReportItem : std::uint8_t { kSetting = 0, kWarning = 1, kCritical = 2, kDelays = 3 };

}  // namespace

Bytes member_report(const Parts& parts, const NodeStatus& status) {
  const MetricSource source{parts, status};
  Bytes report;
  Encoder out(report);
  const auto add = [&out](ReportItem kind, BytesView name, BytesView text) {
    out.u8(std::to_underlying(kind));
    out.bytes(name);
    out.bytes(text);
  };
  for (const auto& [name, value] : shared_settings(source)) add(ReportItem::kSetting, name, value);
  for (const HealthCheck& check : health_checks()) {
    if (check.scope == HealthCheck::Scope::kCluster) continue;
    if (check.scope == HealthCheck::Scope::kLeader && status.core.leader != status.id) continue;
    if (const auto problem = check.find_problem(source)) {
      add(problem->is_critical ? ReportItem::kCritical : ReportItem::kWarning, check.name,
          problem->text);
    }
  }
  Bytes delays;
  for (const auto field : kDelayFields)
    Encoder(delays).u32(static_cast<std::uint32_t>((parts.stats.monitor.delays().*field).count()));
  add(ReportItem::kDelays, "", delays);
  return report;
}

std::optional<MemberReport> peer_report(const Parts& parts, NodeId member) {
  const BytesView encoded = parts.presence.report(member);
  if (encoded.empty()) return std::nullopt;
  MemberReport report;
  for (Decoder in(encoded); !in.finished();) {
    const ReportItem kind{in.u8()};
    const std::string name(in.bytes());
    const std::string text(in.bytes());
    if (!in.ok()) return std::nullopt;
    if (kind == ReportItem::kSetting) report.settings[name] = text;
    if (kind == ReportItem::kWarning || kind == ReportItem::kCritical)
      report.problems[name] = {text, kind == ReportItem::kCritical};
    if (kind != ReportItem::kDelays) continue;
    Decoder delays(text);
    for (const auto field : kDelayFields) report.delays.*field = Duration(delays.u32());
  }
  return report;
}

}  // namespace kvcluster::frontend
