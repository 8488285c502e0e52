// listpack: u32 size | u16 count | entries | 0xFF
//   entry:  tag | data | backlen (the size of tag and data)
// ziplist:  u32 size | u32 tail | u16 count | entries | 0xFF
//   entry:  previous entry size | tag | data
// intset:   u32 integer size | u32 count | integers
// The fields that support reverse iteration are skipped when reading.
#include "kv/rdb/packed.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>

#include "base/codec.hpp"
#include "kv/big_endian.hpp"
#include "kv/rdb/reader.hpp"

namespace kvcluster::kv::rdb {
namespace {

constexpr std::uint16_t kUnknownCount = 0xFFFF;

// Returns the length of the backlen field for a listpack entry of `size` bytes.
std::size_t backlen_bytes(std::size_t size) {
  std::size_t bytes = 1;
  while ((size >>= 7U) > 0) ++bytes;
  return bytes;
}

Bytes integer_text(Decoder& in, std::size_t bytes) {
  return std::to_string(decode_signed(in.raw(bytes)));
}

Bytes listpack_element(Decoder& in) {
  constexpr std::array<std::size_t, 4> kIntegerBytes = {2, 3, 4, 8};
  const unsigned tag = in.u8();
  if (tag < 0x80) return std::to_string(tag);
  if (tag < 0xC0) return Bytes(in.raw(tag & 0x3FU));
  if (tag < 0xE0) {  // signed 13-bit integer
    const auto bits = static_cast<int>(((tag & 0x1FU) << 8U) | in.u8());
    return std::to_string(bits < 0x1000 ? bits : bits - 0x2000);
  }
  if (tag < 0xF0) return Bytes(in.raw(((tag & 0x0FU) << 8U) | in.u8()));
  if (tag == 0xF0) return Bytes(in.raw(in.u32()));
  if (tag <= 0xF4) return integer_text(in, kIntegerBytes.at(tag - 0xF1));
  in.mark_bad();
  return {};
}

Bytes listpack_entry(Decoder& in) {
  const std::size_t before = in.remaining();
  Bytes element = listpack_element(in);
  // The backlen has seven bits per byte. For three sizes, older servers add a leading zero byte
  // that Redis 8.8 and Valkey 9.1 omit. See ListpackWriter.
  const std::size_t size = before - in.remaining();
  if (in.u8() == 0) in.u8();
  for (std::size_t rest = size >> 7U; rest > 0; rest >>= 7U) in.u8();
  return element;
}

Bytes ziplist_entry(Decoder& in) {
  if (in.u8() == 0xFE) in.u32();
  const unsigned tag = in.u8();
  if (tag < 0x40) return Bytes(in.raw(tag));
  if (tag < 0x80) return Bytes(in.raw(((tag & 0x3FU) << 8U) | in.u8()));
  if (tag < 0xC0) return Bytes(in.raw(read_big_endian(in.raw(4))));
  if (tag == 0xC0) return integer_text(in, 2);
  if (tag == 0xD0) return integer_text(in, 4);
  if (tag == 0xE0) return integer_text(in, 8);
  if (tag == 0xF0) return integer_text(in, 3);
  if (tag == 0xFE) return integer_text(in, 1);
  if (tag > 0xF0 && tag < 0xFE) return std::to_string(tag - 0xF1);
  in.mark_bad();
  return {};
}

// Reads the count, the entries and the terminator.
bool unpack_entries(Decoder& in, Bytes (*read_entry)(Decoder&), const ElementVisitor& visitor) {
  const std::uint16_t count = in.u16();
  std::size_t seen = 0;
  for (; in.remaining() > 1; ++seen) {
    const Bytes element = read_entry(in);
    if (!in.ok() || !visitor(element)) return false;
  }
  return in.u8() == 0xFF && (count == seen || count == kUnknownCount);
}

}  // namespace

bool unpack_listpack(BytesView packed, const ElementVisitor& visitor) {
  Decoder in(packed);
  return in.u32() == packed.size() && unpack_entries(in, listpack_entry, visitor);
}

bool unpack_ziplist(BytesView packed, const ElementVisitor& visitor) {
  Decoder in(packed);
  if (in.u32() != packed.size()) return false;
  return in.u32() < packed.size() && unpack_entries(in, ziplist_entry, visitor);
}

bool unpack_intset(BytesView packed, const ElementVisitor& visitor) {
  Decoder in(packed);
  const std::size_t bytes = in.u32();
  const std::size_t count = in.u32();
  if ((bytes != 2 && bytes != 4 && bytes != 8) || count * bytes != in.remaining()) return false;
  while (in.remaining() > 0) {
    if (!visitor(integer_text(in, bytes))) return false;
  }
  return in.ok();
}

ListpackCursor::ListpackCursor(BytesView packed) : in_(packed) {
  in_.u32();  // size
  in_.u16();  // count
}

Bytes ListpackCursor::next() { return listpack_entry(in_); }

Bytes ListpackWriter::sample(bool use_new_encoding) {
  ListpackWriter writer([use_new_encoding] { return use_new_encoding; });
  writer.add_string(Bytes(16'378, 'x'));
  writer.count_ = kUnknownCount;
  return writer.finish();
}

void ListpackWriter::add_integer(std::uint64_t bits) {
  const std::size_t begin = entries_.size();
  Encoder out(entries_);
  out.u8(static_cast<std::uint8_t>(bits < 0x80 ? bits : 0xF4));
  if (bits >= 0x80) out.u64(bits);
  end_entry(begin);
}

void ListpackWriter::add_string(BytesView text) {
  const std::size_t begin = entries_.size();
  Encoder out(entries_);
  out.u8(static_cast<std::uint8_t>(text.size() < 0x40 ? 0x80 + text.size() : 0xF0));
  if (text.size() >= 0x40) out.u32(static_cast<std::uint32_t>(text.size()));
  out.raw(text);
  end_entry(begin);
}

// Appends the backlen: big-endian, seven bits per byte, with the top bit set in all but the first.
void ListpackWriter::end_entry(std::size_t begin) {
  const std::size_t size = entries_.size() - begin;
  std::size_t bytes = backlen_bytes(size);
  if (bytes > 1 && backlen_bytes(size + 1) > bytes && !use_new_encoding_()) ++bytes;
  std::size_t top_bit = 0;
  for (std::size_t left = bytes; left > 0; --left) {
    Encoder(entries_).u8(static_cast<std::uint8_t>((size >> (7 * (left - 1))) | top_bit));
    top_bit = 0x80;
  }
  ++count_;
}

Bytes ListpackWriter::finish() const {
  constexpr std::size_t kFrameBytes = 7;
  Bytes packed;
  Encoder out(packed);
  out.u32(static_cast<std::uint32_t>(entries_.size() + kFrameBytes));
  out.u16(static_cast<std::uint16_t>(std::min<std::size_t>(count_, kUnknownCount)));
  out.raw(entries_);
  out.u8(0xFF);
  return packed;
}

}  // namespace kvcluster::kv::rdb
