// CLIENT TRACKING: a client holds values in its own memory, and is told when their keys change.
//
//   >2 invalidate [key...]   their values are old
//   >2 invalidate nil        all values may be
//
// This node tells what it has applied, whoever answered the client's reads.
#include <algorithm>
#include <utility>

#include "kv/command_table.hpp"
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
bool may_be_told(const kv::UserRights* rights, BytesView key) {
  std::size_t steps = 0;
  return rights == nullptr || rights->may_see(key, steps);
}

}  // namespace

void Session::note_held_keys(Args args) {
  HeldKeys* const held = context_.key_watches.held(client_.id);
  if (held == nullptr || !notes_read(*held)) return;
  for (const BytesView key : keys_of(*kv::find_data_command(args[0]), args)) {
    if (transaction_.active()) {
      held_in_transaction_.emplace_back(key);
    } else {
      held->hold(key, replies_.next_number());
    }
  }
}

void Session::note_held_keys_of_transaction() {
  const std::vector<Bytes> keys = std::exchange(held_in_transaction_, {});
  HeldKeys* const held = context_.key_watches.held(client_.id);
  if (held == nullptr) return;
  for (const Bytes& key : keys) held->hold(key, replies_.next_number());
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
  held.is_broken = !context_.clients.contains(other);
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

bool Session::tell_held(KeyWatch& watch, const replica::ChangeRing& ring, std::size_t most,
                        std::size_t& revisions, Bytes& out) {
  HeldKeys& held = *watch.held;
  std::vector<Bytes> changed;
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
    const bool only_waits = waiting() && replies_.size() == 1;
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
      if (held.may_hold(change.key) && may_be_told(client_.rights.get(), change.key))
        changed.emplace_back(change.key);
    });
    if (revision && *revision > held.told_by) {  // applied since
      watch.cursor = before;
      held.told_by = Index{};
      continue;
    }
    if (changed.empty()) continue;
    std::vector<kv::Reply> keys;
    std::ranges::transform(changed, std::back_inserter(keys), kv::Reply::bulk);
    send_invalidation(held, kv::Reply::array(std::move(keys)), out);
    for (const Bytes& key : changed) held.forget(key);
  }
  return true;
}

}  // namespace kvcluster::session
