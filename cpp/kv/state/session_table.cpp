#include "kv/state/session_table.hpp"

#include <set>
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

Bytes reply_key(std::uint64_t revision, BytesView client) {
  return big_endian_bytes(revision).append(client);
}

// Rounded up, so that a busy session rarely moves in the expiry index.
WallMillis session_expiry(WallMillis now, WallMillis timeout_ms) {
  const WallMillis step = timeout_ms / 24;
  return (now / step + 1) * step + timeout_ms;
}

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

Bytes encode_session(const Session& session) {
  Bytes value;
  Encoder out(value);
  out.varint(session.sequence);
  out.varint(session.revision);
  out.varint(session.expire_at_ms);
  out.raw(session.reply);
  return value;
}

}  // namespace

Session decode_session(BytesView stored) {
  Decoder decoder(stored);
  Session session;
  session.sequence = decoder.varint();
  session.revision = decoder.varint();
  session.expire_at_ms = decoder.varint();
  session.reply = decoder.raw(decoder.remaining());
  KV_CHECK(decoder.ok(), "a stored session is corrupt");
  return session;
}

std::optional<Session> SessionTable::find(BytesView client) const {
  const auto stored = records_.table().get(Space::kSession, client);
  if (!stored) return std::nullopt;
  return decode_session(*stored);
}

Reply SessionTable::saved_reply(BytesView client, const Session& session) const {
  BytesView encoded = session.reply;
  if (encoded.empty()) {
    const auto stored = records_.table().get(Space::kReply, reply_key(session.revision, client));
    if (!stored) {
      return Reply::error(error_line("APPLIED", {{"index", session.revision}},
                                     "the command was applied, but its reply is no longer stored"));
    }
    Decoder in(*stored);
    in.bytes();
    encoded = in.raw(in.remaining());
  }
  auto reply = decode_reply(encoded);
  KV_CHECK(reply, "a saved reply is corrupt");
  records_.table().meter().charge(memory_of(*reply));
  return *std::move(reply);
}

void SessionTable::write(const Update& update) {
  const auto old = find(update.client);
  if (old && old->reply.empty()) erase_long_reply(reply_key(old->revision, update.client));
  Bytes reply;
  if (memory_of(update.reply) <= kMaxSavedReplyBytes) encode(update.reply, reply);
  if (reply.size() > kMaxInlineReplyBytes) save_long_reply(update, std::exchange(reply, {}));

  const WallMillis expiry = session_expiry(update.now, timeout_ms_);
  records_.put(Space::kSession, update.client,
               encode_session({update.sequence, update.revision, expiry, reply}));
  expiry_.update(Space::kSession, update.client, old ? old->expire_at_ms : 0, expiry);
  if (!old) ++size_;
}

std::size_t SessionTable::expire(BytesView client, WallMillis time) {
  const auto old = find(client);
  KV_CHECK(old && old->expire_at_ms == time,
           "the expiry index must match the session's expiry time");
  records_.erase(Space::kSession, client);
  expiry_.update(Space::kSession, client, time, 0);
  --size_;
  return old->reply.empty() ? erase_long_reply(reply_key(old->revision, client))
                            : old->reply.size();
}

void SessionTable::save_long_reply(const Update& update, BytesView reply) {
  Bytes value;
  Encoder(value).bytes(update.user);
  value.append(reply);
  ReplyUsage usage = reply_usage(records_);
  usage.bytes += value.size();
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
  records_.put(Space::kReply, reply_key(update.revision, update.client), value);
}

std::size_t SessionTable::erase_long_reply(BytesView key) {
  ReplyUsage usage = reply_usage(records_);
  const auto stored = records_.table().get_with_note(Space::kReply, key);
  if (!stored) return 0;
  const std::size_t bytes = stored->value.size();
  records_.erase(Space::kReply, key, *stored);
  usage.bytes -= bytes;
  write_reply_usage(records_, usage);
  return bytes;
}

void SessionTable::erase_replies_of(std::span<const BytesView> users) {
  const std::set<BytesView> names(users.begin(), users.end());
  std::vector<Bytes> keys;
  records_.table().scan(Space::kReply, reply_key(0, {}), [&](BytesView key, BytesView value) {
    if (names.contains(Decoder(value).bytes())) keys.emplace_back(key);
    return true;
  });
  for (const Bytes& key : keys) erase_long_reply(key);
}

}  // namespace kvcluster::kv
