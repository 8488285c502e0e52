// CLIENT TRACKING: a client holds values in its own memory, and is told when their keys change.
//
//   >2 invalidate [key...]   their values are old: one key, or with BCAST those of one prefix
//   >2 invalidate nil        all values may be
//
// This node tells what it has applied, whoever answered the client's reads.
#include <algorithm>
#include <set>
#include <utility>

#include "kv/command_table.hpp"
#include "kv/record.hpp"
#include "session/local_limits.hpp"
#include "session/session.hpp"

namespace kvcluster::session {
namespace {

void append_tracking_push(BytesView kind, const kv::Reply& what, Bytes& out) {
  wire::encode_push_head(2, out);
  wire::encode_bulk(kind, out);
  wire::encode_reply(what, wire::RespVersion::kResp3, out);
}

// Whether the keys of the next read are to be noted.
bool notes_read(const HeldKeys& held) {
  const Tracking::Mode mode = held.tracking.mode;
  return mode != Tracking::Mode::kBroadcast && held.caching == (mode == Tracking::Mode::kOptIn);
}

// A prefix may cover keys whose names the user must not learn.
bool may_be_told(const kv::UserRights* rights, BytesView key, kv::Meter& meter) {
  return rights == nullptr || rights->may_see(key, meter);
}

// An entry also ends keys whose time is over, and returns pops that nobody has confirmed.
bool is_surely_of_request(const kv::Change& change) {
  if (change.kind != kv::ChangeKind::kCollection) return change.kind != kv::ChangeKind::kExpire;
  return change.value != kv::type_name(kv::RecordType::kList) &&
         change.value != kv::type_name(kv::RecordType::kSortedSet);
}

struct ChangedKey {
  Bytes key;
  bool is_of_request;
};

// The arrays of keys that tell of one entry's changes, each key once.
std::vector<kv::Reply> invalidations_of(const Tracking& tracking,
                                        const std::vector<ChangedKey>& changed) {
  std::vector<kv::Reply> arrays;
  std::map<BytesView, std::vector<kv::Reply>> by_prefix;
  std::set<BytesView> seen;
  for (const ChangedKey& each : changed) {
    if (!seen.insert(each.key).second) continue;
    if (const Bytes* const prefix = tracking.prefix_of(each.key)) {
      by_prefix[*prefix].push_back(kv::Reply::bulk(each.key));
    } else {
      arrays.push_back(kv::Reply::array({kv::Reply::bulk(each.key)}));
    }
  }
  for (auto& [prefix, keys] : by_prefix) arrays.push_back(kv::Reply::array(std::move(keys)));
  return arrays;
}

}  // namespace

void Session::note_held_keys(Args args, const kv::RequestInfo& info) {
  HeldKeys* const held = context_.key_watches.held(client_.id);
  if (held == nullptr || !notes_read(*held)) return;
  const kv::Command& command = *kv::find_data_command(args[0]);
  // What a script reads is not known here: it is taken to read all keys that it names.
  if (info.is_write && command.group != "scripting") return;
  for (const BytesView key : keys_of(command, args)) {
    if (transaction_.active()) {
      held_in_transaction_.emplace_back(key);
    } else {
      held->hold(key, replies_.next_number(), context_.options.client_limits.max_tracked_keys);
    }
  }
}

void Session::note_held_keys_of_transaction() {
  const std::vector<Bytes> keys = std::exchange(held_in_transaction_, {});
  HeldKeys* const held = context_.key_watches.held(client_.id);
  if (held == nullptr) return;
  for (const Bytes& key : keys) {
    held->hold(key, replies_.next_number(), context_.options.client_limits.max_tracked_keys);
  }
}

// It is known before its changes are told, since these wait for the reply.
void Session::note_own_write(Index revision) {
  HeldKeys* const held = context_.key_watches.held(client_.id);
  if (held != nullptr && revision != Index{}) held->wrote(revision);
}

// CLIENT CACHING counts for the next command, or transaction.
void Session::end_caching(BytesView command) {
  HeldKeys* const held = context_.key_watches.held(client_.id);
  if (held != nullptr && !transaction_.active() && !equals_ignoring_case(command, "client"))
    held->caching = false;
}

void Session::send_invalidation(HeldKeys& held, kv::Reply keys, Bytes& out) {
  const std::uint64_t other = held.tracking.redirect;
  if (other == 0) return append_tracking_push("invalidate", keys, out);
  const auto receiver = context_.clients.find(other);
  held.is_broken = receiver == context_.clients.end() || receiver->second->closing;
  if (!held.is_broken) {
    context_.invalidated.emplace_back(other, std::move(keys));
  } else if (client_.version == wire::RespVersion::kResp3) {
    append_tracking_push("tracking-redir-broken",
                         kv::Reply::integer(static_cast<std::int64_t>(other)), out);
  }
}

// RESP2 has no pushes: there it is a message, to a subscriber.
void Session::invalidate(const kv::Reply& keys) {
  if (client_.version == wire::RespVersion::kResp3)
    return append_tracking_push("invalidate", keys, replies_.between_replies());
  if (client_.subscribed.empty()) return;
  Bytes words;
  wire::encode_bulk("message", words);
  wire::encode_bulk("__redis__:invalidate", words);
  wire::encode_reply(keys, client_.version, words);
  push_message(3, words);
}

bool Session::evict_held_keys(HeldKeys& held, Bytes& out) {
  constexpr std::size_t kAtATime = 1024;
  const std::size_t limit = context_.options.client_limits.max_tracked_keys;
  if (held.replies.size() <= limit) return true;
  const std::vector<Bytes> keys =
      held.evict(std::min(held.replies.size() - limit, kAtATime), replies_.first_waiting());
  for (const Bytes& key : keys)
    send_invalidation(held, kv::Reply::array({kv::Reply::bulk(key)}), out);
  return keys.empty() || held.replies.size() <= limit;
}

bool Session::tell_held(KeyWatch& watch, const replica::ChangeRing& ring, std::size_t most,
                        std::size_t& revisions, Bytes& out) {
  kv::Meter meter = unlimited_meter(context_.view);
  HeldKeys& held = *watch.held;
  // RESP2 has no pushes: they wait for HELLO 3.
  if (client_.version == wire::RespVersion::kResp2 && held.tracking.redirect == 0) return true;
  held.own_revisions.erase(held.own_revisions.begin(),
                           held.own_revisions.lower_bound(watch.cursor.next));
  std::vector<ChangedKey> changed;
  while (watch.cursor.next <= ring.last()) {
    if (held.replies.empty() && held.tracking.prefixes.empty() && !held.all) {
      watch.cursor = {.next = ring.last().next()};
      return true;
    }
    if (out.size() >= most || revisions == 0) return false;
    if (watch.cursor.next < ring.oldest()) held.all = true;
    if (held.told_by < watch.cursor.next) {
      held.told_by = ring.last();
      held.asked = replies_.next_number();
    }
    // That of XREAD BLOCK may take for ever, and tells no value that a client would hold.
    const bool only_waits =
        waiting() && replies_.size() == 1 && blocked_->step != BlockedCommand::Step::kWriting;
    if (replies_.first_waiting() < held.asked && !only_waits) return false;
    if (std::exchange(held.all, false)) {
      send_invalidation(held, kv::Reply::nil(), out);
      held.forget_all();
      watch.cursor = {.next = held.told_by.next()};
      continue;
    }
    const replica::ChangeRing::Cursor before = watch.cursor;
    changed.clear();
    const auto revision = ring.read(watch.cursor, [&](const kv::Change& change) {
      revisions -= std::min<std::size_t>(revisions, 1);
      if (held.may_hold(change.key) && may_be_told(client_.rights.get(), change.key, meter))
        changed.push_back({Bytes(change.key), is_surely_of_request(change)});
    });
    if (revision && *revision > held.told_by) {  // applied since
      watch.cursor = before;
      held.told_by = Index{};
      continue;
    }
    // Such keys stay tracked: the client may hold what it wrote.
    if (revision && held.own_revisions.contains(*revision)) {
      std::erase_if(changed, [](const ChangedKey& each) { return each.is_of_request; });
    }
    if (changed.empty()) continue;
    for (kv::Reply& keys : invalidations_of(held.tracking, changed))
      send_invalidation(held, std::move(keys), out);
    for (const ChangedKey& each : changed) held.forget(each.key);
  }
  return evict_held_keys(held, out);
}

}  // namespace kvcluster::session
