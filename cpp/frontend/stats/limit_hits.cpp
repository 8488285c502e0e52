#include "frontend/stats/limit_hits.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::frontend {
namespace {

struct Limit {
  LimitKind kind;
  BytesView name;
  BytesView setting;  // empty if the limit is fixed
  // Replaces the error in the log, if a script can rewrite that error or it can quote a password.
  BytesView description = {};
};

// docs/reference/limits.md lists these names.
constexpr Limit kLimits[] = {
    {LimitKind::kExecutionTime, "execution_time", "max-execution-time-ms"},
    {LimitKind::kRequestMemory, "request_memory", "max-request-memory-bytes"},
    {LimitKind::kRequestSize, "request_size", "max-request-bytes"},
    {LimitKind::kScriptOutput, "script_output", "max-request-bytes"},
    {LimitKind::kScriptTotal, "script_total", ""},
    {LimitKind::kStoredScripts, "stored_scripts", "max-script-bytes"},
    {LimitKind::kDataSize, "data_size", "max-data-bytes"},
    {LimitKind::kDiskSpace, "disk_space", "min-free-disk-bytes"},
    {LimitKind::kStringSize, "string_size", "", "a string would exceed the maximum size"},
    {LimitKind::kInlineSize, "inline_size", ""},
    {LimitKind::kDatabases, "databases", "", "the database index is out of range"},
    {LimitKind::kLuaStack, "lua_stack", "",
     "the script exceeded the size or nesting depth of a Lua stack"},
    {LimitKind::kLuaSource, "lua_source", "", "the Lua source code is too long"},
    {LimitKind::kLibraryLoad, "library_load", "", "the library took too many instructions to load"},
    {LimitKind::kSavedReply, "saved_reply", ""},
    {LimitKind::kAclSize, "acl_size", "",
     "a user has too many rules, or all users together are too large"},
    {LimitKind::kWatches, "watches", ""},
    {LimitKind::kWatchHistory, "watch_history", "memory-bytes"},
    {LimitKind::kTrackedKeys, "tracked_keys", "max-tracked-keys"},
    {LimitKind::kWaitingRequests, "waiting_requests", ""},
    {LimitKind::kBackups, "backups", ""},
    {LimitKind::kClientList, "client_list", ""},
    {LimitKind::kUnauthenticatedSize, "unauthenticated_size", ""},
    {LimitKind::kUnauthenticatedArgs, "unauthenticated_args", ""},
    {LimitKind::kHandshakeTime, "handshake_time", ""},
    {LimitKind::kConnections, "connections", "max-connections"},
    {LimitKind::kConnectionShare, "connection_share", "max-connections"},
    {LimitKind::kClientMemory, "client_memory", "memory-bytes"},
    {LimitKind::kUnreadMessages, "unread_messages", "max-output-bytes"},
};
static_assert(std::size(kLimits) == std::to_underlying(kLastLimitKind));

const Limit& limit_row(LimitKind kind) {
  const Limit* const limit = std::ranges::find(kLimits, kind, &Limit::kind);
  KV_CHECK(limit != std::end(kLimits), "unknown limit");
  return *limit;
}

}  // namespace

BytesView LimitHit::name() const { return limit_row(limit).name; }

LimitHits::LimitHits() {
  for (const Limit& limit : kLimits) counts_[limit.name] = 0;
}

void LimitHits::add(LimitHit hit) {
  const Limit& limit = limit_row(hit.limit);
  ++counts_[limit.name];
  if (!limit.description.empty()) hit.detail = limit.description;
  if (on_hit) on_hit(hit, limit.setting);
}

}  // namespace kvcluster::frontend
