#include "wire/resp_parser.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <limits>
#include <optional>
#include <utility>

#include "base/integer.hpp"
#include "wire/inline_command.hpp"

namespace kvcluster::wire {
namespace {

constexpr std::size_t kMaxRetainedArgs = 1024;  // capacity kept between commands

std::string printable_char(char c) {
  const auto byte = static_cast<unsigned char>(c);
  if (byte < 0x20 || byte > 0x7E) return fmt::format("\\x{:02x}", byte);
  return {c};
}

struct Length {
  std::size_t value;
  std::size_t line_bytes;
};

// Parses a short, complete length line such as "$100\r\n". Returns nullopt for anything else.
std::optional<Length> parse_short_length(BytesView line) {
  constexpr std::size_t kMaxDigits = 7;
  const std::size_t end = std::min(line.size(), 1 + kMaxDigits);
  std::size_t value = 0;
  std::size_t pos = 1;
  for (; pos < end && line[pos] >= '0' && line[pos] <= '9'; ++pos)
    value = 10 * value + static_cast<std::size_t>(line[pos] - '0');
  const bool is_canonical = pos == 2 || (pos > 2 && line[1] != '0');
  if (!is_canonical || !line.substr(pos).starts_with("\r\n")) return std::nullopt;
  return Length{value, pos + 2};
}

}  // namespace

RespParser::Outcome RespParser::parse(BytesView input) {
  // The caller has removed the consumed bytes, so the offsets must be adjusted.
  if (state_ == State::kFailed) return Outcome::kError;
  start_ -= consumed_;
  pos_ -= consumed_;
  scanned_ -= consumed_;
  consumed_ = 0;
  for (;;) {
    switch (step(input)) {
      case Step::kContinue:
        break;
      case Step::kNeedMore:
        if (state_ == State::kBulkLength && limits_.authenticated && !dropping_ &&
            wanted_ - start_ > limits_.max_query_buffer) {
          drop_command(input);
        }
        consumed_ = start_;
        wanted_ -= start_;
        if (wanted_ <= limits_.max_query_buffer) return Outcome::kNeedMore;
        fail_too_large();
        return Outcome::kError;
      case Step::kCommand:
        consumed_ = start_;
        return Outcome::kCommand;
      case Step::kEmpty:
        consumed_ = start_;
        return Outcome::kEmpty;
      case Step::kTooLarge:
        consumed_ = start_;
        return Outcome::kTooLarge;
      case Step::kError:
        consumed_ = input.size();
        return Outcome::kError;
    }
  }
}

RespParser::Step RespParser::step(BytesView input) {
  switch (state_) {
    case State::kStart:
      return read_start(input);
    case State::kCount:
      return read_count(input);
    case State::kBulkLength:
      return read_bulk_length(input);
    case State::kBulk:
      return read_bulk(input);
    case State::kDrop:
      return drop_bulk(input);
    case State::kInline:
      return read_inline(input);
    case State::kFailed:
      break;
  }
  return Step::kError;
}

RespParser::Step RespParser::read_start(BytesView input) {
  if (args_.capacity() > kMaxRetainedArgs) {  // release the memory of a very large command
    args_ = std::vector<BytesView>();
    extents_ = std::vector<Extent>();
  }
  if (start_ >= input.size()) {
    wanted_ = start_ + 1;
    return Step::kNeedMore;
  }
  pos_ = start_;
  scanned_ = start_;
  extents_.clear();
  args_.clear();
  dropping_ = false;
  if (try_fast_path(input)) return Step::kCommand;
  args_.clear();
  state_ = input[start_] == '*' ? State::kCount : State::kInline;
  return Step::kContinue;
}

// Handles the common case of a complete command that is within the limits. Returns false to fall
// back to the incremental parser, which also reports errors.
bool RespParser::try_fast_path(BytesView input) {
  if (input[start_] != '*') return false;
  const auto count = parse_short_length(input.substr(start_));
  if (!count || count->value == 0 || count->value > limits_.max_args) return false;
  std::size_t pos = start_ + count->line_bytes;
  while (args_.size() < count->value) {
    if (pos >= input.size() || input[pos] != '$') return false;
    const auto size = parse_short_length(input.substr(pos));
    if (!size || size->value > limits_.max_bulk_bytes) return false;
    pos += size->line_bytes;
    const std::size_t end = pos + size->value;
    if (input.size() < end + 2 || input[end] != '\r' || input[end + 1] != '\n') return false;
    args_.push_back(input.substr(pos, size->value));
    pos = end + 2;
  }
  if (pos - start_ > limits_.max_query_buffer) return false;
  start_ = pos_ = scanned_ = pos;
  return true;
}

RespParser::Step RespParser::find_line(BytesView input, BytesView too_big_error, BytesView& line) {
  const void* const found =
      scanned_ < input.size() ? std::memchr(input.data() + scanned_, '\n', input.size() - scanned_)
                              : nullptr;
  const std::size_t end =
      found == nullptr ? input.size()
                       : static_cast<std::size_t>(static_cast<const char*>(found) - input.data());
  if (end - pos_ > limits_.max_inline_bytes) {
    return fail(std::string(too_big_error),
                limits_.authenticated ? LimitKind::kInlineSize : LimitKind::kUnauthenticatedSize);
  }
  if (found == nullptr) {
    scanned_ = input.size();
    wanted_ = input.size() + 1;
    return Step::kNeedMore;
  }
  line = input.substr(pos_, end - pos_);
  pos_ = end + 1;
  scanned_ = pos_;
  return Step::kContinue;
}

RespParser::Step RespParser::read_length(BytesView input, BytesView too_big_error,
                                         BytesView invalid_error, std::int64_t& length) {
  BytesView line;
  const Step step = find_line(input, too_big_error, line);
  if (step != Step::kContinue) return step;
  const auto number =
      line.ends_with('\r') ? parse_integer(line.substr(1, line.size() - 2)) : std::nullopt;
  if (!number) return fail(std::string(invalid_error));
  length = *number;
  return Step::kContinue;
}

RespParser::Step RespParser::read_count(BytesView input) {
  constexpr BytesView kInvalid = "invalid multibulk length";
  std::int64_t count = 0;
  const Step step = read_length(input, "too big mbulk count string", kInvalid, count);
  if (step != Step::kContinue) return step;
  if (count > std::numeric_limits<std::int32_t>::max()) return fail(std::string(kInvalid));
  if (count <= 0) return skip_command();
  if (static_cast<std::uint64_t>(count) > limits_.max_args) {
    if (limits_.authenticated) return fail(std::string(kInvalid));
    return fail("unauthenticated multibulk length", LimitKind::kUnauthenticatedArgs);
  }
  args_left_ = static_cast<std::size_t>(count);
  state_ = State::kBulkLength;
  return Step::kContinue;
}

RespParser::Step RespParser::read_bulk_length(BytesView input) {
  if (pos_ >= input.size()) {
    wanted_ = pos_ + 1;
    return Step::kNeedMore;
  }
  if (input[pos_] != '$')
    return fail(fmt::format("expected '$', got '{}'", printable_char(input[pos_])));
  constexpr BytesView kInvalid = "invalid bulk length";
  std::int64_t size = 0;
  const Step step = read_length(input, "too big bulk count string", kInvalid, size);
  if (step != Step::kContinue) return step;
  if (size < 0) return fail(std::string(kInvalid));
  bulk_size_ = static_cast<std::size_t>(size);
  const bool bulk_too_long = bulk_size_ > limits_.max_bulk_bytes;
  if (bulk_too_long && !limits_.authenticated)
    return fail("unauthenticated bulk length", LimitKind::kUnauthenticatedSize);
  if (bulk_size_ > std::max(limits_.max_bulk_bytes, limits_.max_dropped_bytes)) {
    return fail(std::string(kInvalid), LimitKind::kRequestSize);
  }
  const bool command_too_long = pos_ - start_ + bulk_size_ + 2 > limits_.max_query_buffer;
  if (command_too_long && !limits_.authenticated) return fail_too_large();
  if ((bulk_too_long || command_too_long) && !dropping_) drop_command(input);
  if (dropping_) bulk_size_ += 2;
  state_ = dropping_ ? State::kDrop : State::kBulk;
  return Step::kContinue;
}

// Discards the input so far. The rest of the command is discarded as it arrives, so it is never
// buffered in full.
void RespParser::drop_command(BytesView input) {
  constexpr std::size_t kMaxNameBytes = 32;  // longer than the name of any command
  const bool has_name = !extents_.empty() && extents_[0].size <= kMaxNameBytes;
  dropped_name_ = has_name ? input.substr(start_ + extents_[0].offset, extents_[0].size) : "";
  dropping_ = true;
  start_ = pos_;
  extents_.clear();
}

RespParser::Step RespParser::drop_bulk(BytesView input) {
  const std::size_t discarded = std::min(bulk_size_, input.size() - pos_);
  bulk_size_ -= discarded;
  pos_ += discarded;
  start_ = scanned_ = pos_;
  if (bulk_size_ > 0) {
    wanted_ = pos_ + 1;
    return Step::kNeedMore;
  }
  state_ = --args_left_ > 0 ? State::kBulkLength : State::kStart;
  return state_ == State::kStart ? Step::kTooLarge : Step::kContinue;
}

RespParser::Step RespParser::read_bulk(BytesView input) {
  const std::size_t end = pos_ + bulk_size_;
  if (input.size() < end + 2) {
    wanted_ = end + 2;
    return Step::kNeedMore;
  }
  if (input[end] != '\r' || input[end + 1] != '\n') {
    return fail("bulk string does not end with CRLF");
  }
  extents_.push_back({pos_ - start_, bulk_size_});
  pos_ = end + 2;
  scanned_ = pos_;
  if (--args_left_ > 0) {
    state_ = State::kBulkLength;
    return Step::kContinue;
  }
  args_.reserve(extents_.size());
  for (const Extent& extent : extents_) {
    args_.push_back(input.substr(start_ + extent.offset, extent.size));
  }
  start_ = pos_;
  state_ = State::kStart;
  return Step::kCommand;
}

RespParser::Step RespParser::read_inline(BytesView input) {
  BytesView line;
  const Step step = find_line(input, "too big inline request", line);
  if (step != Step::kContinue) return step;
  if (line.ends_with('\r')) line.remove_suffix(1);
  if (!split_inline_command(line, unquoted_, args_)) return fail("unbalanced quotes in request");
  if (args_.empty()) return skip_command();
  if (args_.size() > limits_.max_args)
    return fail("too many arguments in inline request", LimitKind::kUnauthenticatedArgs);
  start_ = pos_;
  state_ = State::kStart;
  return Step::kCommand;
}

RespParser::Step RespParser::skip_command() {
  start_ = pos_;
  state_ = State::kStart;
  return Step::kEmpty;
}

RespParser::Step RespParser::fail_too_large() {
  return fail(fmt::format("command exceeds the limit of {} bytes", limits_.max_query_buffer),
              limits_.authenticated ? LimitKind::kRequestSize : LimitKind::kUnauthenticatedSize);
}

RespParser::Step RespParser::fail(std::string reason, LimitKind limit) {
  exceeded_limit_ = limit;
  error_ = "ERR Protocol error: " + std::move(reason);
  state_ = State::kFailed;
  args_.clear();
  return Step::kError;
}

}  // namespace kvcluster::wire
