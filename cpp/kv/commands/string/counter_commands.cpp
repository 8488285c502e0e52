// Commands that treat a string as a number: INCR and its variants.
#include <fmt/format.h>

#include <array>
#include <charconv>
#include <optional>

#include "base/check.hpp"
#include "base/integer.hpp"
#include "kv/collection/string_value.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/generic/expiry_options.hpp"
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

// --- INCREX ---

// Bits of Request::flags, in addition to those of the expiry.
constexpr std::uint8_t kByFloat = 0x04;
constexpr std::uint8_t kIfNoExpiry = 0x10;  // ENX
constexpr std::uint8_t kSaturates = 0x20;
constexpr std::uint8_t kHasLowerBound = 0x40;
constexpr std::uint8_t kHasUpperBound = 0x80;

// The arithmetic of BYINT and BYFLOAT. add() and subtract() return nullopt on overflow.
struct IntegerMath {
  using Number = std::int64_t;
  static constexpr Number kMin = INT64_MIN;
  static constexpr Number kMax = INT64_MAX;
  static constexpr BytesView kInvalid = "is not an integer or out of range";
  static constexpr const char* kOverflow = "ERR applied increment would overflow";

  static std::optional<Number> parse(BytesView text) { return parse_integer(text); }
  static Bytes format(Number number) { return fmt::to_string(number); }
  static Reply reply(Number number) { return Reply::integer(number); }
  static bool is_infinite(Number /*number*/) { return false; }
  static bool less(Number a, Number b) { return a < b; }
  static std::optional<Number> add(Number a, Number b) { return checked_add(a, b); }
  static std::optional<Number> subtract(Number a, Number b) {
    const bool overflows = b < 0 ? a > kMax + b : a < kMin + b;
    return overflows ? std::nullopt : std::optional(a - b);
  }
};

struct FloatMath {
  using Number = LongDouble;
  static constexpr Number kMax = {.mantissa = UINT64_MAX, .exponent = 16320};  // LDBL_MAX on x86
  static constexpr Number kMin = {
      .negative = true, .mantissa = kMax.mantissa, .exponent = kMax.exponent};
  static constexpr BytesView kInvalid = "is not a valid float";
  static constexpr const char* kOverflow = "ERR applied increment would be Infinity";

  static std::optional<Number> parse(BytesView text) { return parse_long_double(text); }
  static Bytes format(Number number) { return format_long_double(number); }
  static Reply reply(Number number) { return {DecimalNumber{format(number)}}; }
  static bool is_infinite(Number number) { return number.infinite; }
  static bool less(Number a, Number b) {
    if (const auto difference = subtract(a, b))
      return difference->negative && difference->mantissa != 0;
    if (a.infinite != b.infinite) return a.infinite ? a.negative : !b.negative;
    return a.negative && !b.negative;
  }
  static std::optional<Number> add(Number a, Number b) {
    const Number sum = add_long_doubles(a, b);
    return sum.infinite ? std::nullopt : std::optional(sum);
  }
  static std::optional<Number> subtract(Number a, Number b) {
    b.negative = !b.negative;
    return add(a, b);
  }
};

template <typename Math>
Result<typename Math::Number> parse_operand(BytesView name, BytesView text) {
  if (const auto number = Math::parse(text)) return *number;
  return invalid_argument(fmt::format("ERR {} {}", name, Math::kInvalid));
}

template <typename Math>
struct BoundedIncrement {
  typename Math::Number step{}, lower = Math::kMin, upper = Math::kMax;

  Status parse(const Request& request) {
    KV_TRY(parse_into(step, parse_operand<Math>("Increment", request.args[1])));
    if (Math::is_infinite(step))
      return invalid_argument("ERR BYFLOAT increment cannot be Infinity");
    if (request.has(kHasLowerBound))
      KV_TRY(parse_into(lower, parse_operand<Math>("LBOUND", request.args[2])));
    if (request.has(kHasUpperBound))
      KV_TRY(parse_into(upper, parse_operand<Math>("UBOUND", request.args[3])));
    if (Math::less(upper, lower))
      return invalid_argument("ERR LBOUND can't be greater than UBOUND");
    return {};
  }
};

Status check_increx_operands(const Request& request) {
  return request.has(kByFloat) ? BoundedIncrement<FloatMath>().parse(request)
                               : BoundedIncrement<IntegerMath>().parse(request);
}

// Stores the value with the expiry that the request asks for.
void store_counter(const WriteContext& context, const Request& request, const KeyLookup& lookup,
                   BytesView value) {
  WallMillis expiry = lookup.live ? lookup.record.expire_at_ms : 0;
  if (request.has(flag::kPersist) && expiry != 0) {
    expiry = 0;
    context.keyspace.events().set_extra_event('g', "persist");
  } else if (request.has(kExpiryFlags) && (expiry == 0 || !request.has(kIfNoExpiry))) {
    const std::int64_t requested = requested_expiry_ms(request, context);
    if (requested <= static_cast<std::int64_t>(context.now)) {
      if (lookup.live) context.keyspace.erase(lookup);
      return;
    }
    expiry = static_cast<WallMillis>(requested);
    context.keyspace.events().set_extra_event('g', "expire");
  }
  put_string(context, lookup, value, expiry);
}

template <typename Math>
Reply increment_within_bounds(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  const BytesView text = numeric_text(context, lookup);
  // Each digit is expensive.
  context.meter().tick(text.size() + request.args[1].size() + request.args[2].size() +
                       request.args[3].size());
  const auto old = parse_operand<Math>("value", text);
  if (!old) return Reply::error(old.error());
  if (Math::is_infinite(*old)) return Reply::error("ERR value cannot be Infinity");
  BoundedIncrement<Math> increment;
  const Status parsed = increment.parse(request);
  KV_CHECK(parsed, "a request must be validated before it runs");

  auto sum = Math::add(*old, increment.step);
  if (!sum || Math::less(*sum, increment.lower) || Math::less(increment.upper, *sum)) {
    if (!request.has(kSaturates)) return Reply::array({Math::reply(*old), Math::reply({})});
    const bool is_below = sum ? Math::less(*sum, increment.lower) : Math::less(increment.step, {});
    sum = is_below ? increment.lower : increment.upper;
  }
  const auto applied = Math::subtract(*sum, *old);
  if (!applied) return Reply::error(Math::kOverflow);
  store_counter(context, request, lookup, Math::format(*sum));
  return Reply::array({Math::reply(*sum), Math::reply(*applied)});
}

Reply increx(const WriteContext& context, const Request& request) {
  return request.has(kByFloat) ? increment_within_bounds<FloatMath>(context, request)
                               : increment_within_bounds<IntegerMath>(context, request);
}

// No option may be repeated. The errors have the same precedence as in Redis.
Status parse_increx(Call& call, Request& request) {
  request.args = {call.args[1], "1", {}, {}};
  const Arguments options = call.args.subspan(2);
  ExpiryOptionParser expiry;
  bool has_step = false;
  for (std::size_t pos = 0; pos < options.size(); ++pos) {
    const bool has_value = pos + 1 < options.size();
    const auto take = [&](BytesView name, std::uint8_t bit, bool is_allowed) {
      if (!is_allowed || request.has(bit) || !is_option(options[pos], name)) return false;
      request.flags |= bit;
      return true;
    };
    if (!has_step && (take("BYINT", 0, has_value) || take("BYFLOAT", kByFloat, has_value))) {
      has_step = true;
      request.args[1] = options[++pos];
      Request unbounded = request;
      unbounded.flags &= kByFloat;
      KV_TRY(check_increx_operands(unbounded));
    } else if (take("LBOUND", kHasLowerBound, has_value)) {
      request.args[2] = options[++pos];
    } else if (take("UBOUND", kHasUpperBound, has_value)) {
      request.args[3] = options[++pos];
    } else if (expiry.accept(options, pos, expiry.has_expiry() || request.has(flag::kPersist))) {
      ++pos;
    } else if (!take("SATURATE", kSaturates, /*is_allowed=*/true) &&
               !take("ENX", kIfNoExpiry, !request.has(flag::kPersist)) &&
               !take("PERSIST", flag::kPersist,
                     !expiry.has_expiry() && !request.has(kIfNoExpiry))) {
      return syntax_error();
    }
  }
  KV_TRY(check_increx_operands(request));
  if (request.has(kIfNoExpiry) && !expiry.has_expiry())
    return invalid_argument("ERR ENX flag requires an expiration");
  return expiry.store(call.name, request);
}

bool is_valid_increx(const Request& request) {
  return is_valid_expiry(request, kExpiryFlags | flag::kPersist) && check_increx_operands(request);
}

WritePath increx_write_path(const Request& request) {
  return request.has(kByFloat) ? WritePath::kDirectOutsideMulti : WritePath::kDirect;
}

void notify_increx(const KeyEvents& key) {
  key.emit('$', key.request.has(kByFloat) ? "incrbyfloat" : "incrby");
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
    // number: expiry; args: key, increment, lower bound, upper bound
    {{.code = Operation{182},
      .write = increx,
      .write_path = increx_write_path,
      .args = {4, 4, KeyPositions::kFirst},
      .number_count = 1,
      .allowed_flags = 0xFF,
      .validate = is_valid_increx,
      .events = {notify_increx},
      .level = since<kSecondLevel>},
     {{"increx",
       "key [BYFLOAT number|BYINT increment] [LBOUND min] [UBOUND max] [SATURATE] [<EX seconds|PX "
       "milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds> [ENX]|PERSIST]",
       kWrite | kDenyOom | kFast | kReadWrite, "string",
       "Increments a key within bounds and sets its expiry. Returns the value and the increment.",
       parse_increx}}},
};

}  // namespace kvcluster::kv
