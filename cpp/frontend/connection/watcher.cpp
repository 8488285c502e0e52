#include "frontend/connection/watcher.hpp"

#include <algorithm>

#include "base/mutant.hpp"
#include "frontend/acl/access_text.hpp"
#include "frontend/local_limits.hpp"

namespace kvcluster::frontend {
namespace {

constexpr std::size_t kMaxRevisionsPerBatch = 4096;
// The budget charged for positioning a cursor in the ring.
constexpr std::size_t kSeekCost = 16;

BytesView name_of(kv::ChangeKind kind) {
  switch (kind) {
    case kv::ChangeKind::kPut:
    case kv::ChangeKind::kPutChunked:
      return "put";
    case kv::ChangeKind::kDelete:
      return "delete";
    case kv::ChangeKind::kExpire:
      return "expire";
    case kv::ChangeKind::kStream:
      return "stream";
    case kv::ChangeKind::kCollection:
    case kv::ChangeKind::kExpireFields:
      break;
  }
  return "change";
}

void append_change(const kv::Change& change, Bytes& out) {
  wire::encode_array_header(3, out);
  wire::encode_bulk(name_of(change.kind), out);
  wire::encode_bulk(change.key, out);
  using enum kv::ChangeKind;
  if (change.kind == kPut || change.kind == kStream || change.kind == kCollection ||
      change.kind == kExpireFields) {
    wire::encode_bulk(change.value, out);
  } else {
    wire::encode_nil(wire::RespVersion::kResp3, out);
  }
}

void charge(const kv::Change& change, BytesView prefix, std::size_t& budget) {
  constexpr std::size_t kBytesPerUnit = 256;
  const std::size_t sent = change.key.starts_with(prefix) ? change.value.size() : 0;
  budget -= std::min(budget, 1 + sent / kBytesPerUnit);
}

void append_push(BytesView prefix, Index revision, std::size_t count, BytesView changes,
                 Bytes& out) {
  wire::encode_push_header(4, out);
  wire::encode_bulk("kv.watch", out);
  wire::encode_bulk(prefix, out);
  wire::encode_integer(static_cast<std::int64_t>(revision.value()), out);
  wire::encode_array_header(count, out);
  out.append(changes);
}

void append_unwatch(BytesView prefix, Index next, BytesView text, Bytes& out) {
  wire::encode_push_header(4, out);
  wire::encode_bulk("kv.unwatch", out);
  wire::encode_bulk(prefix, out);
  wire::encode_integer(static_cast<std::int64_t>(next.value()), out);
  wire::encode_bulk(text, out);
}

bool is_idle(const KeyWatch& watch, std::size_t max_keys) {
  return watch.reader->is_idle() && (!watch.tracked || (!watch.tracked->invalidate_all &&
                                                        watch.tracked->replies.size() <= max_keys));
}

}  // namespace

bool Watcher::push_changes(const node::ChangeRing& ring, std::size_t max_bytes, std::size_t& budget,
                           bool notify_progress) {
  watches_.index().scan(ring);
  if (client_.is_closing()) {
    watches_.index().settle(client_.id);
    return true;
  }
  std::vector<KeyWatch>& watches = watches_.of(client_.id);
  Bytes& out = queue_.between_replies();
  const PushBatch batch{
      view_, watches_, registry_, limit_hits_, client_, queue_, ring, out, out.size() + max_bytes,
      budget};
  bool caught_up = true;
  // Serve the oldest cursor first, so that a busy prefix cannot starve the others.
  std::ranges::sort(watches, {}, [](const KeyWatch& watch) { return watch.reader->cursor.next; });
  std::erase_if(watches, [&](KeyWatch& watch) {
    if (watch.tracked != nullptr) {
      caught_up = push_invalidations(batch, watch, blocker_) && caught_up;
      return false;
    }
    watch.reader->skip();
    if (mutated(Mutant::kWatchSkipsChanges)) {
      if (watch.reader->cursor.next < ring.oldest()) watch.reader->cursor = {.next = ring.oldest()};
    }
    if (watch.reader->cursor.next < ring.oldest()) {
      const std::string text = compacted_error(watch.reader->cursor.next, ring.oldest());
      limit_hits_.add(client_.hit(LimitKind::kWatchHistory, text, "kv.watch"));
      append_unwatch(watch.prefix, ring.oldest(), text, out);
      return true;
    }
    caught_up = push_prefix(batch, watch) && caught_up;
    const Index last_scanned(watch.reader->cursor.next.value() - 1);
    if (notify_progress && watch.reported < last_scanned && out.size() < batch.max_output) {
      append_push(watch.prefix, last_scanned, 0, {}, out);
      watch.reported = last_scanned;
    }
    return false;
  });
  const std::size_t max_keys = view_.options().client_limits.max_tracked_keys;
  if (std::ranges::all_of(watches, [&](const KeyWatch& watch) { return is_idle(watch, max_keys); }))
    watches_.index().settle(client_.id);
  if (watches.empty()) watches_.remove(client_.id);
  return caught_up;
}

void Watcher::push_invalidation_of_all() {
  if (!watches_.tracked(client_.id)->invalidate_all || view_.changes() == nullptr) return;
  std::size_t budget = 1;
  push_changes(*view_.changes(), /*max_bytes=*/1, budget, /*notify_progress=*/false);
}

void Watcher::skip_unrelated_changes() {
  const TrackedKeys* const tracked = watches_.tracked(client_.id);
  if (tracked == nullptr || tracked->invalidate_all || view_.changes() == nullptr) return;
  watches_.index().scan(*view_.changes());
  tracked->reader.skip();
}

void Watcher::push_invalidations_through(Index revision, std::uint64_t reply) {
  const node::ChangeRing* const ring = view_.changes();
  if (ring == nullptr || queue_.first_unsent() < reply) return;
  if (const auto reason = client_.close_reason()) {
    // The tracking has ended, but the client does not know that before the connection closes.
    if (reason == CloseReason::kNodeStopping || reason == CloseReason::kLongAbsence)
      push_redirected_invalidation(client_, queue_, kv::Reply::nil());
    return;
  }
  watches_.index().scan(*ring);
  for (KeyWatch& watch : watches_.of(client_.id)) {
    // An overflow has forgotten the keys of the pending replies, so it must follow them.
    if (!watch.tracked || watch.tracked->invalidate_all || watch.reader->cursor.next > revision)
      continue;
    if (queue_.first_unsent() < watch.tracked->after_last_replay) continue;
    watch.tracked->due_through = revision;
    watch.tracked->due_before_reply = queue_.first_unsent();
    std::size_t budget = SIZE_MAX;
    push_invalidations({view_, watches_, registry_, limit_hits_, client_, queue_, *ring,
                        queue_.between_replies(), SIZE_MAX, budget},
                       watch, blocker_);
  }
}

bool Watcher::push_prefix(const PushBatch& batch, KeyWatch& watch) {
  Bytes changes;
  for (std::size_t i = 0; i < kMaxRevisionsPerBatch; ++i) {
    watch.reader->skip();
    if (watch.reader->cursor.next > batch.ring.last()) return true;
    if (batch.is_exhausted()) return false;
    std::size_t count = 0;
    const auto revision = batch.ring.read(watch.reader->cursor, [&](const kv::Change& change) {
      charge(change, watch.prefix, batch.budget);
      if (change.database != watch.database || !change.key.starts_with(watch.prefix)) return;
      append_change(change, changes);
      ++count;
    });
    if (i == 0) batch.budget -= std::min(batch.budget, kSeekCost);
    if (!revision) return true;
    if (count == 0) continue;
    append_push(watch.prefix, *revision, count, changes, batch.out);
    changes.clear();
    watch.reported = *revision;
  }
  return false;
}

void Watcher::enforce_permissions() {
  std::vector<KeyWatch>& watches = watches_.of(client_.id);
  std::erase_if(watches, [&](KeyWatch& watch) {
    if (watch.tracked != nullptr) {
      watch.tracked->invalidate_all = true;
      watch.tracked->due_through = Index{};
      watch.reader->wake();
      return false;
    }
    const BytesView args[] = {"kv.watch", watch.prefix};
    kv::Meter meter = unlimited_meter(view_);
    const auto denial = client_.permissions->check(*find_local_command(args[0]), args, meter);
    if (!denial) return false;
    watch.reader->skip();
    append_unwatch(watch.prefix, watch.reader->cursor.next, denial_message(*denial),
                   queue_.between_replies());
    return true;
  });
  if (watches.empty()) watches_.remove(client_.id);
}

}  // namespace kvcluster::frontend
