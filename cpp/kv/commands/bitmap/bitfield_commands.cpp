// BITFIELD: reads and writes integers of arbitrary width at any bit offset in a string.
//
// The request holds the key and the raw arguments, which are parsed again at execution.
#include <algorithm>
#include <optional>
#include <vector>

#include "base/integer.hpp"
#include "kv/acl/user.hpp"
#include "kv/commands/bitmap/bits.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

constexpr Operation kReadBitFieldsCode{147};

struct BitField {
  std::int64_t offset = 0;
  std::int64_t width = 0;  // in bits: 1 to 64 if signed, 1 to 63 if unsigned
  bool is_signed = false;

  [[nodiscard]] std::int64_t max_value() const {
    return INT64_MAX >> ((is_signed ? 64 : 63) - width);
  }
  [[nodiscard]] std::int64_t min_value() const { return is_signed ? -max_value() - 1 : 0; }
  // Truncates `bits` to `width` bits, and sign-extends the result if the field is signed.
  [[nodiscard]] std::int64_t wrap(std::uint64_t bits) const {
    if (!is_signed) return static_cast<std::int64_t>(bits) & max_value();
    return static_cast<std::int64_t>(bits << (64 - width)) >> (64 - width);
  }
  // Returns the bytes that the field overlaps.
  [[nodiscard]] Bytes read_bytes(const StringValue& value) const {
    return value.read(byte_index(offset), byte_index(offset % 8 + width + 7));
  }
  [[nodiscard]] std::int64_t read(const StringValue& value) const {
    const Bytes bytes = read_bytes(value);
    std::uint64_t bits = 0;
    for (std::int64_t i = 0; i < width; ++i) {
      bits = (bits << 1U) | (bit_at(bytes, offset % 8 + i) ? 1U : 0U);
    }
    return wrap(bits);
  }
  // Requires: the string is long enough.
  void write(StringEditor& editor, std::int64_t number) const {
    Bytes bytes = read_bytes(editor.value());
    for (std::int64_t i = 0; i < width; ++i) {
      set_bit_at(bytes, offset % 8 + i, ((number >> (width - 1 - i)) & 1) != 0);
    }
    editor.write(byte_index(offset), bytes);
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

// Parses a type such as "i5" or "u8", and an offset in bits ("16") or in field widths ("#2").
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
  const auto position = parse_integer(offset.substr(in_fields ? 1 : 0));
  if (!position || *position < 0 || *position > (kMaxBitmapBits - 1) / unit)
    return invalid_bit_offset();
  return BitField{.offset = *position * unit, .width = width, .is_signed = is_signed};
}

std::optional<FieldVerb> parse_field_verb(BytesView word) {
  return parse_choice<FieldVerb>(word, {"GET", "SET", "INCRBY"});
}

Result<FieldActions> parse_field_actions(Arguments args) {
  FieldActions actions;
  std::optional overflow = FieldOverflow::kWrap;
  while (!args.empty()) {
    if (const auto mode = take_option(args, "OVERFLOW", 1)) {
      overflow = parse_choice<FieldOverflow>(mode->front(), {"WRAP", "SAT", "FAIL"});
      if (!overflow) return invalid_argument("ERR Invalid OVERFLOW type specified");
      continue;
    }
    const auto verb = parse_field_verb(args[0]);
    const std::size_t count = verb == FieldVerb::kGet ? 3 : 4;
    if (!verb || args.size() < count) return syntax_error();
    const auto field = parse_bit_field(args[1], args[2]);
    if (!field) return std::unexpected(field.error());
    const auto operand = verb == FieldVerb::kGet ? 0 : parse_number(args[3]);
    if (!operand) return std::unexpected(operand.error());
    actions.push_back({*verb, *overflow, *field, *operand});
    args = args.subspan(count);
  }
  return actions;
}

Result<FieldActions> field_actions_of(const Request& request) {
  return parse_field_actions(std::span(request.args).subspan(1));
}

// Returns the string length that the write actions require, or 0 if there are no writes.
std::size_t required_length(const FieldActions& actions) {
  std::size_t length = 0;
  for (const FieldAction& action : actions) {
    if (action.verb == FieldVerb::kGet) continue;
    length = std::max(length, byte_index(action.field.offset + action.field.width - 1) + 1);
  }
  return length;
}

Status parse_bit_fields(Call& call, Request& request) {
  KV_TRY(parse_verbatim(call, request));
  const auto actions = field_actions_of(request);
  if (!actions) return std::unexpected(actions.error());
  const std::size_t length = required_length(*actions);
  if (length > 0 && !is_write(request.operation)) {
    return invalid_argument("ERR BITFIELD_RO only supports the GET subcommand");
  }
  if (length == 0) request.operation = kReadBitFieldsCode;
  return {};
}

bool is_valid_bit_fields(const Request& request) {
  const auto actions = field_actions_of(request);
  return actions && (required_length(*actions) > 0) == is_write(request.operation);
}

std::vector<KeyAccess> bit_field_keys(Arguments args) {
  const bool writes = std::ranges::any_of(args.subspan(2), [](BytesView word) {
    return parse_field_verb(word).value_or(FieldVerb::kGet) != FieldVerb::kGet;
  });
  return {{args[1], writes ? access::kReadWrite : access::kRead}};
}

// --- execution ---

// Returns the field's value after SET or INCRBY, or nullopt on overflow with OVERFLOW FAIL.
std::optional<std::int64_t> next_field_value(const FieldAction& action, std::int64_t old) {
  const BitField& field = action.field;
  const bool is_set = action.verb == FieldVerb::kSet;
  const std::int64_t base = is_set ? 0 : old;
  const auto sum = checked_add(base, action.operand);
  if (sum && field.min_value() <= *sum && *sum <= field.max_value()) return sum;
  if (action.overflow == FieldOverflow::kFail) return std::nullopt;
  if (action.overflow == FieldOverflow::kWrap) {
    return field.wrap(static_cast<std::uint64_t>(base) +
                      static_cast<std::uint64_t>(action.operand));
  }
  // Redis reads a negative number for an unsigned field as a very large one.
  const bool too_large = action.operand > 0 || (is_set && !field.is_signed);
  return too_large ? field.max_value() : field.min_value();
}

// Sets `changed` if the action modifies the string.
Reply run_field_action(const FieldAction& action, StringEditor& editor, bool& changed) {
  const std::int64_t old = action.field.read(editor.value());
  if (action.verb == FieldVerb::kGet) return Reply::integer(old);
  const auto next = next_field_value(action, old);
  if (!next) return Reply::nil();
  if (*next != old) {
    action.field.write(editor, *next);
    changed = true;
  }
  return Reply::integer(action.verb == FieldVerb::kSet ? old : *next);
}

Reply reply_to_actions(Meter& meter, const FieldActions& actions, const auto& run) {
  meter.charge(actions.size() * (sizeof(FieldAction) + sizeof(Reply)));
  std::vector<Reply> replies;
  replies.reserve(actions.size());
  for (const FieldAction& action : actions) {
    meter.tick();
    replies.push_back(run(action));
  }
  return Reply::array(std::move(replies));
}

Reply bitfield_ro(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  const StringValue value(context.keyspace, lookup);
  const FieldActions actions = *field_actions_of(request);
  return reply_to_actions(context.meter(), actions, [&](const FieldAction& action) {
    return Reply::integer(action.field.read(value));
  });
}

Reply bitfield(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  const FieldActions actions = *field_actions_of(request);
  StringEditor editor(context, lookup);
  bool changed = editor.extend(required_length(actions));
  Reply reply = reply_to_actions(context.meter(), actions, [&](const FieldAction& action) {
    return run_field_action(action, editor, changed);
  });
  if (changed) editor.store();
  return reply;
}

}  // namespace

constexpr CommandFamily kBitFieldCommands = {
    {{.code = kReadBitFieldsCode,
      .read = bitfield_ro,
      .args = kKeyAndAnyValues,
      .validate = is_valid_bit_fields},
     {{"bitfield_ro", "key [GET encoding offset [GET encoding offset ...]]", kReadonly | kFast,
       "bitmap", "Gets integer fields from a string.", parse_bit_fields}}},
    {{.code = Operation{89},
      .write = bitfield,
      .args = kKeyAndValues,
      .validate = is_valid_bit_fields,
      .events = {'$', "setbit"}},
     {with_key_finder(bit_field_keys,
                      {"bitfield",
                       "key [GET encoding offset|SET encoding offset integer|INCRBY encoding "
                       "offset increment|OVERFLOW WRAP|OVERFLOW SAT|OVERFLOW FAIL]",
                       kWrite | kDenyOom, "bitmap",
                       "Gets, sets or increments any number of integer fields in a string.",
                       parse_bit_fields})}},
};

}  // namespace kvcluster::kv
