#include "kv/state/session_table.hpp"

#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/big_endian.hpp"
#include "kv/error_line.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::size_t kMaxInlineReplyBytes = 1024;
constexpr std::size_t kReplyQuotaBytes = 64U << 20U;
constexpr std::size_t kMaxSavedReplyBytes = kReplyQuotaBytes / 2;
constexpr BytesView kReplyUsageKey("\0", 1);

Bytes reply_key(std::uint64_t revision, BytesView key) {
  return big_endian_bytes(revision).append(key);
}

// The time of use is rounded up, so that a busy session rarely moves in the index.
constexpr WallMillis kUseStepMs = 1000;
// An index entry at this time, which no session has, represents all sessions of a deleted user.
constexpr WallMillis kDeletedUserMs = 1;

struct ReplyUsage {
  std::uint64_t bytes = 0;
  std::uint64_t oldest_revision = 0;  // a lower bound; scans start here to skip tombstones
};

ReplyUsage reply_usage(const HashedTable& records) {
  const auto stored = records.table().get(Space::kReply, kReplyUsageKey);
  if (!stored) return {};
  Decoder in(*stored);
  return {.bytes = in.varint(), .oldest_revision = in.varint()};
}

void write_reply_usage(HashedTable& records, const ReplyUsage& usage) {
  Bytes value;
  Encoder out(value);
  out.varint(usage.bytes);
  out.varint(usage.oldest_revision);
  records.put(Space::kReply, kReplyUsageKey, value);
}

constexpr char kDeadlinesTag = '\xFF';  // no encoded reply starts with it

Bytes encode_session(const Session& session) {
  Bytes value;
  Encoder out(value);
  out.varint(session.sequence);
  out.varint(session.revision);
  out.varint(session.used_at_ms);
  if (const Deadlines& deadlines = session.deadlines; !deadlines.empty()) {
    out.raw({&kDeadlinesTag, 1});
    for (const WallMillis time : {deadlines.set_at, deadlines.of_new_key, deadlines.of_renewal})
      out.varint(time);
  }
  out.raw(session.reply);
  return value;
}

Session decode_session(BytesView stored) {
  Decoder decoder(stored);
  Session session;
  session.sequence = decoder.varint();
  session.revision = decoder.varint();
  session.used_at_ms = decoder.varint();
  if (stored.substr(stored.size() - decoder.remaining()).starts_with(kDeadlinesTag)) {
    decoder.u8();
    session.deadlines = {Index(session.revision), decoder.varint(), decoder.varint(),
                         decoder.varint()};
  }
  session.reply = decoder.raw(decoder.remaining());
  KV_CHECK(decoder.ok(), "a stored session is corrupt");
  return session;
}

}  // namespace

Bytes session_key(Index user, BytesView client) {
  Bytes key;
  Encoder(key).varint(user.value());
  return key.append(client);
}

std::optional<Session> SessionTable::find(BytesView key) const {
  const auto stored = records_.table().get(Space::kSession, key);
  if (!stored) return std::nullopt;
  return decode_session(*stored);
}

Reply SessionTable::saved_reply(BytesView key, const Session& session) const {
  BytesView encoded = session.reply;
  if (encoded.empty()) {
    const auto stored = records_.table().get(Space::kReply, reply_key(session.revision, key));
    if (!stored) {
      return Reply::error(error_line("APPLIED", {{"index", session.revision}},
                                     "the command was applied, but its reply is no longer stored"),
                          LimitKind::kSavedReply);
    }
    encoded = *stored;
  }
  auto reply = decode_reply(encoded);
  KV_CHECK(reply, "a saved reply is corrupt");
  records_.table().meter().charge(memory_of(*reply));
  return *std::move(reply);
}

void SessionTable::write(const Update& update) {
  const auto old = find(update.key);
  if (old && old->reply.empty()) erase_long_reply(reply_key(old->revision, update.key));
  Bytes reply;
  if (memory_of(update.reply) <= kMaxSavedReplyBytes) encode(update.reply, reply);
  if (reply.size() > kMaxInlineReplyBytes) save_long_reply(update, std::exchange(reply, {}));

  const WallMillis used_at = (update.now / kUseStepMs + 1) * kUseStepMs;
  records_.put(
      Space::kSession, update.key,
      encode_session({update.sequence, update.revision, used_at, reply, update.deadlines}));
  by_use_.update(update.key, old ? old->used_at_ms : 0, used_at);
  if (!old) ++size_;
}

void SessionTable::expire_user(Index user) {
  by_use_.update(session_key(user, {}), 0, kDeletedUserMs);
}

WallMillis SessionTable::deadline(WallMillis now) const {
  const WallMillis used_at = by_use_.deadline(cutoff(now));
  return used_at == kNoDeadline ? kNoDeadline : used_at + timeout_ms_;
}

std::optional<std::size_t> SessionTable::free_first_due(WallMillis now) {
  const auto due = by_use_.first_due(cutoff(now));
  if (!due) return std::nullopt;
  if (due->time != kDeletedUserMs) return erase(due->key);

  Bytes first;
  records_.table().scan(Space::kSession, due->key, [&](BytesView key, BytesView) {
    first = key;
    return false;
  });
  if (first.starts_with(due->key)) return erase(first);
  by_use_.update(due->key, kDeletedUserMs, 0);
  return 0;
}

std::size_t SessionTable::erase(BytesView key) {
  const auto old = find(key);
  KV_CHECK(old, "an indexed session must exist");
  records_.erase(Space::kSession, key);
  by_use_.update(key, old->used_at_ms, 0);
  --size_;
  return old->reply.empty() ? erase_long_reply(reply_key(old->revision, key)) : old->reply.size();
}

void SessionTable::save_long_reply(const Update& update, BytesView reply) {
  ReplyUsage usage = reply_usage(records_);
  usage.bytes += reply.size();
  std::vector<Bytes> evicted;
  if (std::uint64_t left = usage.bytes; left > kReplyQuotaBytes) {
    records_.table().scan(
        Space::kReply, reply_key(usage.oldest_revision, {}), [&](BytesView key, BytesView old) {
          evicted.emplace_back(key);
          usage.oldest_revision = read_big_endian(key.substr(0, sizeof(usage.oldest_revision)));
          left -= old.size();
          return left > kReplyQuotaBytes;
        });
  }
  write_reply_usage(records_, usage);
  for (const Bytes& key : evicted) erase_long_reply(key);
  records_.put(Space::kReply, reply_key(update.revision, update.key), reply);
}

std::size_t SessionTable::erase_long_reply(BytesView key) {
  ReplyUsage usage = reply_usage(records_);
  const auto stored = records_.table().get(Space::kReply, key);
  if (!stored) return 0;
  const std::size_t bytes = stored->size();
  records_.erase(Space::kReply, key, *stored);
  usage.bytes -= bytes;
  write_reply_usage(records_, usage);
  return bytes;
}

}  // namespace kvcluster::kv
