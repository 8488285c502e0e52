// BITFIELD: integers of any width, at any bit of a string.
//
// A request has the key and then the client's words, which are parsed again when it runs.
#include <algorithm>
#include <optional>
#include <vector>

#include "kv/bitmap/bits.hpp"
#include "kv/collection/collection.hpp"
#include "kv/command_table.hpp"
#include "kv/integer.hpp"
#include "kv/user.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

struct BitField {
  std::int64_t offset = 0;
  std::int64_t width = 0;  // 1 to 64 bits; to 63 when unsigned
  bool is_signed = false;

  [[nodiscard]] std::int64_t highest() const {
    return INT64_MAX >> ((is_signed ? 64 : 63) - width);
  }
  [[nodiscard]] std::int64_t lowest() const { return is_signed ? -highest() - 1 : 0; }
  // The number that the lowest `width` bits stand for.
  [[nodiscard]] std::int64_t wrap(std::uint64_t bits) const {
    if (!is_signed) return static_cast<std::int64_t>(bits) & highest();
    return static_cast<std::int64_t>(bits << (64 - width)) >> (64 - width);
  }
  [[nodiscard]] std::int64_t read(BytesView value) const {
    std::uint64_t bits = 0;
    for (std::int64_t i = 0; i < width; ++i) {
      bits = (bits << 1U) | (bit_at(value, offset + i) ? 1U : 0U);
    }
    return wrap(bits);
  }
  void write(Bytes& value, std::int64_t number) const {
    for (std::int64_t i = 0; i < width; ++i) {
      set_bit_at(value, offset + i, ((number >> (width - 1 - i)) & 1) != 0);
    }
  }
};

enum class FieldVerb : std::uint8_t { kGet, kSet, kIncrement };
enum class FieldOverflow : std::uint8_t { kWrap, kSaturate, kFail };

struct FieldAction {
  FieldVerb verb;
  FieldOverflow overflow;
  BitField field;
  std::int64_t operand;
};
using FieldActions = std::vector<FieldAction>;

// --- parsing ---

// "i5", "u8"; and "16", or "#2" for twice the width.
Result<BitField> parse_bit_field(BytesView type, BytesView offset) {
  const bool is_signed = type.starts_with('i');
  const std::int64_t width =
      is_signed || type.starts_with('u') ? parse_integer(type.substr(1)).value_or(0) : 0;
  if (width < 1 || width > (is_signed ? 64 : 63)) {
    return invalid_argument(
        "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but "
        "i64 is.");
  }
  const bool in_fields = offset.starts_with('#');
  const std::int64_t unit = in_fields ? width : 1;
  const auto place = parse_integer(offset.substr(in_fields ? 1 : 0));
  if (!place || *place < 0 || *place > (kMostBits - 1) / unit) return wrong_offset();
  return BitField{.offset = *place * unit, .width = width, .is_signed = is_signed};
}

std::optional<FieldVerb> parse_field_verb(BytesView word) {
  return parse_choice<FieldVerb>(word, {"GET", "SET", "INCRBY"});
}

Result<FieldActions> parse_field_actions(Arguments words) {
  FieldActions actions;
  std::optional overflow = FieldOverflow::kWrap;
  while (!words.empty()) {
    if (const auto mode = take_option(words, "OVERFLOW", 1)) {
      overflow = parse_choice<FieldOverflow>(mode->front(), {"WRAP", "SAT", "FAIL"});
      if (!overflow) return invalid_argument("ERR Invalid OVERFLOW type specified");
      continue;
    }
    const auto verb = parse_field_verb(words[0]);
    const std::size_t count = verb == FieldVerb::kGet ? 3 : 4;
    if (!verb || words.size() < count) return syntax_error();
    const auto field = parse_bit_field(words[1], words[2]);
    if (!field) return std::unexpected(field.error());
    const auto operand = verb == FieldVerb::kGet ? 0 : parse_number(words[3]);
    if (!operand) return std::unexpected(operand.error());
    actions.push_back({*verb, *overflow, *field, *operand});
    words = words.subspan(count);
  }
  return actions;
}

Result<FieldActions> field_actions_of(const Request& request) {
  return parse_field_actions(std::span(request.args).subspan(1));
}

// How long the value must be for the actions that write; 0: there are none.
std::size_t written_length(const FieldActions& actions) {
  std::size_t length = 0;
  for (const FieldAction& action : actions) {
    if (action.verb == FieldVerb::kGet) continue;
    length = std::max(length, byte_of(action.field.offset + action.field.width - 1) + 1);
  }
  return length;
}

Status parse_bit_fields(Call& call, Request& request) {
  KV_TRY(parse_as_given(call, request));
  const auto actions = field_actions_of(request);
  if (!actions) return std::unexpected(actions.error());
  const auto length = static_cast<std::int64_t>(written_length(*actions));
  if (length > 0 && !is_write(request.operation)) {
    return invalid_argument("ERR BITFIELD_RO only supports the GET subcommand");
  }
  if (length > value_limit(call.limits)) return wrong_offset();
  if (length == 0) request.operation = Operation::kReadBitFields;
  return {};
}

bool bit_fields_fit(const Request& request) {
  const auto actions = field_actions_of(request);
  if (!actions) return false;
  const std::size_t length = written_length(*actions);
  return (length > 0) == is_write(request.operation) && length <= kHardMaxValueBytes;
}

std::vector<KeyUse> bit_field_keys(Arguments args) {
  const bool writes = std::ranges::any_of(args.subspan(2), [](BytesView word) {
    return parse_field_verb(word).value_or(FieldVerb::kGet) != FieldVerb::kGet;
  });
  return {{args[1], writes ? access::kBoth : access::kRead}};
}

// --- running ---

// What a field holds after SET or INCRBY; nullopt: it overflows, and the action fails.
std::optional<std::int64_t> next_field_value(const FieldAction& action, std::int64_t old) {
  const BitField& field = action.field;
  const bool sets = action.verb == FieldVerb::kSet;
  const std::int64_t base = sets ? 0 : old;
  const auto sum = checked_add(base, action.operand);
  if (sum && field.lowest() <= *sum && *sum <= field.highest()) return sum;
  if (action.overflow == FieldOverflow::kFail) return std::nullopt;
  if (action.overflow == FieldOverflow::kWrap) {
    return field.wrap(static_cast<std::uint64_t>(base) +
                      static_cast<std::uint64_t>(action.operand));
  }
  // Redis reads a negative number for an unsigned field as a very large one.
  const bool too_large = action.operand > 0 || (sets && !field.is_signed);
  return too_large ? field.highest() : field.lowest();
}

Reply run_field_action(const FieldAction& action, Bytes& value) {
  const std::int64_t old = action.field.read(value);
  if (action.verb == FieldVerb::kGet) return Reply::integer(old);
  const auto next = next_field_value(action, old);
  if (!next) return Reply::nil();
  action.field.write(value, *next);
  return Reply::integer(action.verb == FieldVerb::kSet ? old : *next);
}

Reply read_bit_fields(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  if (is_wrong_type(slot)) return wrong_type();
  if (!may_look_at(reading.budget, request.args.size())) return too_many_items();
  const FieldActions actions = *field_actions_of(request);
  std::vector<Reply> replies;
  replies.reserve(actions.size());
  for (const FieldAction& action : actions) {
    replies.push_back(Reply::integer(action.field.read(string_or_empty(slot))));
  }
  return Reply::array(std::move(replies));
}

Reply write_bit_fields(const Writing& writing, const Request& request) {
  const Slot slot = writing.find(request.args[0]);
  if (is_wrong_type(slot)) return wrong_type();
  if (!may_look_at(writing.budget, request.args.size())) return too_many_items();
  const FieldActions actions = *field_actions_of(request);
  Bytes value(string_or_empty(slot));
  value.resize(std::max(value.size(), written_length(actions)));
  std::vector<Reply> replies;
  replies.reserve(actions.size());
  for (const FieldAction& action : actions) replies.push_back(run_field_action(action, value));
  if (value == string_or_empty(slot)) {
    writing.budget.spend(value.size() / kBytesOfALook);  // a write would have counted the copy
  } else {
    writing.put(slot, value, slot.live ? slot.record.expire_at_ms : 0);
  }
  return Reply::array(std::move(replies));
}

constexpr OperationSpec kBitFieldOperations[] = {
    {.number = Operation::kReadBitFields,
     .read = read_bit_fields,
     .args = kKeyAndAnyValues,
     .fits = bit_fields_fit},
    {.number = Operation::kWriteBitFields,
     .write = write_bit_fields,
     .args = kKeyAndValues,
     .fits = bit_fields_fit},
};

constexpr DataCommand kBitFieldRows[] = {
    with_keys(bit_field_keys,
              {"bitfield",
               "key [GET encoding offset|SET encoding offset integer|INCRBY encoding offset "
               "increment|OVERFLOW WRAP|OVERFLOW SAT|OVERFLOW FAIL]",
               kWrite | kDenyOom, "bitmap",
               "Reads and changes integers inside a value; takes any number of actions.",
               Operation::kWriteBitFields, parse_bit_fields}),
    {"bitfield_ro", "key [GET encoding offset [GET encoding offset ...]]", kReadonly | kFast,
     "bitmap", "Reads integers inside a value.", Operation::kReadBitFields, parse_bit_fields},
};

}  // namespace

constinit const CommandFamily kBitFieldCommands = {kBitFieldRows, kBitFieldOperations};

}  // namespace kvcluster::kv
