// Commands that treat a string as a number: INCR and its variants.
#include <array>
#include <charconv>

#include "base/integer.hpp"
#include "kv/collection/string_value.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/long_double.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// Returns the text for INCR and INCRBYFLOAT to parse. A chunked string is too long to be a number.
BytesView numeric_text(const WriteContext& context, const KeyLookup& lookup) {
  if (!lookup.live) return "0";
  return StringValue(context.keyspace, lookup.record).inline_bytes().value_or(BytesView());
}

// Replaces the value and keeps the expiry.
void update_value(const WriteContext& context, const KeyLookup& lookup, BytesView value) {
  put_string(context, lookup, value, lookup.live ? lookup.record.expire_at_ms : 0);
}

Reply incrby(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  const auto number = parse_integer(numeric_text(context, lookup));
  if (!number) return Reply::error("ERR value is not an integer or out of range");
  const auto sum = checked_add(*number, request.numbers[0]);
  if (!sum) return Reply::error("ERR increment or decrement would overflow");
  std::array<char, 24> text{};
  const auto written = std::to_chars(text.data(), text.data() + text.size(), *sum);
  update_value(context, lookup, {text.data(), written.ptr});
  return Reply::integer(*sum);
}

template <bool negate>
Status parse_increment(Call& call, Request& request) {
  request.numbers[0] = 1;
  KV_TRY(parse_key_and_numbers(call, request));
  if (!negate) return {};
  if (request.numbers[0] == INT64_MIN) return invalid_argument("ERR decrement would overflow");
  request.numbers[0] = -request.numbers[0];
  return {};
}

// Every node computes the sum independently, so the arithmetic must be deterministic.
Reply incrbyfloat(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  const auto old = numeric_text(context, lookup);
  context.meter().tick(old.size() + request.args[1].size());  // each digit is expensive
  const auto number = parse_long_double(old);
  const auto increment = parse_long_double(request.args[1]);
  if (!number || !increment) return Reply::error("ERR value is not a valid float");
  const LongDouble sum = add_long_doubles(*number, *increment);
  if (sum.infinite) return Reply::error("ERR increment would produce NaN or Infinity");
  const Bytes text = format_long_double(sum);
  update_value(context, lookup, text);
  return Reply::bulk(text);
}

}  // namespace

constexpr CommandFamily kCounterCommands = {
    {{.code = Operation{38},
      .write = incrby,
      .write_path = direct,
      .number_count = 1,
      .events = {'$', "incrby"}},
     {{"decr", "key", kWrite | kDenyOom | kFast | kReadWrite, "string",
       "Decrements the value of a key by one.", parse_increment<true>},
      {"decrby", "key decrement", kWrite | kDenyOom | kFast | kReadWrite, "string",
       "Decrements the value of a key by an integer.", parse_increment<true>},
      {"incr", "key", kWrite | kDenyOom | kFast | kReadWrite, "string",
       "Increments the value of a key by one.", parse_increment<false>},
      {"incrby", "key increment", kWrite | kDenyOom | kFast | kReadWrite, "string",
       "Increments the value of a key by an integer.", parse_increment<false>}}},
    {{.code = Operation{47},
      .write = incrbyfloat,
      .write_path = direct_outside_multi,
      .args = kKeyAndValue,
      .events = {'$', "incrbyfloat"}},
     {{"incrbyfloat", "key number", kWrite | kDenyOom | kFast | kReadWrite, "string",
       "Increments the value of a key by a floating-point number."}}},
};

}  // namespace kvcluster::kv
