#include "frontend/reply/reply_queue.hpp"

#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"

namespace kvcluster::frontend {
namespace {

constexpr std::size_t kInitialRingSize = 4;    // most connections send one command at a time
constexpr std::size_t kMaxIdleRingSize = 256;  // a larger ring is freed when empty
// Larger buffers are freed instead of reused.
constexpr std::size_t kMaxReusedBufferBytes = 256;

}  // namespace

void ReplyQueue::account_open_entry() {
  if (open_ != nullptr) held_bytes_ += open_->reply.size();
  open_ = nullptr;
}

ReplyQueue::Entry& ReplyQueue::add() {
  account_open_entry();
  if (size() == ring_.size()) {
    std::vector<Entry> larger(ring_.empty() ? kInitialRingSize : 2 * ring_.size());
    for (std::uint64_t number = head_; number != tail_; ++number) {
      larger[number & (larger.size() - 1)] = std::move(entry_at(number));
    }
    ring_ = std::move(larger);
  }
  Entry& added = entry_at(tail_++);
  added.ready = false;
  return added;
}

Bytes& ReplyQueue::add_ready() {
  if (empty()) return out_->tail();
  Entry& added = add();
  added.ready = true;
  open_ = &added;
  return added.reply;
}

Bytes& ReplyQueue::add_message() {
  if (first_unsent() >= messages_from_) return between_replies();
  Bytes& out = add_ready();
  hold_messages();
  return out;
}

void ReplyQueue::add_message(const wire::SharedOutput& message, Index index) {
  if (empty() || first_unsent() >= messages_from_) return out_->append(message);
  Entry& added = add();
  added.ready = true;
  added.message = message;
  referenced_bytes_ += message.size();
  hold_messages();
  if (index != Index{}) hold_cursor(index.prev());
}

void ReplyQueue::hold_cursor(Index index) {
  if (out_ != &socket_ && first_unsent() < tail_) cursors_.emplace_back(tail_ - 1, index);
}

Index ReplyQueue::cursor(Index latest) {
  if (mutated(Mutant::kCursorAheadOfMessages)) return latest;
  const auto is_sent = [this](const auto& each) { return each.first < first_unsent(); };
  cursors_.erase(cursors_.begin(), std::ranges::partition_point(cursors_, is_sent));
  if (!cursors_.empty()) return cursors_.front().second;
  cursors_.shrink_to_fit();
  return latest;
}

std::uint64_t ReplyQueue::add_pending(const PendingReply& waiting) {
  const std::uint64_t number = tail_;
  add().waiting = waiting;
  return number;
}

const ReplyQueue::PendingReply* ReplyQueue::find(std::uint64_t number, std::uint64_t mask) const {
  const std::uint64_t full = full_number(number, mask);
  if (full >= tail_) return nullptr;
  const Entry& found = entry_at(full);
  return found.ready ? nullptr : &found.waiting;
}

Bytes& ReplyQueue::fill(std::uint64_t number, std::uint64_t mask) {
  account_open_entry();
  const std::uint64_t full = full_number(number, mask);
  KV_CHECK(full < tail_, "the reply queue entry is out of range");
  Entry& found = entry_at(full);
  KV_CHECK(!found.ready, "the reply queue entry is already filled");
  found.ready = true;
  if (full == head_ && full < discard_from_) return out_->tail();
  open_ = &found;
  return found.reply;
}

void ReplyQueue::flush_ready(std::uint64_t last) {
  account_open_entry();
  while (!empty() && head_ <= last && entry_at(head_).ready) {
    Entry& first = entry_at(head_);
    if (head_ < discard_from_) out_->tail().append(first.reply);
    if (first.message.size() > 0) {
      if (head_ < discard_from_) out_->append(first.message);
      referenced_bytes_ -= std::exchange(first.message, {}).size();
    }
    held_bytes_ -= first.reply.size();
    first.reply.clear();
    if (first.reply.capacity() > kMaxReusedBufferBytes) first.reply.shrink_to_fit();
    ++head_;
  }
  if (empty() && ring_.size() > kMaxIdleRingSize) ring_ = std::vector<Entry>();
}

}  // namespace kvcluster::frontend
