// The sessions of KV.ONCE (dissertation, 6.3) and their saved replies.
//
// A short reply is stored in its session. Longer ones share a quota, and the oldest are evicted
// first. The session itself stays until it expires: without it, a delayed duplicate would be
// applied.
//
// Space::kReply:
//   u64 revision, big-endian | client -> bytes user | encoded reply
//   0x00                              -> varint total size of these values | varint oldest revision
#include <set>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/big_endian.hpp"
#include "kv/error_line.hpp"
#include "kv/keyspace.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::size_t kMaxInlineReplyBytes = 1024;
constexpr std::size_t kReplyQuotaBytes = 64U << 20U;
constexpr std::size_t kMaxSavedReplyBytes = kReplyQuotaBytes / 2;
constexpr BytesView kReplyUsageKey("\0", 1);

Bytes reply_key(std::uint64_t revision, BytesView client) {
  Bytes key;
  append_big_endian(revision, sizeof(revision), key);
  return key.append(client);
}

// Rounded up, so that a busy session rarely moves in the expiry index.
WallMillis session_expiry(WallMillis now, WallMillis timeout_ms) {
  const WallMillis step = timeout_ms / 24;
  return (now / step + 1) * step + timeout_ms;
}

}  // namespace

struct Keyspace::ReplyUsage {
  std::uint64_t bytes = 0;
  std::uint64_t oldest_revision = 0;  // a lower bound; scans start here to skip tombstones
};

Keyspace::ReplyUsage Keyspace::reply_usage() const {
  const auto stored = table_.get(Space::kReply, kReplyUsageKey);
  if (!stored) return {};
  Decoder in(*stored);
  return {.bytes = in.varint(), .oldest_revision = in.varint()};
}

void Keyspace::write_reply_usage(const ReplyUsage& usage) {
  Bytes value;
  Encoder out(value);
  out.varint(usage.bytes);
  out.varint(usage.oldest_revision);
  replace(Space::kReply, kReplyUsageKey, table_.get_noted(Space::kReply, kReplyUsageKey), 0, value,
          0);
}

std::optional<Session> Keyspace::session(BytesView client) const {
  const auto stored = table_.get(Space::kSession, client);
  if (!stored) return std::nullopt;
  return decode_session(*stored);
}

Reply Keyspace::saved_reply(BytesView client, const Session& session) const {
  BytesView encoded = session.reply;
  if (encoded.empty()) {
    const auto stored = table_.get(Space::kReply, reply_key(session.revision, client));
    if (!stored) {
      return Reply::error(error_line("APPLIED", {{"index", session.revision}},
                                     "the command was applied, but its reply is no longer stored"));
    }
    Decoder in(*stored);
    in.bytes();
    encoded = in.raw(in.remaining());
  }
  auto reply = decode_reply(encoded);
  KV_CHECK(reply, "a saved reply is damaged");
  meter().charge(memory_of(*reply));
  return *std::move(reply);
}

void Keyspace::write_session(const SessionUpdate& update) {
  erase_long_reply_of(update.client);
  Bytes reply;
  if (memory_of(update.reply) <= kMaxSavedReplyBytes) encode(update.reply, reply);
  if (reply.size() > kMaxInlineReplyBytes) save_long_reply(update, std::exchange(reply, {}));

  const WallMillis expiry = session_expiry(update.now, session_timeout_ms_);
  fresh_.clear();
  encode(Session{update.sequence, update.revision, expiry, reply}, fresh_);
  const auto old = table_.get_noted(Space::kSession, update.client);
  replace(Space::kSession, update.client, old, old ? decode_session(old->value).expire_at_ms : 0,
          fresh_, expiry);
}

void Keyspace::save_long_reply(const SessionUpdate& update, BytesView reply) {
  Bytes value;
  Encoder(value).bytes(update.user);
  value.append(reply);
  ReplyUsage usage = reply_usage();
  usage.bytes += value.size();
  std::vector<Bytes> evicted;
  if (std::uint64_t left = usage.bytes; left > kReplyQuotaBytes) {
    table_.scan(Space::kReply, reply_key(usage.oldest_revision, {}),
                [&](BytesView key, BytesView old) {
                  evicted.emplace_back(key);
                  usage.oldest_revision = big_endian(key.substr(0, sizeof(usage.oldest_revision)));
                  left -= old.size();
                  return left > kReplyQuotaBytes;
                });
  }
  write_reply_usage(usage);
  for (const Bytes& key : evicted) erase_long_reply(key);
  replace(Space::kReply, reply_key(update.revision, update.client), std::nullopt, 0, value, 0);
}

void Keyspace::erase_long_reply(BytesView key) {
  ReplyUsage usage = reply_usage();
  const auto stored = table_.get_noted(Space::kReply, key);
  if (!stored) return;
  usage.bytes -= stored->value.size();
  remove(Space::kReply, key, *stored, 0);
  write_reply_usage(usage);
}

void Keyspace::erase_long_reply_of(BytesView client) {
  const auto last = session(client);
  if (last && last->reply.empty()) erase_long_reply(reply_key(last->revision, client));
}

void Keyspace::erase_replies_of(std::span<const BytesView> users) {
  const std::set<BytesView> names(users.begin(), users.end());
  std::vector<Bytes> keys;
  table_.scan(Space::kReply, reply_key(0, {}), [&](BytesView key, BytesView value) {
    if (names.contains(Decoder(value).bytes())) keys.emplace_back(key);
    return true;
  });
  for (const Bytes& key : keys) erase_long_reply(key);
}

}  // namespace kvcluster::kv
