#include "kv/commands/stream/read_options.hpp"

#include <fmt/format.h>

#include "base/codec.hpp"
#include "base/integer.hpp"
#include "kv/commands/stream/parsing.hpp"

namespace kvcluster::kv {
namespace {

struct StreamReadArgs {
  Arguments names{};  // the group and the consumer
  Arguments keys{};
  Arguments positions{};
  BytesView min_idle{};
};

// Returns the number of arguments that make up the option at args[pos]. The parser and the ACL
// check both use this, so they agree on the keys even if a group is named STREAMS.
std::size_t read_option_length(Arguments args, std::size_t pos) {
  if (!is_option(args[0], "XREADGROUP")) return 2;
  if (is_option(args[pos], "NOACK")) return 1;
  return is_option(args[pos], "GROUP") ? 3 : 2;
}

Status parse_block_option(BytesView text, Call& call) {
  call.block_ms = parse_integer(text);
  if (!call.block_ms) return invalid_argument("ERR timeout is not an integer or out of range");
  if (*call.block_ms < 0) return invalid_argument("ERR timeout is negative");
  return {};
}

Result<std::int64_t> parse_claim_option(BytesView text) {
  const auto ms = parse_integer(text);
  if (!ms) return invalid_argument("ERR min-idle-time is not an integer or out of range");
  if (*ms < 0) return invalid_argument("ERR min-idle-time must be a positive integer");
  return *ms;
}

Status parse_read_option(Arguments option, Call& call, Request& request, StreamReadArgs& parsed) {
  if (is_option(option[0], "BLOCK")) return parse_block_option(option[1], call);
  if (is_option(option[0], "COUNT")) return parse_numbers(option.subspan(1), request);
  const bool is_group = is_option(option[0], "GROUP");
  const bool is_claim = is_option(option[0], "CLAIM");
  if (!is_group && !is_claim && !is_option(option[0], "NOACK")) return syntax_error();
  if (request.operation != kGroupReadCode) {
    return invalid_argument(
        fmt::format("ERR The {} option is only supported by XREADGROUP. You called XREAD instead.",
                    to_upper_case(option[0])));
  }
  if (is_group) {
    parsed.names = option.subspan(1);
  } else if (is_claim) {
    KV_TRY(parse_claim_option(option[1]));
    parsed.min_idle = option[1];
    request.flags |= flag::kClaim;
  } else {
    request.flags |= flag::kNoAck;
  }
  return {};
}

Status parse_stream_read_args(Call& call, Request& request, StreamReadArgs& parsed) {
  const Arguments args = call.args;
  std::size_t pos = 1;
  while (pos < args.size() && !is_option(args[pos], "STREAMS")) {
    const std::size_t size = read_option_length(args, pos);
    if (pos + size > args.size()) return syntax_error();
    KV_TRY(parse_read_option(args.subspan(pos, size), call, request, parsed));
    pos += size;
  }
  if (pos + 1 >= args.size()) return syntax_error();
  const Arguments streams = args.subspan(pos + 1);
  if (streams.size() % 2 != 0) {
    return invalid_argument(fmt::format(
        "ERR Unbalanced '{}' list of streams: for each stream key an ID or '{}' must be specified.",
        call.name, request.operation == kGroupReadCode ? '>' : '$'));
  }
  parsed.keys = streams.first(streams.size() / 2);
  parsed.positions = streams.last(streams.size() / 2);
  if (request.numbers[0] <= 0) request.numbers[0] = INT64_MAX;
  return {};
}

Result<std::optional<StreamId>> parse_group_position(BytesView text) {
  if (is_relative_position(text)) {
    return invalid_argument(fmt::format(
        "ERR The {0} ID is meaningless in the context of XREADGROUP: you want to read the history "
        "of this consumer by specifying a proper ID, or use the > ID to get new messages. The {0} "
        "ID would just return an empty result set.",
        text));
  }
  std::optional<StreamId> after;
  if (text != ">") KV_TRY(parse_into(after, parse_stream_id(text)));
  return after;
}

}  // namespace

Status parse_xread(Call& call, Request& request) {
  StreamReadArgs parsed;
  KV_TRY(parse_stream_read_args(call, request, parsed));
  for (std::size_t i = 0; i < parsed.keys.size(); ++i) {
    if (parsed.positions[i] == ">") {
      return invalid_argument(
          "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> "
          "<consumer> option.");
    }
    request.args.push_back(parsed.keys[i]);
    request.args.push_back(parsed.positions[i]);
  }
  return is_valid_xread(request) ? Status() : invalid_stream_id();
}

bool is_valid_xread(const Request& request) {
  for (std::size_t i = 1; i < request.args.size(); i += 2) {
    if (!is_relative_position(request.args[i]) && !parse_stream_id(request.args[i])) return false;
  }
  return request.numbers[0] > 0;
}

Status parse_xreadgroup(Call& call, Request& request) {
  StreamReadArgs parsed;
  KV_TRY(parse_stream_read_args(call, request, parsed));
  if (parsed.names.empty()) return invalid_argument("ERR Missing GROUP option for XREADGROUP");
  Encoder encoder(call.scratch);
  for (const BytesView name : parsed.names) encoder.bytes(name);
  for (const BytesView position : parsed.positions) encoder.bytes(position);
  if (request.has(flag::kClaim)) encoder.bytes(parsed.min_idle);
  request.args.assign(parsed.keys.begin(), parsed.keys.end());
  request.args.push_back(call.scratch);
  GroupRead unused;
  return parse_into(unused, decode_group_read(request));
}

Result<GroupRead> decode_group_read(const Request& request) {
  Decoder in(request.args.back());
  GroupRead options{.group = in.bytes(), .consumer = in.bytes()};
  options.after.resize(request.args.size() - 1);
  for (auto& after : options.after) KV_TRY(parse_into(after, parse_group_position(in.bytes())));
  if (request.has(flag::kClaim))
    KV_TRY(parse_into(options.min_idle_ms, parse_claim_option(in.bytes())));
  if (!in.finished() || request.numbers[0] <= 0) return syntax_error();
  return options;
}

KeyArgRange stream_read_keys(Arguments args) {
  for (std::size_t pos = 1; pos < args.size(); pos += read_option_length(args, pos)) {
    if (!is_option(args[pos], "STREAMS")) continue;
    const std::size_t rest = args.size() - pos - 1;
    return rest % 2 == 0 ? KeyArgRange{pos + 1, rest / 2} : KeyArgRange{};
  }
  return {};
}

}  // namespace kvcluster::kv
