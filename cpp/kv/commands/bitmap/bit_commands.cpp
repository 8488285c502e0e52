// Bitmap commands: GETBIT, SETBIT, BITCOUNT, BITPOS and BITOP.
#include <algorithm>
#include <bit>
#include <cstring>
#include <functional>

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#include "kv/commands/bitmap/bits.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// Bits of Request::flags.
constexpr std::uint8_t kInBits = 0x01;   // the range is in bits
constexpr std::uint8_t kFindOne = 0x02;  // BITPOS
constexpr std::uint8_t kHasEnd = 0x04;   // BITPOS

Reply getbit(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  return Reply::integer(bit_at(StringValue(context.keyspace, lookup), request.numbers[0]) ? 1 : 0);
}

Reply setbit_command(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  const auto [offset, bit, unused] = request.numbers;
  StringEditor editor(context, lookup);
  const bool extended = editor.extend(byte_index(offset) + 1);
  Bytes byte = editor.value().read(byte_index(offset), 1);
  const bool old = bit_at(byte, offset % 8);
  if (extended || old != (bit == 1)) {
    set_bit_at(byte, offset % 8, bit == 1);
    editor.write(byte_index(offset), byte);
    editor.store();
  }
  return Reply::integer(old ? 1 : 0);
}

bool is_valid_bit_offset(const Request& request) {
  return request.numbers[0] >= 0 && request.numbers[0] < kMaxBitmapBits;
}

bool is_valid_setbit(const Request& request) {
  return is_valid_bit_offset(request) && (request.numbers[1] == 0 || request.numbers[1] == 1);
}

Status parse_key_and_offset(Call& call, Request& request) {
  request.args = {call.args[1]};
  request.numbers[0] = parse_number(call.args[2]).value_or(-1);
  return is_valid_bit_offset(request) ? Status() : invalid_bit_offset();
}

Status parse_setbit(Call& call, Request& request) {
  KV_TRY(parse_key_and_offset(call, request));
  if (call.args[3] != "0" && call.args[3] != "1") {
    return invalid_argument("ERR bit is not an integer or out of range");
  }
  request.numbers[1] = call.args[3] == "1" ? 1 : 0;
  return {};
}

// --- BITCOUNT, BITPOS ---

struct BitRange {
  std::int64_t first = 0;
  std::int64_t limit = 0;
};

// Converts the inclusive range in numbers[0] and numbers[1] to a half-open range of bits.
BitRange bit_range(const StringValue& value, const Request& request) {
  const std::int64_t unit = request.has(kInBits) ? 1 : 8;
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
  request.flags |= kInBits;
  return {};
}

// It is inlined, so that std::popcount uses the instructions of the caller's target.
[[gnu::always_inline]] inline std::int64_t count_by_words(BytesView bytes) {
  std::int64_t ones = 0;
  std::size_t pos = 0;
#pragma GCC unroll 4
  for (std::uint64_t word = 0; pos < bytes.size() / 8 * 8; pos += 8) {
    std::memcpy(&word, &bytes[pos], 8);
    ones += std::popcount(word);
  }
  for (; pos < bytes.size(); ++pos) ones += std::popcount(static_cast<std::uint8_t>(bytes[pos]));
  return ones;
}

#if defined(__x86_64__)
[[gnu::target("popcnt")]] std::int64_t count_popcnt(BytesView bytes) {
  return count_by_words(bytes);
}

[[gnu::target("popcnt,avx512f,avx512vpopcntdq")]] std::int64_t count_avx512(BytesView bytes) {
  __m512i sums{};
  for (; bytes.size() >= sizeof(sums); bytes.remove_prefix(sizeof(sums)))
    sums += _mm512_popcnt_epi64(_mm512_loadu_si512(bytes.data()));
  std::int64_t ones = count_by_words(bytes);
  for (int lane = 0; lane < 8; ++lane) ones += sums[lane];
  return ones;
}
#endif

// Every ARM64 processor has an instruction for this, but not every x86-64 processor.
std::int64_t count_set_bits(BytesView bytes) {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("avx512vpopcntdq")) return count_avx512(bytes);
  if (__builtin_cpu_supports("popcnt")) return count_popcnt(bytes);
#endif
  return count_by_words(bytes);
}

Reply bitcount(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  const StringValue value(context.keyspace, lookup);
  const auto [start, end, unused] = request.numbers;
  if (start < 0 && end < 0 && start > end) return Reply::integer(0);
  auto [first, limit] = bit_range(value, request);
  std::int64_t ones = 0;
  // Count the leading bits, then the whole bytes, then the trailing bits.
  for (; first < limit && first % 8 != 0; ++first) ones += bit_at(value, first) ? 1 : 0;
  const std::int64_t aligned_limit = std::max(first, limit / 8 * 8);
  value.visit(byte_index(first), byte_index(aligned_limit - first), [&](BytesView chunk) {
    ones += count_set_bits(chunk);
    return true;
  });
  for (std::int64_t pos = aligned_limit; pos < limit; ++pos) ones += bit_at(value, pos) ? 1 : 0;
  return Reply::integer(ones);
}

Status parse_bitcount(Call& call, Request& request) {
  request.args = {call.args[1]};
  request.numbers = {0, -1};
  if (call.args.size() == 2) return {};
  if (call.args.size() != 4 && call.args.size() != 5) return syntax_error();
  KV_TRY(parse_numbers(call.args.subspan(2, 2), request));
  return call.args.size() == 5 ? parse_range_unit(call.args[4], request) : Status();
}

// Returns the position of the first matching bit, or range.limit if there is none.
std::int64_t find_bit(const StringValue& value, BitRange range, bool bit) {
  std::int64_t pos = range.first;
  while (pos < range.limit && bit_at(value, pos) != bit) {
    if (++pos % 8 != 0) continue;
    value.visit(byte_index(pos), byte_index(range.limit - pos), [&](BytesView chunk) {
      const char other = bit ? '\0' : '\xFF';
      // Comparing the chunk with itself at an offset of one byte is a fast test for equal bytes.
      const bool can_skip = chunk.starts_with(other) && chunk.starts_with(chunk.substr(1));
      const std::size_t found = can_skip ? BytesView::npos : chunk.find_first_not_of(other);
      pos += 8 * static_cast<std::int64_t>(std::min(found, chunk.size()));
      return found == BytesView::npos;
    });
  }
  return pos;
}

Reply bitpos(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  const bool bit = request.has(kFindOne);
  if (!lookup.live) return Reply::integer(bit ? -1 : 0);
  const StringValue value(context.keyspace, lookup);
  const BitRange range = bit_range(value, request);
  if (range.first == range.limit) return Reply::integer(-1);
  const std::int64_t pos = find_bit(value, range, bit);
  // Without an explicit end, the value is treated as padded with zeros.
  const bool found = pos < range.limit || (!bit && !request.has(kHasEnd));
  return Reply::integer(found ? pos : -1);
}

Status parse_bitpos(Call& call, Request& request) {
  const auto bit = parse_number(call.args[2]);
  if (!bit) return std::unexpected(bit.error());
  if (*bit != 0 && *bit != 1) return invalid_argument("ERR The bit argument must be 1 or 0.");
  const Arguments range = call.args.subspan(3);
  if (range.size() > 3) return syntax_error();
  if (*bit == 1) request.flags |= kFindOne;
  if (range.size() >= 2) request.flags |= kHasEnd;
  request.args = {call.args[1]};
  request.numbers = {0, -1};
  if (range.size() == 3) {  // Redis validates the start, the unit and the end, in that order.
    KV_TRY(parse_numbers(range.first(1), request));
    KV_TRY(parse_range_unit(range[2], request));
  }
  return parse_numbers(range.first(std::min<std::size_t>(range.size(), 2)), request);
}

// --- BITOP ---

enum class BitOperator : std::uint8_t { kAnd, kOr, kXor, kNot };

// Requires: the result is at least as long as the source.
template <typename Combine>
void combine_bytes(BytesView source, char* result, Combine combine) {
  constexpr std::size_t kWord = sizeof(std::uint64_t);
  std::size_t pos = 0;
  for (std::uint64_t a = 0, b = 0; pos + kWord <= source.size(); pos += kWord) {
    std::memcpy(&a, &result[pos], kWord);
    std::memcpy(&b, &source[pos], kWord);
    a = combine(a, b);
    std::memcpy(&result[pos], &a, kWord);
  }
  for (; pos < source.size(); ++pos)
    result[pos] = static_cast<char>(combine(result[pos], source[pos]));
}

// Combines the bytes of `source` from `offset` into `block`. A short source is padded with zeros.
void combine_into_block(BitOperator op, const StringValue& source, std::size_t offset,
                        Bytes& block) {
  char* next = block.data();
  source.visit(offset, block.size(), [&](BytesView chunk) {
    if (op == BitOperator::kAnd) {
      combine_bytes(chunk, next, std::bit_and());
    } else if (op == BitOperator::kOr) {
      combine_bytes(chunk, next, std::bit_or());
    } else {
      combine_bytes(chunk, next, std::bit_xor());
    }
    next += chunk.size();
    return true;
  });
  if (op == BitOperator::kAnd) std::fill(next, block.data() + block.size(), '\0');
}

// Works chunk by chunk, so a sparse result needs little memory.
Reply bitop(const WriteContext& context, const Request& request) {
  const Arguments sources = std::span(request.args).subspan(1);
  std::size_t size = 0;
  for (const BytesView key : sources) {
    const KeyLookup lookup = context.find(key);
    if (is_wrong_type(lookup)) return wrong_type();
    size = std::max(size, StringValue(context.keyspace, lookup).size());
  }
  if (size == 0) {
    context.keyspace.erase(context.find(request.args[0]));
    return Reply::integer(0);
  }
  const auto op = static_cast<BitOperator>(request.numbers[0]);
  const char initial = op == BitOperator::kAnd || op == BitOperator::kNot ? '\xFF' : '\0';
  StringEditor result(context, request.args[0]);
  result.extend(size);
  for (std::size_t offset = 0; offset < size; offset += kStringChunkBytes) {
    Bytes block(std::min(kStringChunkBytes, size - offset), initial);
    // Each write invalidates the views of the sources, so they are looked up again.
    for (const BytesView key : sources) {
      combine_into_block(op, {context.keyspace, context.find(key)}, offset, block);
    }
    result.write(offset, block);
  }
  result.store();
  return Reply::integer(static_cast<std::int64_t>(size));
}

bool is_valid_bitop(const Request& request) {
  constexpr auto kNot = static_cast<std::int64_t>(BitOperator::kNot);
  const std::int64_t op = request.numbers[0];
  return op == kNot ? request.args.size() == 2 : op >= 0 && op < kNot;
}

Status parse_bitop(Call& call, Request& request) {
  const auto op = parse_choice<BitOperator>(call.args[1], {"AND", "OR", "XOR", "NOT"});
  if (!op) return syntax_error();
  request.numbers[0] = static_cast<std::int64_t>(*op);
  request.args.assign(call.args.begin() + 2, call.args.end());
  if (is_valid_bitop(request)) return {};
  return invalid_argument("ERR BITOP NOT must be called with a single source key.");
}

}  // namespace

constexpr CommandFamily kBitCommands = {
    {{.code = Operation{24}, .read = getbit, .number_count = 1, .validate = is_valid_bit_offset},
     {{"getbit", "key offset", kReadonly | kFast, "bitmap",
       "Returns the bit at an offset in a string.", parse_key_and_offset}}},
    {{.code = Operation{25}, .read = bitcount, .number_count = 2, .allowed_flags = kInBits},
     {{"bitcount", "key [start end [BYTE|BIT]]", kReadonly, "bitmap",
       "Counts the set bits in a string.", parse_bitcount}}},
    {{.code = Operation{50},
      .write = setbit_command,
      .write_path = direct_outside_multi,
      .number_count = 2,
      .validate = is_valid_setbit,
      .events = {'$', "setbit"}},
     {{"setbit", "key offset value", kWrite | kDenyOom | kReadWrite, "bitmap",
       "Sets the bit at an offset in a string. Returns the previous bit.", parse_setbit}}},
    {{.code = Operation{146},
      .read = bitpos,
      .number_count = 2,
      .allowed_flags = kInBits | kFindOne | kHasEnd},
     {{"bitpos", "key bit [start [end [BYTE|BIT]]]", kReadonly, "bitmap",
       "Returns the position of the first 0 or 1 bit in a string.", parse_bitpos}}},
    // number: 0 to 3 for AND, OR, XOR, NOT; args: destination, keys...
    {{.code = Operation{88},
      .write = bitop,
      .args = {2, kAnyCount, KeyPositions::kAll},
      .number_count = 1,
      .validate = is_valid_bitop,
      .events = {'$', "set"}},
     {{"bitop", "operation destkey key [key ...]", kWrite | kDenyOom | kOverwrites, "bitmap",
       "Stores the bitwise AND, OR, XOR or NOT of strings. Returns the length of the result.",
       parse_bitop}}},
};

}  // namespace kvcluster::kv
