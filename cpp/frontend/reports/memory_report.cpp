#include "frontend/reports/memory_report.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "frontend/process_usage.hpp"

namespace kvcluster::frontend {
namespace {

double size_ratio(std::uint64_t part, std::uint64_t whole) {
  return whole == 0 ? 0 : static_cast<double>(part) / static_cast<double>(whole);
}

struct MemoryReport {
  const Parts& parts;
  const StorageStatus& storage;
  ProcessUsage usage = parts.view.process_usage();
  ProcessMemory process = usage.memory;
  // Tools compare used_memory with maxmemory, so with a quota, used_memory is the data size.
  std::uint64_t used = storage.max_data_bytes == 0 ? process.allocated_bytes : storage.data_bytes;
  std::uint64_t peak = parts.stats.sampler.update_peak(used);
  std::uint64_t dataset = storage.data_bytes;  // is on disk, so it can exceed `used`
  std::uint64_t overhead = used - std::min(dataset, used);
  std::uint64_t scripts = parts.view.activity().script_bytes;
  double fragmentation = size_ratio(process.anonymous_bytes, process.allocated_bytes);
  std::int64_t fragmentation_bytes =
      static_cast<std::int64_t>(process.anonymous_bytes - process.allocated_bytes);
};

std::string human_size(std::uint64_t bytes) {
  if (bytes < 1024) return fmt::format("{}B", bytes);
  BytesView units = "KMGTPE";
  double size = static_cast<double>(bytes) / 1024;
  while (size >= 1024) {
    size /= 1024;
    units.remove_prefix(1);
  }
  return fmt::format("{:.2f}{}", size, units.front());
}

}  // namespace

void memory_section(const Parts& parts, const NodeStatus& status, std::string& out) {
  const MemoryReport report{parts, status.storage};
  const auto add_size = [&out](BytesView name, std::uint64_t bytes) {
    out += fmt::format("{0}:{1}\r\n{0}_human:{2}\r\n", name, bytes, human_size(bytes));
  };
  add_size("used_memory", report.used);
  add_size("used_memory_rss", report.process.resident_bytes);
  add_size("used_memory_peak", report.peak);
  add_size("used_memory_lua", report.scripts);
  add_size("used_memory_vm_total", report.scripts);
  const kv::StateMachine* const state = parts.view.state();
  add_size("used_memory_scripts", state == nullptr ? 0 : state->keyspace().sizes().scripts);
  add_size("total_system_memory", report.usage.system_memory_bytes);
  add_size("maxmemory", status.storage.max_data_bytes);
  kv::EvictionSettings eviction{.policy = parts.view.options().maxmemory_policy};
  if (state != nullptr) eviction = kv::eviction_settings(state->keyspace(), eviction);
  out += fmt::format("maxmemory_policy:{}\r\n", eviction.policy);
  out +=
      fmt::format("used_memory_peak_perc:{:.2f}%\r\n", 100 * size_ratio(report.used, report.peak));
  out += fmt::format("used_memory_startup:{}\r\n", parts.stats.startup_memory_bytes);
  out += fmt::format("used_memory_dataset:{}\r\n", report.dataset);
  out += fmt::format("used_memory_overhead:{}\r\n", report.overhead);
  out += fmt::format("mem_fragmentation_ratio:{:.2f}\r\n", report.fragmentation);
  out += fmt::format("mem_fragmentation_bytes:{}\r\n", report.fragmentation_bytes);
  out += fmt::format("mem_clients_normal:{}\r\n", *parts.registry.memory());
  out += fmt::format("mem_replication_backlog:{}\r\n", status.storage.log_memory_bytes);
  out += fmt::format("lazyfree_pending_objects:{}\r\n",
                     state == nullptr ? 0 : state->keyspace().garbage_count());
}

kv::Reply memory_stats(const Parts& parts) {
  const NodeStatus status = parts.view.status();
  const MemoryReport report{parts, status.storage};
  const kv::StateMachine* const state = parts.view.state();
  const std::uint64_t keys = state == nullptr ? 0 : state->keyspace().key_count();
  std::vector<std::pair<kv::Reply, kv::Reply>> fields;
  const auto add = [&fields](BytesView name, auto number) {
    fields.emplace_back(kv::Reply::bulk(name),
                        kv::Reply::integer(static_cast<std::int64_t>(number)));
  };
  const auto add_double = [&fields](BytesView name, double number) {
    fields.emplace_back(kv::Reply::bulk(name), kv::Reply{number});
  };
  add("peak.allocated", report.peak);
  add("total.allocated", report.used);
  add("startup.allocated", parts.stats.startup_memory_bytes);
  add("replication.backlog", status.storage.log_memory_bytes);
  add("clients.normal", *parts.registry.memory());
  add("lua.caches", report.scripts);
  add("overhead.total", report.overhead);
  add("keys.count", keys);
  add("keys.bytes-per-key", size_ratio(status.storage.data_bytes, keys));
  add("dataset.bytes", report.dataset);
  add_double("dataset.percentage",
             100 * size_ratio(report.dataset, report.dataset + report.overhead));
  add_double("peak.percentage", 100 * size_ratio(report.used, report.peak));
  add_double("fragmentation", report.fragmentation);
  add("fragmentation.bytes", report.fragmentation_bytes);
  return kv::Reply::map(std::move(fields));
}

}  // namespace kvcluster::frontend
