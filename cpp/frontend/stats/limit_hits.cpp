#include "frontend/stats/limit_hits.hpp"

#include <algorithm>
#include <ranges>

#include "base/check.hpp"

namespace kvcluster::frontend {
namespace {

struct Limit {
  BytesView name;
  BytesView setting;  // empty if the limit is fixed
  // The texts that identify the limit's error replies, separated by '|'. One '*' matches any
  // text. Empty if the limit never causes an error reply.
  BytesView errors = {};
};

// The first match counts. docs/runbooks/monitoring.md lists these names.
constexpr Limit kLimits[] = {
    {"execution_time", "max-execution-time-ms", "the execution time exceeded"},
    {"request_memory", "max-request-memory-bytes",
     "the working memory exceeded|the node ran out of memory"},
    {"request_size", "max-request-bytes", "the request exceeded|invalid bulk length"},
    {"script_output", "max-request-bytes", "the script's writes or reply exceeded"},
    {"script_total", "", "the script's writes and reply together exceeded"},
    {"stored_scripts", "max-script-bytes", "stored scripts exceeded"},
    {"data_size", "max-data-bytes", "OOM *max-data-bytes"},
    {"disk_space", "min-free-disk-bytes", "OOM *disk"},
    {"string_size", "", "string exceeds maximum allowed size"},
    {"inline_size", "", "too big inline request"},
    {"databases", "", "DB index is out of range"},
    {"lua_stack", "",
     "stack overflow|reached lua stack limit|too many results|too many captures|"
     "pattern too complex|too many nested data|excessive depth|too many syntax levels"},
    {"lua_source", "", "source code is longer than"},
    {"library_load", "", "FUNCTION LOAD timeout"},
    {"saved_reply", "", "its reply is no longer stored"},
    {"acl_size", "", "A user can have at most|the total size of all ACL users"},
    {"watches", "", "a connection can watch at most"},
    {"watch_history", "memory-bytes", "revision *has been compacted"},
    {"tracked_keys", "max-tracked-keys"},
    {"waiting_requests", "", "too many commands are waiting"},
    {"backups", "", "too many backups in progress"},
    {"client_list", "", "the client list of node"},
    {"unauthenticated_size", "", "unauthenticated bulk length|error: command exceeds the limit"},
    {"unauthenticated_args", "", "unauthenticated multibulk length|too many arguments in inline"},
    {"handshake_time", ""},
    {"connections", "max-connections"},
    {"connection_share", "max-connections"},
    {"client_memory", "memory-bytes"},
    {"unread_messages", "max-output-bytes"},
};

// A script can return an error of any length. The node's own errors are shorter than this.
constexpr std::size_t kMaxSearchedErrorBytes = 2048;
constexpr std::size_t kMaxHitDetailBytes = 256;

}  // namespace

std::optional<LimitHit> find_limit_hit(BytesView error) {
  error = error.substr(0, kMaxSearchedErrorBytes);
  for (const Limit& limit : kLimits) {
    for (const auto part : std::views::split(limit.errors, '|')) {
      const BytesView text(part.begin(), part.end());
      const std::size_t star = text.find('*');
      const std::size_t begin = error.find(text.substr(0, star));
      if (begin == BytesView::npos) continue;
      // The start of the error is omitted, because it may quote a password.
      const BytesView rest = error.substr(begin);
      if (star == BytesView::npos || rest.contains(text.substr(star + 1)))
        return LimitHit{.limit = limit.name, .detail = rest.substr(0, kMaxHitDetailBytes)};
    }
  }
  return std::nullopt;
}

LimitHits::LimitHits() {
  for (const Limit& limit : kLimits) counts_[limit.name] = 0;
}

void LimitHits::add(const LimitHit& hit) {
  const Limit* const limit = std::ranges::find(kLimits, hit.limit, &Limit::name);
  KV_CHECK(limit != std::end(kLimits), "unknown limit");
  ++counts_[limit->name];
  if (on_hit) on_hit(hit, limit->setting);
}

}  // namespace kvcluster::frontend
