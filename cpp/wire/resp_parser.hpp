// Parses client requests as Redis does: RESP arrays of bulk strings, and inline commands.
//
// The parser is incremental and zero-copy. The caller owns the input buffer. Parsing resumes where
// it stopped, so fragmented input is not rescanned.
//
//   switch (parser.parse(buffer)) {
//     kCommand:  execute parser.args()
//     kEmpty:    parse again
//     kTooLarge: reply with an error; only this command was discarded
//     kError:    reply with parser.error(), then close the connection
//     kNeedMore: read more input
//   }
//   in all cases, remove parser.consumed() bytes from the front of the buffer
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/limit_kind.hpp"

namespace kvcluster::wire {

struct RespLimits {
  std::size_t max_args = INT32_MAX;
  std::size_t max_bulk_bytes = 8U << 20U;
  // A bulk string between max_bulk_bytes and this size is discarded as it arrives, along with its
  // command. A larger one is a protocol error.
  std::size_t max_dropped_bytes = 512U << 20U;
  std::size_t max_inline_bytes = 64U << 10U;  // also limits length lines
  // Maximum size of a command, including framing. The input buffer never needs to be larger.
  std::size_t max_query_buffer = 16U << 20U;
  // If false, an oversized command is a protocol error instead of being discarded.
  bool authenticated = true;

  // Returns the limits for an unauthenticated client.
  static RespLimits before_auth() {
    return {.max_args = 10,
            .max_bulk_bytes = 16U << 10U,
            .max_inline_bytes = 16U << 10U,
            .max_query_buffer = 64U << 10U,
            .authenticated = false};
  }
};

class RespParser {
 public:
  enum class Outcome : std::uint8_t { kNeedMore, kCommand, kEmpty, kTooLarge, kError };

  explicit RespParser(const RespLimits& limits = {}) : limits_(limits) {}

  // `input` must start at the first unconsumed byte and include the rest of the previous input. Its
  // address may change between calls. Returns kEmpty for "*0", "*-1" or a blank line. After kError,
  // all further calls return kError.
  [[nodiscard]] Outcome parse(BytesView input);

  // The number of bytes that the last parse() consumed.
  [[nodiscard]] std::size_t consumed() const { return consumed_; }
  // After kCommand: the arguments, never empty. They point into the input, or into the parser for
  // an inline command. They are valid until the input changes or parse() is called again.
  [[nodiscard]] std::span<const BytesView> args() const { return args_; }
  // After kTooLarge: the name of the discarded command, or empty if the name is implausibly long.
  [[nodiscard]] BytesView dropped_name() const { return dropped_name_; }
  // After kError: "ERR Protocol error: ...", without the leading '-'.
  [[nodiscard]] const std::string& error() const { return error_; }
  // After kError: the limit that the input exceeded, or kNone if it was malformed.
  [[nodiscard]] LimitKind exceeded_limit() const { return exceeded_limit_; }
  // After kNeedMore: the minimum size of unconsumed input needed to make progress, as a hint for
  // sizing the buffer. Never exceeds max_query_buffer.
  [[nodiscard]] std::size_t bytes_wanted() const { return wanted_; }

  // The parser's memory use, excluding the caller's buffer.
  [[nodiscard]] std::size_t memory_bytes() const {
    return extents_.capacity() * sizeof(Extent) + args_.capacity() * sizeof(BytesView) +
           unquoted_.capacity();
  }

  [[nodiscard]] bool is_between_commands() const { return state_ == State::kStart; }
  // Requires: is_between_commands().
  void set_limits(const RespLimits& limits) { limits_ = limits; }

 private:
  enum class State : std::uint8_t { kStart, kCount, kBulkLength, kBulk, kDrop, kInline, kFailed };
  enum class Step : std::uint8_t { kContinue, kNeedMore, kCommand, kEmpty, kTooLarge, kError };
  struct Extent {  // relative to the start of the command
    std::size_t offset;
    std::size_t size;
  };

  Step step(BytesView input);
  Step read_start(BytesView input);
  bool try_fast_path(BytesView input);
  Step read_count(BytesView input);
  Step read_bulk_length(BytesView input);
  Step read_bulk(BytesView input);
  Step drop_bulk(BytesView input);
  void drop_command(BytesView input);
  Step read_inline(BytesView input);
  // Finds the end of the line that starts at pos_. The search resumes at scanned_.
  Step find_line(BytesView input, BytesView too_big_error, BytesView& line);
  // Parses the number that follows the type byte at pos_.
  Step read_length(BytesView input, BytesView too_big_error, BytesView invalid_error,
                   std::int64_t& length);
  bool split_inline(BytesView line);
  Step skip_command();
  Step fail_too_large();
  Step fail(std::string reason, LimitKind limit = LimitKind::kNone);

  RespLimits limits_;
  State state_ = State::kStart;
  std::size_t start_ = 0;    // offset of the current command in the input
  std::size_t pos_ = 0;      // offset of the current element in the input
  std::size_t scanned_ = 0;  // no '\n' in [pos_, scanned_)
  std::size_t consumed_ = 0;
  std::size_t wanted_ = 1;
  std::size_t args_left_ = 0;
  std::size_t bulk_size_ = 0;  // in kDrop, the bytes left to discard, including the CRLF
  bool dropping_ = false;      // the current command is being discarded
  std::vector<Extent> extents_;
  std::vector<BytesView> args_;
  Bytes unquoted_;  // an inline command's arguments
  Bytes dropped_name_;
  std::string error_;
  LimitKind exceeded_limit_ = LimitKind::kNone;
};

}  // namespace kvcluster::wire
