// The cmsgpack library (MessagePack) and the struct library (C binary layouts).
#include <algorithm>
#include <bit>
#include <cctype>
#include <cmath>
#include <cstdint>
#include <optional>

#include "kv/big_endian.hpp"
#include "script/context.hpp"
#include "script/table_shape.hpp"

namespace kvcluster::script {
namespace {

// --- cmsgpack.pack ---

constexpr int kMaxPackDepth = 16;  // deeper tables are encoded as nil

void append_tagged(std::uint8_t tag, std::uint64_t number, std::size_t size, StringBuilder& out) {
  Bytes bytes(1, static_cast<char>(tag));
  kv::append_big_endian(number, size, bytes);
  out.append(bytes);
}

// The tags of a variable-length type, by the width of the length field. A length below `fix_limit`
// is stored in the `fix` tag itself. `one_byte` is 0 if the type has no 8-bit form.
struct LengthTags {
  std::uint8_t fix;
  std::uint64_t fix_limit;
  std::uint8_t one_byte;
  std::uint8_t two_bytes;
  std::uint8_t four_bytes;
};
constexpr LengthTags kStringTags = {0xA0, 32, 0xD9, 0xDA, 0xDB};
constexpr LengthTags kArrayTags = {0x90, 16, 0, 0xDC, 0xDD};
constexpr LengthTags kMapTags = {0x80, 16, 0, 0xDE, 0xDF};

void append_length_header(const LengthTags& tags, std::uint64_t size, StringBuilder& out) {
  if (size < tags.fix_limit) {
    append_tagged(static_cast<std::uint8_t>(tags.fix | size), 0, 0, out);
  } else if (size <= 0xFF && tags.one_byte != 0) {
    append_tagged(tags.one_byte, size, 1, out);
  } else if (size <= 0xFFFF) {
    append_tagged(tags.two_bytes, size, 2, out);
  } else {
    append_tagged(tags.four_bytes, size, 4, out);
  }
}

void append_packed_integer(std::int64_t number, StringBuilder& out) {
  const auto bits = static_cast<std::uint64_t>(number);
  if (number >= -32 && number <= 127)
    return append_tagged(static_cast<std::uint8_t>(bits), 0, 0, out);
  constexpr std::uint8_t kUnsigned = 0xCC;
  constexpr std::uint8_t kSigned = 0xD0;
  for (std::uint8_t power = 0; power < 4; ++power) {
    const std::size_t size = std::size_t{1} << power;
    const std::int64_t half = size == 8 ? 0 : std::int64_t{1} << (8 * size - 1);
    const bool fits = size == 8 || (number >= 0 ? number < 2 * half : number >= -half);
    if (!fits) continue;
    return append_tagged(static_cast<std::uint8_t>((number >= 0 ? kUnsigned : kSigned) + power),
                         bits, size, out);
  }
}

void append_packed_number(double number, StringBuilder& out) {
  constexpr double kTwoPow63 = 9223372036854775808.0;  // 2^63
  if (std::floor(number) == number && number >= -kTwoPow63 && number < kTwoPow63) {
    return append_packed_integer(static_cast<std::int64_t>(number), out);
  }
  const auto as_float = static_cast<float>(number);
  if (static_cast<double>(as_float) == number) {
    return append_tagged(0xCA, std::bit_cast<std::uint32_t>(as_float), 4, out);
  }
  append_tagged(0xCB, std::bit_cast<std::uint64_t>(number), 8, out);
}

void append_packed(lua_State* lua, int index, int depth, StringBuilder& out) {
  const int type = lua_type(lua, index);
  if (type == LUA_TSTRING) {
    const BytesView text = string_at(lua, index);
    append_length_header(kStringTags, text.size(), out);
    return out.append(text);
  }
  if (type == LUA_TNUMBER) return append_packed_number(lua_tonumber(lua, index), out);
  if (type == LUA_TBOOLEAN) {
    return append_tagged(lua_toboolean(lua, index) != 0 ? 0xC3 : 0xC2, 0, 0, out);
  }
  if (type != LUA_TTABLE || depth == kMaxPackDepth) return append_tagged(0xC0, 0, 0, out);
  reserve_stack(lua, 4, "MessagePack");
  const TableShape shape = shape_of(lua, index);
  if (shape.is_array && shape.max_index == shape.count) {
    append_length_header(kArrayTags, shape.count, out);
    for (int i = 1; i <= static_cast<int>(shape.count); ++i) {
      lua_rawgeti(lua, index, i);
      append_packed(lua, lua_gettop(lua), depth + 1, out);
      lua_pop(lua, 1);
    }
    return;
  }
  std::uint64_t count = 0;
  for (lua_pushnil(lua); lua_next(lua, index) != 0; lua_pop(lua, 1)) ++count;
  append_length_header(kMapTags, count, out);
  for (lua_pushnil(lua); lua_next(lua, index) != 0; lua_pop(lua, 1)) {
    append_packed(lua, lua_gettop(lua) - 1, depth + 1, out);
    append_packed(lua, lua_gettop(lua), depth + 1, out);
  }
}

int pack(lua_State* lua) {
  const int count = lua_gettop(lua);
  luaL_argcheck(lua, count > 0, 0, "MessagePack pack needs input.");
  StringBuilder out(lua);
  for (int i = 1; i <= count; ++i) append_packed(lua, i, 0, out);
  push_string(lua, out.view());
  return 1;
}

// --- cmsgpack.unpack ---

class Unpacker {
 public:
  Unpacker(lua_State* lua, BytesView in) : lua_(lua), in_(in) {}

  [[nodiscard]] std::size_t remaining() const { return in_.size(); }

  void push_next(int depth = 0) {
    tick(lua_);
    if (depth > kMaxNesting) luaL_error(lua_, "Bad data format in input.");
    reserve_stack(lua_, 4, "MessagePack");
    const auto tag = static_cast<std::uint8_t>(read_uint(1));
    if (tag < 0x80) return lua_pushnumber(lua_, tag);
    if (tag >= 0xE0) return lua_pushnumber(lua_, static_cast<std::int8_t>(tag));
    if (tag < 0x90) return push_map(tag & 0x0FU, depth);
    if (tag < 0xA0) return push_array(tag & 0x0FU, depth);
    if (tag < 0xC0) return push_string(lua_, read_bytes(tag & 0x1FU));
    switch (tag) {
      case 0xC0:
        return lua_pushnil(lua_);
      case 0xC2:
        return lua_pushboolean(lua_, 0);
      case 0xC3:
        return lua_pushboolean(lua_, 1);
      case 0xD9:
        return push_string(lua_, read_bytes(read_uint(1)));
      case 0xDA:
        return push_string(lua_, read_bytes(read_uint(2)));
      case 0xDB:
        return push_string(lua_, read_bytes(read_uint(4)));
      case 0xCA:
        return lua_pushnumber(lua_, std::bit_cast<float>(static_cast<std::uint32_t>(read_uint(4))));
      case 0xCB:
        return lua_pushnumber(lua_, std::bit_cast<double>(read_uint(8)));
      case 0xCC:
        return lua_pushnumber(lua_, static_cast<double>(read_uint(1)));
      case 0xCD:
        return lua_pushnumber(lua_, static_cast<double>(read_uint(2)));
      case 0xCE:
        return lua_pushnumber(lua_, static_cast<double>(read_uint(4)));
      case 0xD0:
        return lua_pushnumber(lua_, static_cast<std::int8_t>(read_uint(1)));
      case 0xD1:
        return lua_pushnumber(lua_, static_cast<std::int16_t>(read_uint(2)));
      case 0xD2:
        return lua_pushnumber(lua_, static_cast<std::int32_t>(read_uint(4)));
      case 0xCF:  // Redis reads this unsigned type as signed
      case 0xD3:
        return lua_pushnumber(lua_, static_cast<double>(static_cast<std::int64_t>(read_uint(8))));
      case 0xDC:
        return push_array(read_uint(2), depth);
      case 0xDD:
        return push_array(read_uint(4), depth);
      case 0xDE:
        return push_map(read_uint(2), depth);
      case 0xDF:
        return push_map(read_uint(4), depth);
      default:
        luaL_error(lua_, "Bad data format in input.");
    }
  }

 private:
  static constexpr int kMaxNesting = 1000;  // bounds the C stack

  BytesView read_bytes(std::uint64_t size) {
    if (size > in_.size()) luaL_error(lua_, "Missing bytes in input.");
    const BytesView bytes = in_.substr(0, static_cast<std::size_t>(size));
    in_.remove_prefix(bytes.size());
    return bytes;
  }
  std::uint64_t read_uint(std::size_t size) { return kv::read_big_endian(read_bytes(size)); }
  void push_array(std::uint64_t count, int depth) {
    lua_createtable(lua_, 0, 0);
    for (std::uint64_t i = 1; i <= count; ++i) {
      push_next(depth + 1);
      lua_rawseti(lua_, -2, static_cast<int>(i));
    }
  }
  void push_map(std::uint64_t count, int depth) {
    lua_createtable(lua_, 0, 0);
    for (std::uint64_t i = 0; i < count; ++i) {
      push_next(depth + 1);
      push_next(depth + 1);
      lua_rawset(lua_, -3);
    }
  }

  lua_State* lua_;
  BytesView in_;
};

// Unpacks up to `limit` values starting at `offset`. The first result is the next offset, or -1 at
// the end of the input. If both arguments are 0, it returns all values and no offset.
int unpack_values(lua_State* lua, lua_Integer limit, lua_Integer offset) {
  const bool return_offset = limit != 0 || offset != 0;
  const BytesView text = check_string(lua, 1);
  if (offset < 0 || limit < 0)
    return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.",
                      static_cast<int>(offset), static_cast<int>(text.size()));
  if (static_cast<std::size_t>(offset) > text.size()) {
    return luaL_error(lua, "Start offset %d greater than input length %d.",
                      static_cast<int>(offset), static_cast<int>(text.size()));
  }
  Unpacker unpacker(lua, text.substr(static_cast<std::size_t>(offset)));
  const int stack_base = lua_gettop(lua);
  if (return_offset) lua_pushnil(lua);
  for (lua_Integer i = 0; unpacker.remaining() > 0 && (!return_offset || i < limit); ++i) {
    unpacker.push_next();
  }
  if (return_offset) {
    lua_pushinteger(lua, unpacker.remaining() == 0
                             ? -1
                             : static_cast<lua_Integer>(text.size() - unpacker.remaining()));
    lua_replace(lua, stack_base + 1);
  }
  return lua_gettop(lua) - stack_base;
}

int unpack(lua_State* lua) { return unpack_values(lua, 0, 0); }
int unpack_one(lua_State* lua) { return unpack_values(lua, 1, optional_integer(lua, 2, 0)); }
int unpack_limit(lua_State* lua) {
  return unpack_values(lua, to_integer(luaL_checknumber(lua, 2)), optional_integer(lua, 3, 0));
}

constexpr LuaFunction kMessagePackFunctions[] = {
    {"pack", pack}, {"unpack", unpack}, {"unpack_limit", unpack_limit}, {"unpack_one", unpack_one}};

// --- struct ---

// One item of a format string, such as "<I4", "c0" or "s". Options such as "<" and the padding
// byte "x" have no value, and their kind is ' '.
struct FormatItem {
  char kind = '\0';
  std::size_t size = 0;
  std::size_t padding = 0;  // bytes before the item
  bool big_endian = false;
};

class Format {
 public:
  // The format is the first argument. struct.size ignores unknown letters and digits.
  explicit Format(lua_State* lua, bool is_lenient = false)
      : lua_(lua), text_(until_zero(check_string(lua, 1))), is_lenient_(is_lenient) {}

  // Returns the next item, aligned for byte `offset`, or nullopt at the end of the format.
  std::optional<FormatItem> next(std::size_t offset) {
    if (text_.empty()) return std::nullopt;
    tick(lua_);
    const char kind = text_.front();
    text_.remove_prefix(1);
    if (kind == '<' || kind == '>') big_endian_ = kind == '>';
    if (kind == '!') alignment_ = check_alignment(parse_size(8));
    if (BytesView(" <>!x").contains(kind))
      return FormatItem{.kind = ' ', .size = kind == 'x' ? 1U : 0U};
    return parse_item(kind, offset);
  }

 private:
  std::size_t parse_size(std::size_t default_value) {
    if (text_.empty() || text_.front() < '0' || text_.front() > '9') return default_value;
    std::size_t value = 0;
    while (!text_.empty() && text_.front() >= '0' && text_.front() <= '9') {
      value = 10 * value + static_cast<std::size_t>(text_.front() - '0');
      if (value > INT32_MAX) luaL_error(lua_, "integral size overflow");
      text_.remove_prefix(1);
    }
    return value;
  }
  std::size_t check_alignment(std::size_t alignment) {
    if (!std::has_single_bit(alignment)) luaL_error(lua_, "alignment is not a power of 2");
    return alignment;
  }
  FormatItem parse_item(char kind, std::size_t offset) {
    FormatItem item{.kind = kind, .big_endian = big_endian_};
    switch (kind) {
      case 'b':
      case 'B':
        item.size = 1;
        break;
      case 'h':
      case 'H':
        item.size = 2;
        break;
      case 'f':
        item.size = 4;
        break;
      case 'l':
      case 'L':
      case 'T':
      case 'd':
        item.size = 8;
        break;
      case 'i':
      case 'I':
        item.size = parse_size(4);
        if (item.size > 32) luaL_error(lua_, "integral size is larger than limit of 32");
        break;
      case 'c':
        item.size = parse_size(1);
        return item;
      case 's':
        return item;
      default:
        if (is_lenient_ && std::isalnum(static_cast<unsigned char>(kind)) != 0)
          return {.kind = ' '};
        luaL_error(lua_, "invalid format option '%c'", kind);
    }
    const std::size_t alignment = std::min(item.size, alignment_);
    if (alignment > 1) item.padding = (alignment - (offset & (alignment - 1))) & (alignment - 1);
    return item;
  }

  lua_State* lua_;
  BytesView text_;
  bool is_lenient_;
  std::size_t alignment_ = 1;
  bool big_endian_ = false;
};

// Like to_integer(), for C's conversion to an unsigned type.
std::uint64_t to_unsigned(double number) {
  if (number >= 0x1p63) return number < 0x1p64 ? static_cast<std::uint64_t>(number) : 0;
  return static_cast<std::uint64_t>(to_integer(number));
}

// Only the low 8 bytes of an integer are significant. The others are written as zeros.
void append_in_byte_order(std::uint64_t bits, const FormatItem& item, StringBuilder& out) {
  Bytes bytes;
  for (; bytes.size() < item.size; bits >>= 8U) bytes += static_cast<char>(bits);
  if (item.big_endian) std::ranges::reverse(bytes);
  out.append(bytes);
}

std::uint64_t read_in_byte_order(const FormatItem& item, BytesView bytes) {
  Bytes ordered(bytes);
  if (!item.big_endian) std::ranges::reverse(ordered);
  return kv::read_big_endian(ordered);
}

int pack_struct(lua_State* lua) {
  Format format(lua);
  StringBuilder out(lua);
  int argument = 1;
  while (const auto item = format.next(out.view().size())) {
    out.append(Bytes(item->padding, '\0'));
    if (item->kind == ' ') {
      out.append(Bytes(item->size, '\0'));
    } else if (item->kind == 's' || item->kind == 'c') {
      const BytesView text = check_string(lua, ++argument);
      const std::size_t size = item->kind == 's' || item->size == 0 ? text.size() : item->size;
      luaL_argcheck(lua, size <= text.size(), argument, "string too short");
      out.append(text.substr(0, size));
      if (item->kind == 's') out.append(BytesView("\0", 1));
    } else {
      const double number = luaL_checknumber(lua, ++argument);
      std::uint64_t bits = to_unsigned(number);
      if (item->kind == 'f') bits = std::bit_cast<std::uint32_t>(static_cast<float>(number));
      if (item->kind == 'd') bits = std::bit_cast<std::uint64_t>(number);
      append_in_byte_order(bits, *item, out);
    }
  }
  push_string(lua, out.view());
  return 1;
}

void push_unpacked(lua_State* lua, const FormatItem& item, BytesView bytes) {
  const std::uint64_t bits = read_in_byte_order(item, bytes);
  if (item.kind == 'f')
    return lua_pushnumber(lua, std::bit_cast<float>(static_cast<std::uint32_t>(bits)));
  if (item.kind == 'd') return lua_pushnumber(lua, std::bit_cast<double>(bits));
  const bool is_signed = item.kind >= 'a';
  if (!is_signed) return lua_pushnumber(lua, static_cast<double>(bits));
  // x86-64 takes the count of this shift modulo 64, so Redis misplaces the sign beyond 8 bytes.
  const std::uint64_t sign = ~std::uint64_t{0} << ((8 * item.size - 1) % 64);
  lua_pushnumber(
      lua, static_cast<double>(static_cast<std::int64_t>((bits & sign) != 0 ? bits | sign : bits)));
}

int unpack_struct(lua_State* lua) {
  Format format(lua);
  const BytesView text = check_string(lua, 2);
  const lua_Integer start = optional_integer(lua, 3, 1);
  luaL_argcheck(lua, start != 0, 3, "offset must be 1 or greater");
  std::size_t offset = static_cast<std::size_t>(start) - 1;
  const int stack_base = lua_gettop(lua);
  while (const auto item = format.next(offset)) {
    reserve_stack(lua, 2, "too many results");
    offset += item->padding;
    std::size_t size = item->size;
    if (item->kind == 'c' && size == 0) {  // the previous value is the length
      if (lua_gettop(lua) == stack_base || lua_isnumber(lua, -1) == 0)
        return luaL_error(lua, "format 'c0' needs a previous size");
      size = to_unsigned(lua_tonumber(lua, -1));
      lua_pop(lua, 1);
    }
    luaL_argcheck(lua, offset <= text.size() && size <= text.size() - offset, 2,
                  "data string too short");
    if (item->kind == 's') {
      const std::size_t end = text.find('\0', offset);
      if (end == BytesView::npos) {
        return luaL_error(lua, "unfinished string in data");
      }
      push_string(lua, text.substr(offset, end - offset));
      size = end + 1 - offset;
    } else if (item->kind == 'c') {
      push_string(lua, text.substr(offset, size));
    } else if (item->kind != ' ') {
      push_unpacked(lua, *item, text.substr(offset, size));
    }
    offset += size;
  }
  lua_pushinteger(lua, static_cast<lua_Integer>(offset + 1));
  return lua_gettop(lua) - stack_base;
}

int size_of_struct(lua_State* lua) {
  Format format(lua, /*is_lenient=*/true);
  std::size_t size = 0;
  while (const auto item = format.next(size)) {
    luaL_argcheck(
        lua, item->kind != 's' && (item->kind != 'c' || item->size > 0), 1,
        item->kind == 's' ? "variable-size format in 's'" : "variable-length format in 'c0'");
    size += item->padding + item->size;
  }
  lua_pushinteger(lua, static_cast<lua_Integer>(size));
  return 1;
}

constexpr LuaFunction kStructFunctions[] = {
    {"pack", pack_struct}, {"size", size_of_struct}, {"unpack", unpack_struct}};

}  // namespace

void open_pack_library(lua_State* lua) {
  lua_createtable(lua, 0, 4);
  set_functions(lua, kMessagePackFunctions);
  set_version(lua, "cmsgpack", "lua-cmsgpack 0.4.0");
  lua_setglobal(lua, "cmsgpack");
  lua_createtable(lua, 0, 4);
  set_functions(lua, kStructFunctions);
  lua_setglobal(lua, "struct");
}

}  // namespace kvcluster::script
