// The replies that several stream commands share.
#pragma once

#include <cstdint>
#include <vector>

#include "kv/stream/stream.hpp"

namespace kvcluster::kv {

[[nodiscard]] inline Reply id_reply(StreamId id) { return Reply::bulk(id.text()); }
[[nodiscard]] inline Reply counter_reply(std::uint64_t counter) {
  return Reply::integer(static_cast<std::int64_t>(counter));
}
// [id, [field, value...]]. Without fields, which stands for a deleted message: [id, nil].
[[nodiscard]] Reply message_reply(StreamId id, BytesView fields);
// What message_reply() takes from a ReplyBudget. Counting the fields is work, too: where the budget
// has none left for a long message, it is more than any reply holds.
[[nodiscard]] std::size_t message_reply_bytes(BytesView fields, ReplyBudget& budget);
// An array of all these messages, or an error when the budget is too small for them.
[[nodiscard]] Reply messages_reply(const Stream& stream, Part ranks, ReplyBudget& budget);

// Bounds the reply of a command that may stop early, because its client goes on from there.
class MessagePage {
 public:
  // `work_each`: what a message costs, in the records of ReplyBudget::look().
  explicit MessagePage(ReplyBudget& budget, std::size_t work_each = 1)
      : budget_(budget), work_each_(work_each) {}

  // False: this message does not fit, and the page is full.
  [[nodiscard]] bool take(BytesView fields);
  [[nodiscard]] bool full() const { return full_; }
  // The budget had no room even for the first message.
  [[nodiscard]] bool failed() const { return full_ && empty_; }

 private:
  // Unless the first message alone is larger. Below what a follower forwards.
  static constexpr std::size_t kBytes = std::size_t{4} << 20U;

  ReplyBudget& budget_;
  std::size_t work_each_;
  ReplyBudget room_{kBytes};
  bool empty_ = true;
  bool full_ = false;
};

// Redis words it in two ways, depending on the command.
[[nodiscard]] Reply no_such_group(BytesView key, BytesView group);
[[nodiscard]] Reply no_such_key_or_group(BytesView key, BytesView group, BytesView suffix = {});

}  // namespace kvcluster::kv
