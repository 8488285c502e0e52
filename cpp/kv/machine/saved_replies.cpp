#include "kv/machine/saved_replies.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/codec.hpp"
#include "kv/error_line.hpp"

namespace kvcluster::kv {
namespace {

// These include the share of the containers and of the allocator.
constexpr std::size_t kBytesPerProxy = 1024;
constexpr std::size_t kBytesPerWrite = 80;
// A proxy that has not written for this long has finished any move.
constexpr WallMillis kIdleProxyMs = 60'000;

// varint position | u8 flags | bytes user | [4 x varint Deadlines] | reply
constexpr int kSavedBlocking = 1;
constexpr int kSavedInSession = 2;
constexpr int kSavedDeadlines = 4;

SavedReply decode_saved_reply(Index index, BytesView encoded) {
  Decoder in(encoded);
  const std::uint64_t position = in.varint();
  const std::uint8_t flags = in.u8();
  SavedReply saved{index, position, (flags & kSavedBlocking) != 0, Bytes(in.bytes()),
                   (flags & kSavedInSession) != 0};
  if ((flags & kSavedDeadlines) != 0)
    saved.deadlines = {Index(in.varint()), in.varint(), in.varint(), in.varint()};
  auto reply = decode_reply(in.raw(in.remaining()));
  saved.was_too_large = !reply;
  saved.reply = reply
                    ? *std::move(reply)
                    : Reply::error(error_line(
                          "APPLIED", {{"index", index.value()}},
                          "the command was applied, but its reply was lost when its node failed"));
  return saved;
}

}  // namespace

void SavedReplies::add(const StreamTag& tag, Index index, WallMillis now, const Reply& reply,
                       const Deadlines& deadlines, bool in_session) {
  Bytes encoded;
  Encoder out(encoded);
  out.varint(tag.position);
  out.u8(static_cast<std::uint8_t>((tag.is_blocking ? kSavedBlocking : 0) |
                                   (in_session ? kSavedInSession : 0) |
                                   (deadlines.empty() ? 0 : kSavedDeadlines)));
  out.bytes(tag.user);
  if (!deadlines.empty()) {
    out.varint((in_session ? deadlines.index : index).value());
    out.varint(in_session ? deadlines.set_at : now);
    out.varint(deadlines.of_new_key);
    out.varint(deadlines.of_renewal);
  }
  if (size_of(reply, 1) <= max_bytes_ / 2) encode(reply, encoded, kSixthLevel);

  auto found = proxies_.find(tag.proxy);
  if (found == proxies_.end()) {
    found = proxies_.try_emplace(Bytes(tag.proxy)).first;
    bytes_ += kBytesPerProxy;
  }
  Writes& writes = found->second;
  const std::uint64_t number = writes.first + writes.list.size();
  const Write& write = writes.list.emplace_back(
      index, tag.stream, std::exchange(writes.last[tag.stream], number), std::move(encoded));
  writes.used_at = now;
  writes.bytes += kBytesPerWrite + write.encoded.capacity();
  bytes_ += kBytesPerWrite + write.encoded.capacity();
  while (bytes_ > max_bytes_) shrink(now);
}

// Frees a 64th of the memory, so that the search is rare.
void SavedReplies::shrink(WallMillis now) {
  const auto is_idle = [now](const Writes& writes) { return writes.used_at + kIdleProxyMs < now; };
  const auto victim = std::ranges::max_element(proxies_, {}, [&](const auto& proxy) {
    return std::tuple(is_idle(proxy.second), proxy.second.bytes);
  });
  Writes& writes = victim->second;
  const bool is_removed = is_idle(writes) || writes.list.empty();
  while (!writes.list.empty() && (is_removed || bytes_ > max_bytes_ - max_bytes_ / 64))
    drop_oldest(writes);
  if (!is_removed) return;
  dropped_through_ = std::max(dropped_through_, writes.dropped_through);
  proxies_.erase(victim);
  bytes_ -= kBytesPerProxy;
}

void SavedReplies::drop_oldest(Writes& writes) {
  const Write& oldest = writes.list.front();
  if (const auto last = writes.last.find(oldest.stream); last->second == writes.first)
    writes.last.erase(last);
  writes.dropped_through = oldest.index;
  writes.bytes -= kBytesPerWrite + oldest.encoded.capacity();
  bytes_ -= kBytesPerWrite + oldest.encoded.capacity();
  writes.list.pop_front();
  ++writes.first;
}

void SavedReplies::erase(Index index) {
  for (auto& [proxy, writes] : proxies_) {
    const auto found = std::ranges::lower_bound(writes.list, index, {}, &Write::index);
    if (found != writes.list.end() && found->index == index) return found->encoded.clear();
  }
}

void SavedReplies::restart(Index applied) {
  proxies_.clear();
  bytes_ = 0;
  dropped_through_ = applied;
}

bool SavedReplies::is_complete(BytesView proxy, Index since) const {
  const auto found = proxies_.find(proxy);
  return since >= dropped_through_ &&
         (found == proxies_.end() || since >= found->second.dropped_through);
}

std::vector<SavedReply> SavedReplies::find(BytesView proxy, std::uint64_t stream,
                                           std::uint64_t position) const {
  std::vector<SavedReply> replies;
  const auto found = proxies_.find(proxy);
  if (found == proxies_.end() || !found->second.last.contains(stream)) return replies;
  const Writes& writes = found->second;
  for (std::uint64_t number = writes.last.at(stream); number >= writes.first;) {
    const Write& write = writes.list[number - writes.first];
    number = write.previous;
    if (write.encoded.empty()) continue;
    replies.push_back(decode_saved_reply(write.index, write.encoded));
    if (replies.back().position <= position) break;
  }
  std::ranges::reverse(replies);
  return replies;
}

}  // namespace kvcluster::kv
