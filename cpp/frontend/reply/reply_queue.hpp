// Sends the replies of one connection in command order, although they may complete in any order.
// The queue is a ring buffer of entries, each of which is filled once.
//
// Thread-safety: not thread-safe.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "frontend/stats/command_stats.hpp"
#include "wire/output_buffer.hpp"
#include "wire/resp_encoder.hpp"

namespace kvcluster::frontend {

// How the completion of a request becomes a reply.
enum class ReplyKind : std::uint8_t {
  kPlain,        // sent unchanged
  kTransformed,  // passed through the function given to RequestSubmitter::transform()
  kPublish,      // replaced by the number of receivers
  kBlocking,     // handled by Blocker
  kCatchUp,      // handled by CatchUp
};

// A request id consists of the connection id and the low 24 bits of the reply number.
inline constexpr unsigned kReplyNumberBits = 24;
inline constexpr std::uint64_t kReplyNumberMask = (std::uint64_t{1} << kReplyNumberBits) - 1;
// Of the request IDs of connection 0, this one has no receiver. ProbeReporter uses the next one,
// and OwnWrites the last two.
inline constexpr std::uint64_t kUnawaitedRequestId = kReplyNumberMask - 3;
[[nodiscard]] constexpr std::uint64_t connection_of(std::uint64_t request_id) {
  return request_id >> kReplyNumberBits;
}

class ReplyQueue {
 public:
  struct PendingReply {
    ReplyKind kind = ReplyKind::kPlain;
    // The protocol version when the command arrived. HELLO may change it before the reply.
    wire::RespVersion version = wire::RespVersion::kResp2;
    std::uint16_t hash_slot = 0;
    bool is_write = false;  // may change data, now or when it is unblocked
    bool is_linearizable = false;
    bool has_short_reply = false;  // see kv::RequestInfo
    bool is_script = false;        // may run Lua
    bool is_silent = false;        // CLIENT REPLY
    bool pauses_input = false;     // the next command depends on this reply
    bool must_not_fail = false;    // see RequestSubmitter::begin_command()
    std::uint32_t receivers = 0;
    std::size_t request_bytes = 0;
    CommandStatsEntry* stats = nullptr;  // nullptr for an internal request
    Instant started_at{};
    Duration execution_time{};
    std::uint64_t saved_args = 0;  // a position in CommandRecorder, or 0 if they were not saved
  };

  // Ready replies are appended to `out`, which must outlive the queue.
  explicit ReplyQueue(wire::OutputBuffer& out) : socket_(out) {}

  // From now on, ready replies collect in `staged`. Its owner moves them to the result.
  [[nodiscard]] wire::OutputBuffer& stage_in(wire::OutputBuffer& staged) {
    out_ = &staged;
    return socket_;
  }

  [[nodiscard]] bool empty() const { return head_ == tail_; }
  // The number of replies that are pending or queued after a pending one.
  [[nodiscard]] std::size_t size() const { return static_cast<std::size_t>(tail_ - head_); }
  // The numbers of the next entry and of the first unsent reply.
  [[nodiscard]] std::uint64_t next_number() const { return tail_; }
  [[nodiscard]] std::uint64_t first_unsent() const { return std::min(head_, discard_from_); }
  // The size of the completed replies that are queued after a pending one.
  [[nodiscard]] std::size_t held_bytes() const {
    return held_bytes_ + referenced_bytes_ + (open_ == nullptr ? 0 : open_->reply.size());
  }

  [[nodiscard]] std::size_t output_bytes() const {
    return socket_.size() + (out_ == &socket_ ? 0 : out_->size());
  }
  [[nodiscard]] std::uint64_t written_bytes() const { return socket_.consumed(); }
  // Whether the client can no longer receive anything.
  [[nodiscard]] bool is_output_closed() const { return socket_.is_closed(); }
  // The part of held_bytes() that is shared with other connections.
  [[nodiscard]] std::size_t referenced_bytes() const { return referenced_bytes_; }
  // Excludes the output buffer and referenced_bytes().
  [[nodiscard]] std::size_t memory_bytes() const {
    return held_bytes() - referenced_bytes_ + ring_.capacity() * sizeof(Entry);
  }

  // Returns the buffer for an immediate reply. It is valid until the next call on this queue.
  [[nodiscard]] Bytes& add_ready();
  // Returns the output buffer for a push message, which may appear between any two replies. Write
  // the message before the next call on this queue.
  [[nodiscard]] Bytes& between_replies() {
    account_open_entry();
    return out_->tail();
  }
  // Like between_replies(), but ordered after the replies queued before the last hold_messages().
  [[nodiscard]] Bytes& add_message();
  // `index` is the log entry that has published the message, if any.
  void add_message(const wire::SharedOutput& message, Index index = {});
  void hold_messages() { messages_from_ = tail_; }
  // For a stream: until the last entry is sent, the output has no message after the entry `index`.
  void hold_cursor(Index index);
  // Returns the earliest such index that still applies, or else `latest`.
  [[nodiscard]] Index cursor(Index latest);
  // Reserves an entry and returns its number. Numbers are consecutive and start at 0.
  std::uint64_t add_pending(const PendingReply& waiting);

  // Returns nullptr unless the entry is pending.
  [[nodiscard]] PendingReply* pending_at(std::uint64_t number) {
    const bool is_pending = number >= head_ && number < tail_ && !entry_at(number).ready;
    return is_pending ? &entry_at(number).waiting : nullptr;
  }
  // Returns the pending entry whose number matches `number` in the bits of `mask`, or nullptr.
  // Requires: mask + 1 is a power of two greater than size().
  [[nodiscard]] const PendingReply* find(std::uint64_t number, std::uint64_t mask) const;
  [[nodiscard]] std::uint64_t full_number(std::uint64_t number, std::uint64_t mask) const {
    return head_ + ((number - head_) & mask);
  }
  // Returns the entry's buffer. Write the reply to it, then call flush_ready().
  // Requires: find() succeeds for the same arguments.
  [[nodiscard]] Bytes& fill(std::uint64_t number, std::uint64_t mask);
  // Moves the completed replies at the front of the queue to the output, up to the number `last`.
  void flush_ready(std::uint64_t last = UINT64_MAX);
  [[nodiscard]] bool is_discarded(std::uint64_t number) const { return number >= discard_from_; }
  // Discards the reply of this pending entry and all later replies.
  void discard_from(std::uint64_t number, std::uint64_t mask) {
    discard_from_ = std::min(discard_from_, full_number(number, mask));
  }

 private:
  struct Entry {
    PendingReply waiting;
    bool ready = false;
    Bytes reply;
    wire::SharedOutput message;  // instead of a reply
  };
  Entry& entry_at(std::uint64_t number) { return ring_[number & (ring_.size() - 1)]; }
  [[nodiscard]] const Entry& entry_at(std::uint64_t number) const {
    return ring_[number & (ring_.size() - 1)];
  }
  Entry& add();
  // Adds the size of the most recently returned buffer to held_bytes_.
  void account_open_entry();

  wire::OutputBuffer& socket_;
  wire::OutputBuffer* out_ = &socket_;
  std::vector<Entry> ring_;  // size: 0 or a power of two
  std::uint64_t head_ = 0;
  std::uint64_t tail_ = 0;
  std::uint64_t discard_from_ = UINT64_MAX;
  std::uint64_t messages_from_ = 0;  // messages follow the entries before this one
  std::vector<std::pair<std::uint64_t, Index>> cursors_;  // by entry; see hold_cursor()
  std::size_t held_bytes_ = 0;
  std::size_t referenced_bytes_ = 0;
  Entry* open_ = nullptr;  // entry not yet counted in held_bytes_
};

}  // namespace kvcluster::frontend
