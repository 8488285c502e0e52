#include "kv/stream/replies.hpp"

#include <fmt/format.h>

#include <utility>

#include "base/check.hpp"
#include "base/codec.hpp"

namespace kvcluster::kv {

Reply message_reply(StreamId id, BytesView fields) {
  std::vector<Reply> words;
  Decoder in(fields);
  while (in.ok() && in.remaining() > 0) words.push_back(Reply::bulk(in.bytes()));
  KV_CHECK(in.ok(), "a stored message is damaged");
  std::vector<Reply> parts(2);  // an initializer list would copy the words
  parts[0] = id_reply(id);
  parts[1] = fields.empty() ? Reply::nil_array() : Reply::array(std::move(words));
  return Reply::array(std::move(parts));
}

std::size_t message_reply_bytes(BytesView fields, ReplyBudget& budget) {
  constexpr std::size_t kOverheadOfAnItem = 32;
  if (fields.size() > ReplyBudget::kBytesOfARecord && !budget.look(0)) return SIZE_MAX;
  std::size_t items = 2;
  for (Decoder in(fields); in.ok() && in.remaining() > 0; ++items) in.bytes();
  budget.spend(items / ReplyBudget::kStepsOfARecord);
  return fields.size() + items * kOverheadOfAnItem;
}

Reply messages_reply(const Stream& stream, Part ranks, ReplyBudget& budget) {
  std::vector<Reply> messages;
  bool fits = true;
  stream.visit(ranks, [&](StreamId id, BytesView fields) {
    fits = budget.look() && budget.take(message_reply_bytes(fields, budget));
    if (fits) messages.push_back(message_reply(id, fields));
    return fits;
  });
  return fits ? Reply::array(std::move(messages)) : reply_too_large();
}

bool MessagePage::take(BytesView fields) {
  const std::size_t bytes = message_reply_bytes(fields, budget_);
  const bool has_room = room_.take(bytes) || empty_;
  full_ = !has_room || !budget_.look(work_each_) || !budget_.take(bytes);
  if (!full_) empty_ = false;
  return !full_;
}

Reply no_such_group(BytesView key, BytesView group) {
  return Reply::error(
      fmt::format("NOGROUP No such consumer group '{}' for key name '{}'", group, key));
}

Reply no_such_key_or_group(BytesView key, BytesView group, BytesView suffix) {
  return Reply::error(
      fmt::format("NOGROUP No such key '{}' or consumer group '{}'{}", key, group, suffix));
}

}  // namespace kvcluster::kv
