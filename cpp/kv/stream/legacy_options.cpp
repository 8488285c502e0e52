#include "kv/stream/legacy_options.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <optional>

#include "kv/integer.hpp"
#include "kv/stream/legacy_record.hpp"
#include "kv/stream/parsing.hpp"
#include "kv/stream/read_options.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::int64_t kHighestSequence = std::numeric_limits<std::int64_t>::max();
constexpr BytesView kHighestDigits = "9223372036854775807";
// How many messages an entry trims at most when it was told "about so many" (MAXLEN ~ n).
constexpr std::int64_t kMaxTrimSome = 64;

// "n" or "n-m", without leading zeros.
struct LegacyId {
  std::uint64_t sequence = 0;  // n, up to kHighestSequence
  bool beyond = false;         // m > 0
  BytesView digits;            // of the sequence
};

std::optional<LegacyId> parse_legacy_id(BytesView text) {
  const auto id = parse_stream_id(text);
  if (!id || (text != id->text() && text != std::to_string(id->ms))) return std::nullopt;
  const auto sequence = std::min<std::uint64_t>(id->ms, kHighestSequence);
  return LegacyId{.sequence = sequence,
                  .beyond = id->sequence > 0,
                  .digits = sequence < id->ms ? kHighestDigits : text.substr(0, text.find('-'))};
}

// MAXLEN [=|~] n and LIMIT n, in any order.
class TrimOptions {
 public:
  // How many arguments from args[at] on are its; 0: another option stands there.
  Result<std::size_t> take(Arguments args, std::size_t at) {
    if (is_option(args[at], "MINID")) {
      return invalid_argument("ERR MINID is not supported: ids count the messages, so use MAXLEN");
    }
    const bool is_limit = is_option(args[at], "LIMIT");
    if (!is_limit && !is_option(args[at], "MAXLEN")) return 0;
    const std::size_t begin = at++;
    if (!is_limit && at < args.size() && (args[at] == "=" || args[at] == "~")) {
      some_ = args[at++] == "~";
    }
    if (at == args.size()) return syntax_error();
    const auto number = parse_number(args[at]);
    if (!number) return std::unexpected(number.error());
    if (*number < 0) {
      return invalid_argument(
          fmt::format("ERR The {} argument must be >= 0.", is_limit ? "LIMIT" : "MAXLEN"));
    }
    (is_limit ? limit_ : length_) = *number;
    return at + 1 - begin;
  }

  Status apply(Request& request) const {
    if (limit_.value_or(0) > 0 && !length_) {
      return invalid_argument(
          "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
    }
    if (limit_ && !some_) {
      return invalid_argument(
          "ERR syntax error, LIMIT cannot be used without the special ~ option");
    }
    if (!length_) return {};
    request.flags |= flag::kTrim;
    request.numbers[1] = *length_;
    if (!some_ || limit_ == 0) return {};  // as many as there are
    request.flags |= flag::kTrimSome;
    if (limit_ && *limit_ < kMaxTrimSome) request.flags |= flag::kTrimOne;
    return {};
  }

 private:
  std::optional<std::int64_t> length_;
  std::optional<std::int64_t> limit_;
  bool some_ = false;
};

// COUNT n of a range. 0 and below ask for nothing.
Status parse_count(BytesView text, std::int64_t& count) {
  const auto number = parse_number(text);
  if (!number) return std::unexpected(number.error());
  count = std::max<std::int64_t>(*number, 0);
  return {};
}

// The first sequence that is not before the start of a range.
Result<std::int64_t> range_start(BytesView text) {
  if (text == "-") return 0;
  if (text == "+") return kHighestSequence;
  const bool exclusive = text.starts_with('(');
  const auto id = parse_legacy_id(text.substr(exclusive ? 1 : 0));
  if (!id) return invalid_stream_id();
  const auto sequence = static_cast<std::int64_t>(id->sequence);
  if (!exclusive && !id->beyond) return sequence;
  if (sequence < kHighestSequence) return sequence + 1;
  if (!exclusive) return sequence;  // there is nothing after it
  return invalid_argument("ERR invalid start ID for the interval");
}

// The last sequence that is not after the end of a range; -1: none. An end without its second part
// is after all ids that begin so: "(4" leaves out the last of them, which never exists, and not
// 4-0.
Result<std::int64_t> range_end(BytesView text) {
  if (text == "-") return -1;
  if (text == "+") return kHighestSequence;
  const bool exclusive = text.starts_with('(');
  const auto id = parse_legacy_id(text.substr(exclusive ? 1 : 0));
  if (!id) return invalid_stream_id();
  const bool leaves_out = exclusive && text.contains('-') && !id->beyond;
  return static_cast<std::int64_t>(id->sequence) - (leaves_out ? 1 : 0);
}

// As the encoded form has it: "$", or the digits of the last sequence that was seen.
Result<BytesView> read_position(BytesView text) {
  if (text == "$") return text;
  if (text == ">") {
    return invalid_argument("ERR The > ID can be specified only when calling XREADGROUP");
  }
  const auto id = parse_legacy_id(text);
  if (!id) return invalid_stream_id();
  return id->digits;
}

bool trim_fits(const Request& request) {
  if (request.numbers[1] < 0) return false;
  if (request.has(flag::kTrimOne) && !request.has(flag::kTrimSome)) return false;
  if (request.has(flag::kTrim)) return true;
  return !request.has(flag::kTrimSome) && request.numbers[1] == 0;
}

}  // namespace

Status parse_legacy_add(Call& call, Request& request) {
  const Arguments args = call.args;
  TrimOptions trim;
  std::size_t at = 2;
  while (at < args.size()) {
    if (is_option(args[at], "NOMKSTREAM")) {
      request.flags |= flag::kIfPresent;
      ++at;
      continue;
    }
    const auto used = trim.take(args, at);
    if (!used) return std::unexpected(used.error());
    if (*used == 0) break;
    at += *used;
  }
  if (at == args.size()) return odd_arguments(call.name);
  KV_TRY(trim.apply(request));
  BytesView id_text = args[at++];
  // Clients count messages with "0-*" and "0-n" at every level.
  if (!call.asker.is_script && id_text.starts_with("0-")) id_text.remove_prefix(2);
  if (id_text.ends_with("-*")) id_text.remove_suffix(2);  // the second part is 0 anyway
  if (id_text != "*") {
    const auto id = parse_legacy_id(id_text);
    if (!id) return invalid_stream_id();
    if (id->sequence == 0) {
      return invalid_argument("ERR The ID specified in XADD must be greater than 0-0");
    }
    if (id->beyond) {
      return invalid_argument("ERR ids are contiguous: every one ends in -0; use '*'");
    }
    request.numbers[0] = static_cast<std::int64_t>(id->sequence);
  }
  const Arguments fields = args.subspan(at);
  if (fields.empty() || fields.size() % 2 != 0) return odd_arguments(call.name);
  KV_TRY(check_message_size(fields, call.limits));
  if (args[1].size() > kMaxStreamKeyBytes) {
    return limit_exceeded(fmt::format("ERR a stream's key of {} bytes: the limit is {}",
                                      args[1].size(), kMaxStreamKeyBytes));
  }
  request.args.push_back(args[1]);
  request.args.insert(request.args.end(), fields.begin(), fields.end());
  return {};
}

Status parse_legacy_trim(Call& call, Request& request) {
  const Arguments args = call.args;
  request.args.push_back(args[1]);
  TrimOptions trim;
  for (std::size_t at = 2; at < args.size();) {
    const auto used = trim.take(args, at);
    if (!used) return std::unexpected(used.error());
    if (*used == 0) return syntax_error();
    at += *used;
  }
  KV_TRY(trim.apply(request));
  return request.has(flag::kTrim) ? Status() : syntax_error();
}

Status parse_legacy_range(Call& call, Request& request) {
  const Arguments args = call.args;
  const bool reverse = request.has(flag::kReverse);
  request.args.push_back(args[1]);
  const auto start = range_start(args[reverse ? 3 : 2]);
  if (!start) return std::unexpected(start.error());
  const auto end = range_end(args[reverse ? 2 : 3]);
  if (!end) return std::unexpected(end.error());
  const auto most = static_cast<std::int64_t>(call.limits.max_range_items);
  request.numbers = {*start, *end, most};
  if (args.size() == 4) return {};
  if (args.size() != 6 || !is_option(args[4], "COUNT")) return syntax_error();
  request.flags |= flag::kRangeLimited;
  return parse_count(args[5], request.numbers[2]);
}

Status parse_legacy_read(Call& call, Request& request) {
  const Arguments args = call.args;
  const auto most = static_cast<std::int64_t>(call.limits.max_range_items);
  request.numbers[0] = most;
  std::size_t at = 1;
  for (; at < args.size() && !is_option(args[at], "STREAMS"); at += 2) {
    const bool count = is_option(args[at], "COUNT");
    if ((!count && !is_option(args[at], "BLOCK")) || at + 1 == args.size()) return syntax_error();
    const auto number = parse_number(args[at + 1]);
    if (!number && count) return std::unexpected(number.error());
    if (!number) return invalid_argument("ERR timeout is not an integer or out of range");
    if (count) {
      // As in Redis 0 means all; a reader goes on where it stopped, so a bound takes nothing away.
      if (*number > 0) request.numbers[0] = std::min(*number, most);
    } else if (*number < 0) {
      return invalid_argument("ERR timeout is negative");
    } else {
      call.block_ms = *number;
    }
  }
  if (at >= args.size()) return syntax_error();
  const Arguments streams = args.subspan(at + 1);
  if (streams.empty() || streams.size() % 2 != 0) {
    return invalid_argument(
        "ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be "
        "specified.");
  }
  const std::size_t count = streams.size() / 2;
  if (count > kMaxReadStreams) {
    return limit_exceeded(
        fmt::format("ERR an XREAD of {} streams: the limit is {}", count, kMaxReadStreams));
  }
  for (std::size_t i = 0; i < count; ++i) {
    const auto position = read_position(streams[count + i]);
    if (!position) return std::unexpected(position.error());
    request.args.push_back(streams[i]);
    request.args.push_back(*position);
  }
  return {};
}

Status parse_legacy_info(Call& call, Request& request) {
  if (call.args.size() != 3 || !is_option(call.args[1], "STREAM")) {
    return no_such_command("ERR of XINFO there is only XINFO STREAM key");
  }
  request.args = {call.args[2]};
  return {};
}

bool legacy_add_fits(const Request& request) {
  return trim_fits(request) && request.numbers[0] >= 0 && request.args.size() % 2 == 1 &&
         request.args[0].size() <= kMaxStreamKeyBytes;
}

bool legacy_trim_fits(const Request& request) {
  return trim_fits(request) && request.numbers[0] == 0 && request.has(flag::kTrim);
}

bool legacy_range_fits(const Request& request) {
  const auto& [first, last, limit] = request.numbers;
  return first >= 0 && last >= -1 &&
         (limit > 0 || (limit == 0 && request.has(flag::kRangeLimited)));
}

bool legacy_read_fits(const Request& request) {
  if (request.numbers[0] <= 0) return false;
  for (std::size_t i = 1; i < request.args.size(); i += 2) {
    if (request.args[i] != "$" && parse_integer(request.args[i]).value_or(-1) < 0) return false;
  }
  return true;
}

StreamAdd legacy_add_options(const Request& request) {
  StreamAdd options{.creates_stream = !request.has(flag::kIfPresent),
                    .trim = legacy_trim_options(request),
                    .fields = Arguments(request.args).subspan(1)};
  if (request.numbers[0] != 0) options.ms = static_cast<std::uint64_t>(request.numbers[0]);
  return options;
}

StreamTrim legacy_trim_options(const Request& request) {
  StreamTrim options{.approximate = request.has(flag::kTrimSome)};
  if (request.has(flag::kTrim)) options.max_length = static_cast<std::uint64_t>(request.numbers[1]);
  if (request.has(flag::kTrimOne)) options.limit = 1;
  return options;
}

IdRange legacy_range(const Request& request) {
  if (request.numbers[1] < 0) return {.last = {}};
  return {.first = {.ms = static_cast<std::uint64_t>(request.numbers[0])},
          .last = {.ms = static_cast<std::uint64_t>(request.numbers[1]), .sequence = UINT64_MAX}};
}

std::uint64_t legacy_trim_step(std::uint64_t limit) {
  if (limit == 0) return UINT64_MAX;
  return limit < kMaxTrimSome ? 1 : kMaxTrimSome;
}

}  // namespace kvcluster::kv
