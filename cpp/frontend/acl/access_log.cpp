#include "frontend/acl/access_log.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

namespace kvcluster::frontend {
namespace {

constexpr Duration kDedupInterval = std::chrono::minutes(1);
// Number of recent entries to search for a duplicate.
constexpr std::ptrdiff_t kDedupEntries = 10;

}  // namespace

void AccessLog::add(DeniedAccess denied, std::uint64_t connection) {
  ++(denied.reason == "auth"      ? counters_.auth_failures
     : denied.reason == "command" ? counters_.commands_denied
     : denied.reason == "channel" ? counters_.channels_denied
                                  : counters_.keys_denied);
  const Instant now = view_.now();
  const WallMillis wall = view_.wall();
  if (on_denial) on_denial(now, denied, connection);
  const auto end = entries_.begin() + std::min(kDedupEntries, std::ssize(entries_));
  const auto duplicate = std::find_if(entries_.begin(), end, [&](const Entry& entry) {
    const DeniedAccess& other = entry.denied;
    return now - entry.last_seen <= kDedupInterval && other.reason == denied.reason &&
           other.in_transaction == denied.in_transaction && other.object == denied.object &&
           other.user == denied.user;
  });
  Entry entry{.denied = std::move(denied),
              .client = registry_.describe(connection).substr(0, kMaxLoggedNameBytes),
              .last_seen = now,
              .created_at = wall,
              .updated_at = wall};
  if (duplicate != end) {
    entry.count = duplicate->count + 1;
    entry.entry_id = duplicate->entry_id;
    entry.created_at = duplicate->created_at;
    entries_.erase(duplicate);
  } else {
    entry.entry_id = next_id_++;
  }
  entries_.push_front(std::move(entry));
  if (entries_.size() > kMaxEntries) entries_.pop_back();
}

kv::Reply AccessLog::newest(Instant now, std::size_t count) const {
  using kv::Reply;
  std::vector<Reply> items;
  for (const auto& [denied, client, occurrences, last_seen, id, created_at, updated_at] :
       entries_) {
    if (items.size() == count) break;
    const auto age_ms =
        std::chrono::duration_cast<std::chrono::milliseconds>(now - last_seen).count();
    items.push_back(Reply::map({
        {Reply::bulk("count"), Reply::integer(static_cast<std::int64_t>(occurrences))},
        {Reply::bulk("reason"), Reply::bulk(denied.reason)},
        {Reply::bulk("context"), Reply::bulk(denied.in_transaction ? "multi" : "toplevel")},
        {Reply::bulk("object"), Reply::bulk(denied.object)},
        {Reply::bulk("username"), Reply::bulk(denied.user)},
        {Reply::bulk("age-seconds"), Reply{static_cast<double>(age_ms) / 1000}},
        {Reply::bulk("client-info"), Reply::bulk(client)},
        {Reply::bulk("entry-id"), Reply::integer(id)},
        {Reply::bulk("timestamp-created"), Reply::integer(static_cast<std::int64_t>(created_at))},
        {Reply::bulk("timestamp-last-updated"),
         Reply::integer(static_cast<std::int64_t>(updated_at))},
    }));
  }
  return Reply::array(std::move(items));
}

}  // namespace kvcluster::frontend
