#include "server/metrics.hpp"

#include <fmt/format.h>

#include <limits>
#include <optional>

#include "frontend/reports/health_checks.hpp"
#include "frontend/reports/metric_table.hpp"

namespace kvcluster::server {
namespace {

using frontend::Metric;

double to_double(std::uint64_t value) { return static_cast<double>(value); }
double to_double(std::optional<std::uint64_t> value) {
  return value ? to_double(*value) : std::numeric_limits<double>::quiet_NaN();
}
double to_double(Duration value) { return std::chrono::duration<double>(value).count(); }

void write_metric_header(BytesView name, BytesView help, BytesView type, std::string& out) {
  out += fmt::format("# HELP kvcluster_{0} {1}\n# TYPE kvcluster_{0} {2}\n", name, help, type);
}

// fmt prints the shortest representation of `value` that round-trips.
void write_sample(BytesView name, BytesView labels, double value, std::string& out) {
  out += labels.empty() ? fmt::format("kvcluster_{} {}\n", name, value)
                        : fmt::format("kvcluster_{}{{{}}} {}\n", name, labels, value);
}

// The bucket bounds are the powers of two from 16 microseconds to 17 seconds.
void write_histogram(BytesView name, const frontend::LatencyHistogram& histogram,
                     std::string& out) {
  const std::string bucket = fmt::format("{}_bucket", name);
  for (Duration bound(16); bound < std::chrono::seconds(17); bound *= 2) {
    write_sample(bucket, fmt::format("le=\"{}\"", to_double(bound)),
                 to_double(histogram.count_at_most(bound)), out);
  }
  write_sample(bucket, "le=\"+Inf\"", to_double(histogram.count()), out);
  write_sample(fmt::format("{}_sum", name), {}, to_double(histogram.sum()), out);
  write_sample(fmt::format("{}_count", name), {}, to_double(histogram.count()), out);
}

}  // namespace

std::string metrics_text(const frontend::Parts& parts) {
  const frontend::NodeStatus status = parts.view.status();
  std::string out;
  for (const Metric& metric : frontend::metrics()) {
    if (metric.name.empty()) continue;
    const BytesView type = metric.kind == Metric::Kind::kGauge ? "gauge" : "counter";
    if (!metric.help.empty()) write_metric_header(metric.name, metric.help, type, out);
    const frontend::MetricValue value = metric.read({parts, status});
    write_sample(metric.name, metric.labels,
                 std::visit([](auto sample) { return to_double(sample); }, value), out);
  }
  write_metric_header("limit_hits_total", "Requests and connections that hit a limit.", "counter",
                      out);
  for (const auto& [limit, count] : parts.stats.limit_hits.counts())
    write_sample("limit_hits_total", fmt::format("limit=\"{}\"", limit), to_double(count), out);
  write_metric_header("warning", "1 while the health report has the warning of this name.", "gauge",
                      out);
  for (const frontend::HealthCheck& check : frontend::health_checks()) {
    write_sample("warning", fmt::format("name=\"{}\"", check.name),
                 check.find_problem({parts, status}) ? 1 : 0, out);
  }
  for (const frontend::HistogramMetric& metric : frontend::histogram_metrics()) {
    write_metric_header(metric.name, metric.help, "histogram", out);
    write_histogram(metric.name, parts.stats.latencies.*metric.histogram, out);
  }
  for (const frontend::MemberMetric& metric : frontend::member_metrics()) {
    bool first = true;
    for (const frontend::MemberStatus& member : status.members) {
      const auto value = metric.read(status, member);
      if (!value) continue;
      if (std::exchange(first, false)) {
        write_metric_header(metric.name, metric.help, "gauge", out);
      }
      write_sample(metric.name, fmt::format("member=\"{}\"", member.id.value()), to_double(*value),
                   out);
    }
  }
  return out;
}

}  // namespace kvcluster::server
