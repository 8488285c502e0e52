#include "kv/commands/collection/collection_options.hpp"

#include <fmt/format.h>

#include <cmath>

#include "kv/collection/score.hpp"

namespace kvcluster::kv {

bool has_set_operation(const Request& request) {
  return request.numbers[0] >= 0 &&
         request.numbers[0] <= static_cast<std::int64_t>(SetOperation::kDifference);
}

bool is_valid_member_lookup(const Request& request) {
  return !request.has(flag::kSingleItem) || request.args.size() == 2;
}

Status parse_pop(Call& call, Request& request) {
  request.args = {call.args[1]};
  request.numbers[0] = 1;
  if (call.args.size() == 2) return {};
  if (call.args.size() > 3) return syntax_error();
  request.flags |= flag::kHasCount;
  const auto count = parse_number(call.args[2]);
  if (!count || *count < 0) {
    return invalid_argument("ERR value is out of range, must be positive");
  }
  request.numbers[0] = *count;
  return {};
}

bool is_valid_pop(const Request& request) {
  return request.numbers[0] >= 0 && (request.has(flag::kHasCount) || request.numbers[0] == 1);
}

Status parse_timeout(BytesView text, Call& call) {
  const auto seconds = parse_score(text);
  if (!seconds) return invalid_argument("ERR timeout is not a float or out of range");
  const double ms = std::ceil(*seconds * 1000);
  if (ms < 0) return invalid_argument("ERR timeout is negative");
  if (ms >= static_cast<double>(kMaxRelativeMs))
    return invalid_argument("ERR timeout is out of range");
  call.block_ms = static_cast<std::int64_t>(ms);
  return {};
}

Status parse_blocking_pop(Call& call, Request& request) {
  request.args.assign(call.args.begin() + 1, call.args.end() - 1);
  request.flags |= flag::kSingleItem;
  request.numbers[0] = 1;
  return parse_timeout(call.args.back(), call);
}

bool is_valid_pop_any(const Request& request) {
  return request.has(flag::kSingleItem) ? request.numbers[0] == 1 : request.numbers[0] > 0;
}

Result<Arguments> parse_numkeys(Arguments args, BytesView too_few_error, BytesView too_many_error,
                                Request& request) {
  const auto count = parse_number(args[0]);
  if (!count || *count < 1) return invalid_argument(Bytes(too_few_error));
  if (*count > std::ssize(args) - 1) return invalid_argument(Bytes(too_many_error));
  const Arguments keys = args.subspan(1, static_cast<std::size_t>(*count));
  request.args.insert(request.args.end(), keys.begin(), keys.end());
  return args.subspan(1 + keys.size());
}

Status parse_intersection_count(Call& call, Request& request) {
  const bool is_sintercard = call.name == "sintercard";
  if (!is_sintercard) KV_TRY(parse_numbers(call.args.subspan(1, 1), request));
  const auto rest = parse_numkeys(
      call.args.subspan(1),
      is_sintercard ? Bytes("ERR numkeys should be greater than 0")
                    : fmt::format("ERR at least 1 input key is needed for '{}' command", call.name),
      is_sintercard ? "ERR Number of keys can't be greater than number of args"
                    : "ERR syntax error",
      request);
  request.numbers[0] = 0;
  if (!rest) return std::unexpected(rest.error());
  for (std::size_t i = 0; i < rest->size(); i += 2) {
    if (i + 1 == rest->size() || !is_option((*rest)[i], "LIMIT")) return syntax_error();
    const auto limit = parse_number((*rest)[i + 1]);
    if (!limit || *limit < 0) return invalid_argument("ERR LIMIT can't be negative");
    request.numbers[0] = *limit;
  }
  return {};
}

Status parse_pop_any(Call& call, BytesView front_keyword, BytesView back_keyword,
                     Request& request) {
  const auto rest = parse_numkeys(call.args.subspan(1), "ERR numkeys should be greater than 0",
                                  "ERR syntax error", request);
  if (!rest) return std::unexpected(rest.error());
  if (rest->empty()) return syntax_error();
  if (is_option((*rest)[0], back_keyword)) {
    request.flags |= flag::kAtEnd;
  } else if (!is_option((*rest)[0], front_keyword)) {
    return syntax_error();
  }
  request.numbers[0] = 1;
  const Arguments options = rest->subspan(1);
  if (options.empty()) return {};
  if (options.size() != 2 || !is_option(options[0], "COUNT")) return syntax_error();
  const auto count = parse_number(options[1]);
  if (!count || *count < 1) return invalid_argument("ERR count should be greater than 0");
  request.numbers[0] = *count;
  return {};
}

}  // namespace kvcluster::kv
