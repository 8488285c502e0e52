#include "frontend/commands/tracking.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "base/mutant.hpp"
#include "frontend/local_limits.hpp"
#include "kv/codec/script_trace.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/record/record.hpp"
#include "kv/state/keyspace.hpp"

namespace kvcluster::frontend {
namespace {

void append_tracking_push(BytesView kind, const kv::Reply& payload, Bytes& out) {
  wire::encode_push_header(2, out);
  wire::encode_bulk(kind, out);
  wire::encode_reply(payload, wire::RespVersion::kResp3, out);
}

// A prefix may cover keys whose names the user must not learn.
bool is_visible(const kv::UserPermissions* permissions, BytesView key, kv::Meter& meter) {
  return permissions == nullptr || permissions->can_see_key(key, meter);
}

// Returns false for expired keys and fields, which are a side effect of applying a log entry.
bool is_caused_by_request(const kv::Change& change) {
  return change.kind != kv::ChangeKind::kExpire && change.kind != kv::ChangeKind::kExpireFields;
}

struct ChangedKey {
  Bytes key;
  bool caused_by_request;
};

// Groups the keys that one entry changed into invalidation messages, without duplicates.
std::vector<kv::Reply> build_invalidations(const Tracking& tracking,
                                           const std::vector<ChangedKey>& changed) {
  std::vector<kv::Reply> arrays;
  std::map<BytesView, std::vector<kv::Reply>> by_prefix;
  std::set<BytesView> seen;
  for (const ChangedKey& entry : changed) {
    if (!seen.insert(entry.key).second) continue;
    if (const Bytes* const prefix = tracking.prefix_of(entry.key)) {
      by_prefix[*prefix].push_back(kv::Reply::bulk(entry.key));
    } else {
      arrays.push_back(kv::Reply::array({kv::Reply::bulk(entry.key)}));
    }
  }
  for (auto& [prefix, keys] : by_prefix) arrays.push_back(kv::Reply::array(std::move(keys)));
  return arrays;
}

void send_invalidation(const PushBatch& batch, TrackedKeys& tracked, kv::Reply keys) {
  const std::int64_t target_id = tracked.tracking.redirect;
  if (target_id == 0) return append_tracking_push("invalidate", keys, batch.out);
  ClientState* const receiver = batch.registry.find(target_id).value_or(nullptr);
  const bool moves_with_target =
      tracked.tracking.redirect_stream && batch.client.stream.moves_listeners;
  if (receiver != nullptr && !receiver->is_closing()) {
    // The previous node may have failed before it could tell the target's proxy.
    if (moves_with_target && receiver->stream.redirectors == StreamTraits::Redirectors::kNone)
      receiver->stream.redirectors = StreamTraits::Redirectors::kOfSameProxy;
    tracked.redirect_broken = false;
    return batch.watches.redirect(receiver->id, std::move(keys));
  }
  // Unless this node has seen the target end, it may still be moving.
  if (moves_with_target && !tracked.redirect_broken) {
    tracked.invalidate_all = true;
    return;
  }
  tracked.redirect_broken = true;
  if (batch.client.version == wire::RespVersion::kResp3)
    append_tracking_push("tracking-redir-broken", kv::Reply::integer(target_id), batch.out);
}

// Returns false if more keys remain to be evicted.
bool evict_excess_keys(const PushBatch& batch, TrackedKeys& tracked) {
  constexpr std::size_t kBatchSize = 1024;
  const std::size_t limit = batch.view.options().client_limits.max_tracked_keys;
  if (tracked.replies.size() <= limit) return true;
  const std::vector<Bytes> keys = tracked.evict(
      std::min(tracked.replies.size() - limit, kBatchSize), batch.queue.first_unsent());
  if (!keys.empty())
    batch.limit_hits.add(
        batch.client.hit(LimitKind::kTrackedKeys, "invalidated keys that have not changed"));
  for (const Bytes& key : keys)
    send_invalidation(batch, tracked, kv::Reply::array({kv::Reply::bulk(key)}));
  return keys.empty() || tracked.replies.size() <= limit;
}

bool has_saved_reply(const kv::StateMachine& state, const kv::OnceRequest& once) {
  const auto user = state.users()->find(once.user.empty() ? kv::kDefaultUser : once.user);
  if (user == state.users()->end()) return false;
  const auto session =
      state.keyspace().sessions().find(kv::session_key(user->second.created_at, once.client));
  return session && session->sequence == once.sequence;
}

}  // namespace

void track_reads(const CommandCall& call, const kv::RequestInfo& info, Listeners& listeners) {
  TrackedKeys* const tracked = listeners.watches.tracked(call.client.id);
  if (!tracked->tracks_next_read()) return;
  const kv::Command& command = *kv::find_data_command(call.args[0]);
  if (info.is_write || info.is_scripting) return;
  for (const BytesView key : extract_keys(command, call.args)) {
    if (call.client.transaction.active()) {
      call.client.transaction.track_at_exec(key);
    } else {
      tracked->track(key, call.queue.next_number(), call.options.client_limits.max_tracked_keys);
    }
  }
}

void track_script_reads(KeyWatches& watches, std::size_t max_keys, const ClientState& client,
                        const kv::ScriptTrace& trace, std::uint64_t reply) {
  TrackedKeys* const tracked = watches.tracked(client.id);
  if (tracked == nullptr || (trace.flags & kv::flag::kTraceForTracking) == 0) return;
  if (trace.omitted > 0) return tracked->overflow();
  for (const auto& [database, args] : trace.commands) {
    const kv::Command* const command = kv::find_data_command(args[0]);
    if (command == nullptr || !command->has(kv::Command::kReadonly) ||
        !command->accepts_arity(args.size())) {
      continue;
    }
    for (const BytesView key : extract_keys(*command, args)) {
      tracked->track(key, reply, max_keys);
    }
  }
  tracked->reader.rewind();  // the keys may have changed before the index had them
}

void track_replay(const CommandCall& call, BytesView request, KeyWatches& watches) {
  TrackedKeys* const tracked = watches.tracked(call.client.id);
  if (tracked == nullptr) return;
  if (kv::peek_operation(request) == kv::Operation::kTransaction) {
    const auto transaction = kv::decode_transaction(request).value();
    for (const BytesView command : transaction.requests) track_replay(call, command, watches);
  } else if (kv::peek_operation(request) == kv::Operation::kOnce) {
    tracked->after_last_replay = call.queue.next_number() + 1;
    const kv::StateMachine* const state = call.view.state();
    if (state != nullptr && has_saved_reply(*state, kv::decode_once(request).value()))
      tracked->overflow();
  }
}

void track_own_write(KeyWatches& watches, const ClientState& client, Index index) {
  TrackedKeys* const tracked = watches.tracked(client.id);
  if (tracked != nullptr && index != Index{}) tracked->record_own_write(index);
}

void expire_caching_choice(const CommandCall& call, KeyWatches& watches) {
  if (call.client.transaction.active() || equals_ignoring_case(call.args[0], "client")) return;
  watches.tracked(call.client.id)->caching = false;
}

// RESP2 has no pushes, so a subscriber receives the invalidation as a message.
void push_redirected_invalidation(const ClientState& client, ReplyQueue& queue,
                                  const kv::Reply& keys) {
  if (client.version == wire::RespVersion::kResp3)
    return append_tracking_push("invalidate", keys, queue.between_replies());
  if (client.subscribed.empty()) return;
  Bytes& out = queue.add_message();
  wire::encode_array_header(3, out);
  wire::encode_bulk("message", out);
  wire::encode_bulk("__redis__:invalidate", out);
  wire::encode_reply(keys, client.version, out);
}

bool push_invalidations(const PushBatch& batch, KeyWatch& watch, const Blocker& blocker) {
  kv::Meter meter = unlimited_meter(batch.view);
  TrackedKeys& tracked = *watch.tracked;
  ChangeReader& reader = *watch.reader;
  // RESP2 has no pushes, so invalidations wait for HELLO 3.
  if (batch.client.version == wire::RespVersion::kResp2 && tracked.tracking.redirect == 0)
    return true;
  tracked.own_revisions.erase(tracked.own_revisions.begin(),
                              tracked.own_revisions.lower_bound(reader.cursor.next));
  std::vector<ChangedKey> changed;
  while (reader.cursor.next <= batch.ring.last()) {
    // A pending script may still report keys that it read before these changes.
    if (tracked.replies.empty() && tracked.tracking.prefixes.empty() && !tracked.invalidate_all &&
        batch.queue.empty()) {
      reader.cursor = {.next = batch.ring.last().next()};
      return true;
    }
    if (tracked.due_through < reader.cursor.next) {
      tracked.due_through = batch.ring.last();
      tracked.due_before_reply = batch.queue.next_number();
    }
    // Do not wait for a blocked command. It may never return, and it runs again before it does.
    if (blocker.active() && batch.queue.size() == 1 && !blocker.is_writing())
      tracked.due_before_reply = std::min(tracked.due_before_reply, batch.queue.first_unsent());
    bool must_wait = batch.queue.first_unsent() < tracked.due_before_reply;
    if (mutated(Mutant::kInvalidationOvertakes)) must_wait = false;
    if (must_wait) return reader.is_idle() && !tracked.invalidate_all;
    if (!tracked.invalidate_all) reader.skip(tracked.due_through);
    if (reader.cursor.next > tracked.due_through) continue;
    const bool is_overdue = batch.budget == 0 && reader.cursor.next <= batch.watches.overdue;
    if (batch.is_exhausted() && !is_overdue) return false;
    if (std::exchange(tracked.invalidate_all, false) || is_overdue ||
        reader.cursor.next < batch.ring.oldest()) {
      send_invalidation(batch, tracked, kv::Reply::nil());
      tracked.untrack_all();
      reader.cursor = {.next = tracked.due_through.next()};
      continue;
    }
    const node::ChangeRing::Cursor before = reader.cursor;
    changed.clear();
    const auto revision = batch.ring.read(reader.cursor, [&](const kv::Change& change) {
      batch.budget -= std::min<std::size_t>(batch.budget, 1);
      if (tracked.may_be_stale(change.key) &&
          is_visible(batch.client.permissions.get(), change.key, meter))
        changed.push_back({Bytes(change.key), is_caused_by_request(change)});
    });
    if (revision && *revision > tracked.due_through) {  // applied after due_through was set
      reader.cursor = before;
      tracked.due_through = Index{};
      continue;
    }
    // With NOLOOP, the client's own keys stay tracked, since it may cache what it wrote.
    if (revision && tracked.own_revisions.contains(*revision)) {
      std::erase_if(changed, [](const ChangedKey& entry) { return entry.caused_by_request; });
    }
    if (changed.empty()) continue;
    for (kv::Reply& keys : build_invalidations(tracked.tracking, changed))
      send_invalidation(batch, tracked, std::move(keys));
    for (const ChangedKey& entry : changed) tracked.untrack(entry.key);
  }
  return evict_excess_keys(batch, tracked);
}

}  // namespace kvcluster::frontend
