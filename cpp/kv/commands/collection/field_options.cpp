#include "kv/commands/collection/field_options.hpp"

#include <fmt/format.h>

#include <utility>

#include "kv/commands/generic/expiry_options.hpp"

namespace kvcluster::kv {
namespace {

Status parse_field_expiry(BytesView command, BytesView number, ExpiryUnit unit, Request& request) {
  if (parse_number(number).value_or(0) < 0)
    return invalid_argument("ERR invalid expire time, must be >= 0");
  KV_TRY(parse_expiry(command, number, unit, request));
  return request.numbers[0] <= kMaxFieldExpiryMs ? Status() : invalid_expire_time(command);
}

// Parses a field list that ends the command.
Status parse_final_fields(Arguments words, BytesView count_error, Request& request) {
  const auto count_text = take_option(words, "FIELDS", 1);
  if (!count_text)
    return invalid_argument(
        "ERR Mandatory argument FIELDS is missing or not at the right position");
  const std::int64_t count = parse_number(count_text->front()).value_or(0);
  if (count < 1) return invalid_argument(Bytes(count_error));
  if (count != std::ssize(words))
    return invalid_argument("ERR The `numfields` parameter must match the number of arguments");
  request.args.insert(request.args.end(), words.begin(), words.end());
  return {};
}

// Parses HGETEX and HSETEX, which accept their options and the field list in any order.
class FieldOptionParser {
 public:
  FieldOptionParser(const Call& call, Request& request)
      : command_(call.name),
        words_(call.args.subspan(2)),
        request_(request),
        is_hsetex_(request.operation == kHashSetExCode) {
    request.args = {call.args[1]};
  }

  Status parse() {
    while (!words_.empty()) KV_TRY(parse_option());
    return has_fields() ? Status() : invalid_argument("ERR missing FIELDS argument");
  }

 private:
  [[nodiscard]] bool has_fields() const { return request_.args.size() > 1; }

  BytesView take_word() { return std::exchange(words_, words_.subspan(1)).front(); }

  Status parse_option() {
    const BytesView word = take_word();
    if (is_option(word, "FIELDS")) return parse_fields();
    if (is_hsetex_ && is_option(word, "FNX")) return set_condition(flag::kIfMissing);
    if (is_hsetex_ && is_option(word, "FXX")) return set_condition(flag::kIfPresent);
    const BytesView alternative = is_hsetex_ ? "KEEPTTL" : "PERSIST";
    const auto unit = expiry_unit_of(word);
    if (!unit && !is_option(word, alternative))
      return invalid_argument(fmt::format("ERR unknown argument: {}", word.substr(0, 128)));
    if (request_.has(kExpiryFlags | flag::kKeepTtl | flag::kPersist)) {
      return invalid_argument(fmt::format(
          "ERR Only one of EX, PX, EXAT, PXAT or {} arguments can be specified", alternative));
    }
    if (!unit) {
      request_.flags |= is_hsetex_ ? flag::kKeepTtl : flag::kPersist;
      return {};
    }
    if (words_.empty()) return invalid_argument("ERR missing expire time");
    return parse_field_expiry(command_, take_word(), *unit, request_);
  }

  Status set_condition(std::uint8_t condition) {
    if (request_.has(flag::kIfMissing | flag::kIfPresent))
      return invalid_argument("ERR Only one of FXX or FNX arguments can be specified");
    request_.flags |= condition;
    return {};
  }

  Status parse_fields() {
    if (has_fields()) return invalid_argument("ERR FIELDS keyword specified multiple times");
    const std::int64_t count = words_.empty() ? 0 : parse_number(take_word()).value_or(0);
    if (count < 1) return invalid_argument("ERR invalid number of fields");
    const std::size_t length = static_cast<std::size_t>(count) * (is_hsetex_ ? 2 : 1);
    if (length > words_.size()) return invalid_argument("ERR wrong number of arguments");
    for (std::size_t i = 0; i < length; ++i) request_.args.push_back(take_word());
    return {};
  }

  BytesView command_;
  Arguments words_;  // not parsed yet
  Request& request_;
  bool is_hsetex_;
};

}  // namespace

Status parse_key_and_fields(Call& call, Request& request) {
  request.args = {call.args[1]};
  return parse_final_fields(call.args.subspan(2), "ERR Number of fields must be a positive integer",
                            request);
}

Status parse_hexpire(Call& call, Request& request) {
  request.args = {call.args[1]};
  const ExpiryUnit unit{.ms = request.has(flag::kInSeconds) ? 1000 : 1,
                        .relative = request.has(flag::kRelative)};
  KV_TRY(parse_field_expiry(call.name, call.args[2], unit, request));
  const std::uint8_t condition = expiry_condition_of(call.args[3]);
  request.flags |= condition;
  return parse_final_fields(call.args.subspan(condition == 0 ? 3 : 4),
                            "ERR Parameter `numFields` should be greater than 0", request);
}

Status parse_hgetex(Call& call, Request& request) {
  KV_TRY(FieldOptionParser(call, request).parse());
  if (request.flags == 0) request.operation = Operation::kHashGetMany;  // nothing to write
  return {};
}

Status parse_hsetex(Call& call, Request& request) {
  return FieldOptionParser(call, request).parse();
}

}  // namespace kvcluster::kv
