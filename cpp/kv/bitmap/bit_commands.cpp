// Single bits and ranges of them: GETBIT, SETBIT, BITCOUNT, BITPOS and BITOP.
#include <algorithm>
#include <bit>
#include <cstring>
#include <functional>

#include "base/long_work.hpp"
#include "kv/bitmap/bits.hpp"
#include "kv/collection/collection.hpp"
#include "kv/command_table.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

Reply get_bit(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  if (is_wrong_type(slot)) return wrong_type();
  return Reply::integer(slot.live && bit_at(slot.record.value, request.numbers[0]) ? 1 : 0);
}

Reply set_bit(const Writing& writing, const Request& request) {
  const Slot slot = writing.find(request.args[0]);
  if (is_wrong_type(slot)) return wrong_type();
  const auto [offset, bit, unused] = request.numbers;
  Bytes value(slot.live ? slot.record.value : BytesView());
  const bool old = bit_at(value, offset);
  const std::size_t at = byte_of(offset);
  if (value.size() <= at) value.resize(at + 1);  // with zero bytes
  set_bit_at(value, offset, bit == 1);
  writing.put(slot, value, slot.live ? slot.record.expire_at_ms : 0);
  return Reply::integer(old ? 1 : 0);
}

bool offset_fits(const Request& request) {
  return request.numbers[0] >= 0 && request.numbers[0] < kMostBits;
}

bool set_bit_fits(const Request& request) {
  return offset_fits(request) && (request.numbers[1] == 0 || request.numbers[1] == 1);
}

Status parse_offset(BytesView text, std::int64_t most, Request& request) {
  const auto offset = parse_number(text);
  if (!offset || *offset < 0 || *offset >= most) return wrong_offset();
  request.numbers[0] = *offset;
  return {};
}

Status parse_get_bit(Call& call, Request& request) {
  request.args = {call.args[1]};
  return parse_offset(call.args[2], kMostBits, request);
}

Status parse_set_bit(Call& call, Request& request) {
  request.args = {call.args[1]};
  KV_TRY(parse_offset(call.args[2], 8 * value_limit(call.limits), request));
  if (call.args[3] != "0" && call.args[3] != "1") {
    return invalid_argument("ERR bit is not an integer or out of range");
  }
  request.numbers[1] = call.args[3] == "1" ? 1 : 0;
  return {};
}

// --- BITCOUNT, BITPOS ---

struct BitRange {
  std::int64_t first = 0;
  std::int64_t behind = 0;
};

// The bits of a value from the request's first number to its second.
BitRange bit_range(BytesView value, const Request& request) {
  const std::int64_t unit = request.has(flag::kInBits) ? 1 : 8;
  const std::int64_t size = static_cast<std::int64_t>(value.size()) * 8 / unit;
  auto [start, end, unused] = request.numbers;
  if (start < 0) start = std::max<std::int64_t>(size + start, 0);
  if (end < 0) end = std::max<std::int64_t>(size + end, 0);
  end = std::min(end, size - 1);
  return start > end ? BitRange() : BitRange{start * unit, (end + 1) * unit};
}

Status parse_range_unit(BytesView word, Request& request) {
  if (is_option(word, "BYTE")) return {};
  if (!is_option(word, "BIT")) return syntax_error();
  request.flags |= flag::kInBits;
  return {};
}

std::int64_t ones_in(BytesView bytes) {
  std::int64_t ones = 0;
  for (std::uint64_t word = 0; bytes.size() >= sizeof(word); bytes.remove_prefix(sizeof(word))) {
    std::memcpy(&word, bytes.data(), sizeof(word));
    ones += std::popcount(word);
  }
  for (const char byte : bytes) ones += std::popcount(static_cast<std::uint8_t>(byte));
  return ones;
}

Reply bit_count(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  if (is_wrong_type(slot)) return wrong_type();
  if (!slot.live) return Reply::integer(0);
  const BytesView value = slot.record.value;
  const auto [start, end, unused] = request.numbers;
  if (start < 0 && end < 0 && start > end) return Reply::integer(0);
  auto [first, behind] = bit_range(value, request);
  if (first == behind) return Reply::integer(0);
  if (!reading.budget.look(1 + byte_of(behind - first) / kBytesOfALook)) return too_many_records();
  std::int64_t ones = 0;
  // Whole bytes, and the bits before and after them.
  for (; first < behind && first % 8 != 0; ++first) ones += bit_at(value, first) ? 1 : 0;
  const std::int64_t whole = std::max(first, behind / 8 * 8);
  ones += ones_in(value.substr(byte_of(first), byte_of(whole - first)));
  for (std::int64_t at = whole; at < behind; ++at) ones += bit_at(value, at) ? 1 : 0;
  return Reply::integer(ones);
}

Status parse_bit_count(Call& call, Request& request) {
  request.args = {call.args[1]};
  request.numbers = {0, -1};
  if (call.args.size() == 2) return {};
  if (call.args.size() != 4 && call.args.size() != 5) return syntax_error();
  KV_TRY(parse_numbers(call.args.subspan(2, 2), request));
  return call.args.size() == 5 ? parse_range_unit(call.args[4], request) : Status();
}

// The end of the range when it has no such bit.
std::int64_t find_bit(BytesView value, BitRange range, bool bit) {
  const BytesView whole_bytes = value.substr(0, byte_of(range.behind));
  std::int64_t at = range.first;
  while (at < range.behind && bit_at(value, at) != bit) {
    if (++at % 8 != 0) continue;
    const std::size_t byte = whole_bytes.find_first_not_of(bit ? '\0' : '\xFF', byte_of(at));
    at = 8 * static_cast<std::int64_t>(std::min(byte, whole_bytes.size()));
  }
  return at;
}

Reply bit_position(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  if (is_wrong_type(slot)) return wrong_type();
  const bool bit = request.has(flag::kFindOne);
  if (!slot.live) return Reply::integer(bit ? -1 : 0);
  const BitRange range = bit_range(slot.record.value, request);
  if (range.first == range.behind) return Reply::integer(-1);
  if (!reading.budget.look()) return too_many_records();
  const std::int64_t at = find_bit(slot.record.value, range, bit);
  reading.budget.spend(byte_of(at - range.first) / kBytesOfALook);
  // Unless the range was given an end, zeros follow the value.
  const bool found = at < range.behind || (!bit && !request.has(flag::kHasEnd));
  return Reply::integer(found ? at : -1);
}

Status parse_bit_position(Call& call, Request& request) {
  const auto bit = parse_number(call.args[2]);
  if (!bit) return std::unexpected(bit.error());
  if (*bit != 0 && *bit != 1) return invalid_argument("ERR The bit argument must be 1 or 0.");
  const Arguments range = call.args.subspan(3);
  if (range.size() > 3) return syntax_error();
  if (*bit == 1) request.flags |= flag::kFindOne;
  if (range.size() >= 2) request.flags |= flag::kHasEnd;
  request.args = {call.args[1]};
  request.numbers = {0, -1};
  KV_TRY(parse_numbers(range.first(std::min<std::size_t>(range.size(), 2)), request));
  return range.size() == 3 ? parse_range_unit(range[2], request) : Status();
}

// --- BITOP ---

enum class BitOperator : std::uint8_t { kAnd, kOr, kXor, kNot };

// Requires: the result is at least as long as the source.
template <typename Combine>
void combine_bytes(BytesView source, Bytes& result, Combine combine) {
  constexpr std::size_t kWord = sizeof(std::uint64_t);
  std::size_t at = 0;
  for (std::uint64_t a = 0, b = 0; at + kWord <= source.size(); at += kWord) {
    std::memcpy(&a, &result[at], kWord);
    std::memcpy(&b, &source[at], kWord);
    a = combine(a, b);
    std::memcpy(&result[at], &a, kWord);
  }
  for (; at < source.size(); ++at) result[at] = static_cast<char>(combine(result[at], source[at]));
}

// Shorter sources go on with zeros.
Bytes combined_bits(BitOperator how, std::span<const BytesView> sources) {
  const auto [shortest, longest] = std::ranges::minmax(sources, {}, std::ranges::size);
  const bool from_ones = how == BitOperator::kAnd || how == BitOperator::kNot;
  Bytes result(from_ones ? shortest.size() : 0, '\xFF');
  result.resize(longest.size());
  for (const BytesView source : sources) {
    LongWork::takes_up(source.size());
    if (how == BitOperator::kAnd) {
      combine_bytes(source, result, std::bit_and());
    } else if (how == BitOperator::kOr) {
      combine_bytes(source, result, std::bit_or());
    } else {
      combine_bytes(source, result, std::bit_xor());
    }
  }
  return result;
}

Reply bit_combine(const Writing& writing, const Request& request) {
  std::vector<BytesView> sources;
  for (const BytesView key : std::span(request.args).subspan(1)) {
    const Slot slot = writing.find(key);
    if (is_wrong_type(slot)) return wrong_type();
    sources.push_back(string_or_empty(slot));
    if (!writing.budget.look(1 + sources.back().size() / kBytesOfALook)) return too_many_items();
  }
  const Bytes result = combined_bits(static_cast<BitOperator>(request.numbers[0]), sources);
  const Slot destination = writing.find(request.args[0]);
  if (result.empty()) {
    writing.keyspace.erase(destination);
  } else {
    writing.put(destination, result, 0);
  }
  return Reply::integer(std::ssize(result));
}

bool bit_combine_fits(const Request& request) {
  constexpr auto kNot = static_cast<std::int64_t>(BitOperator::kNot);
  const std::int64_t how = request.numbers[0];
  return how == kNot ? request.args.size() == 2 : how >= 0 && how < kNot;
}

Status parse_bit_combine(Call& call, Request& request) {
  const auto how = parse_choice<BitOperator>(call.args[1], {"AND", "OR", "XOR", "NOT"});
  if (!how) return syntax_error();
  request.numbers[0] = static_cast<std::int64_t>(*how);
  request.args.assign(call.args.begin() + 2, call.args.end());
  if (bit_combine_fits(request)) return {};
  return invalid_argument("ERR BITOP NOT must be called with a single source key.");
}

constexpr OperationSpec kBitOperations[] = {
    {.number = Operation::kGetBit, .read = get_bit, .numbers = 1, .fits = offset_fits},
    {.number = Operation::kBitCount,
     .read = bit_count,
     .numbers = 2,
     .flags = flag::kInBits,
     .values = one_each},  // no more are under way at a time than if they were read
    {.number = Operation::kSetBit,
     .write = set_bit,
     .path = direct_alone,
     .numbers = 2,
     .fits = set_bit_fits},
    {.number = Operation::kBitPosition,
     .read = bit_position,
     .numbers = 2,
     .flags = flag::kInBits | flag::kFindOne | flag::kHasEnd,
     .values = one_each},
    {.number = Operation::kBitCombine,
     .write = bit_combine,
     .args = {2, kAnyCount, KeyPositions::kEvery},
     .numbers = 1,
     .fits = bit_combine_fits},
};

constexpr DataCommand kBitRows[] = {
    {"bitcount", "key [first last [BYTE|BIT]]", kReadonly, "bitmap",
     "How many bits of a value are 1.", Operation::kBitCount, parse_bit_count},
    {"bitop", "operator destination key [key ...]", kWrite | kDenyOom, "bitmap",
     "Stores the AND, OR or XOR of values, or the NOT of one; its length.", Operation::kBitCombine,
     parse_bit_combine},
    {"bitpos", "key bit [first [last [BYTE|BIT]]]", kReadonly, "bitmap",
     "Where the first 0 or 1 of a value is.", Operation::kBitPosition, parse_bit_position},
    {"getbit", "key offset", kReadonly | kFast, "bitmap", "One bit of a value.", Operation::kGetBit,
     parse_get_bit},
    {"setbit", "key offset bit", kWrite | kDenyOom | kReadsToo, "bitmap",
     "Sets one bit of a value; what it was.", Operation::kSetBit, parse_set_bit},
};

}  // namespace

constinit const CommandFamily kBitCommands = {kBitRows, kBitOperations};

}  // namespace kvcluster::kv
