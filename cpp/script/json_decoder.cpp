// cjson.decode. As in Redis, strings may hold any bytes, and by default a number is whatever strtod
// accepts.
#include <algorithm>
#include <charconv>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <utility>

#include "script/context.hpp"

namespace kvcluster::script {
namespace {

void append_utf8(std::uint32_t code, StringBuilder& out) {
  if (code < 0x80) return out.append(static_cast<char>(code));
  unsigned trailing = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
  out.append(static_cast<char>((0xFF80U >> trailing) | (code >> (6 * trailing))));
  while (trailing-- > 0) out.append(static_cast<char>(0x80U | ((code >> (6 * trailing)) & 0x3FU)));
}

class JsonDecoder {
 public:
  // The text ends at its first zero byte.
  JsonDecoder(lua_State* lua, const char* text) : lua_(lua), text_(text), pos_(text) {}

  void push_document() {
    push_value(0);
    if (peek() != '\0') fail_at_token("the end");
  }

 private:
  void push_value(int depth) {
    tick(lua_);
    if (peek() == '"') return push_quoted("value");
    if (consume("[")) return push_array(depth + 1);
    if (consume("{")) return push_object(depth + 1);
    if (consume("true")) return lua_pushboolean(lua_, 1);
    if (consume("false")) return lua_pushboolean(lua_, 0);
    if (consume("null")) return lua_pushlightuserdata(lua_, nullptr);
    char* end = nullptr;
    lua_pushnumber(lua_, std::strtod(pos_, &end));
    if (end == pos_ || BytesView(".\v\f").contains(*pos_)) fail_at_token("value");
    if (settings_.decode_invalid_numbers == JsonSettings::Mode::kOff) check_number({pos_, end});
    pos_ = end;
  }

  // Rejects a plus sign, leading zeros, hexadecimal numbers, infinity and NaN.
  void check_number(BytesView number) const {
    if (!BytesView("-0123456789").contains(number[0])) fail("value", "invalid token");
    if (number[0] == '-') number.remove_prefix(1);
    const BytesView whole = number.substr(0, number.find_first_of(".eE"));
    if (number[0] > '9' || (whole.size() > 1 && whole[0] == '0')) fail("value", "invalid number");
  }

  void push_table(int depth) {
    if (depth > std::min(settings_.decode_depth, JsonSettings::kMaxDepth)) {
      raise_stack_limit(lua_, "Found too many nested data structures (%d) at character %d", depth,
                        offset());
    }
    reserve_stack(lua_, 4, "JSON");
    lua_createtable(lua_, 0, 0);
  }

  void push_array(int depth) {
    push_table(depth);
    if (consume("]")) return;
    int count = 0;
    do {
      push_value(depth);
      lua_rawseti(lua_, -2, ++count);
    } while (consume(","));
    if (!consume("]")) fail_at_token("comma or array end");
  }

  void push_object(int depth) {
    push_table(depth);
    if (consume("}")) return;
    do {
      if (peek() != '"') fail_at_token("object key string");
      push_quoted("object key string");
      if (!consume(":")) fail_at_token("colon");
      push_value(depth);
      lua_rawset(lua_, -3);
    } while (consume(","));
    if (!consume("}")) fail_at_token("comma or object end");
  }

  void push_quoted(const char* expected) {
    StringBuilder out(lua_);
    for (++pos_; *pos_ != '"';) {
      if (*pos_ == '\0') fail(expected, "unexpected end of string");
      if (*pos_ == '\\') append_utf8(consume_escape(expected), out);
      const std::size_t plain = std::strcspn(pos_, "\"\\");
      out.append({std::exchange(pos_, pos_ + plain), plain});
    }
    ++pos_;
    push_string(lua_, out.view());
  }

  // Returns the code point.
  std::uint32_t consume_escape(const char* expected) {
    constexpr BytesView kLetters = "\"\\/bfnrt";
    constexpr BytesView kBytes = "\"\\/\b\f\n\r\t";
    if (const std::size_t letter = kLetters.find(pos_[1]); letter != BytesView::npos) {
      pos_ += 2;
      return static_cast<unsigned char>(kBytes[letter]);
    }
    if (pos_[1] != 'u') fail(expected, "invalid escape code");
    const auto high = utf16_unit(pos_);
    if (high && (*high & 0xF800U) != 0xD800) {
      pos_ += kUnitBytes;
      return *high;
    }
    const std::uint32_t low =
        high && *high < 0xDC00 ? utf16_unit(pos_ + kUnitBytes).value_or(0) : 0;
    if ((low & 0xFC00U) != 0xDC00) fail(expected, "invalid unicode escape code");
    pos_ += 2 * kUnitBytes;
    return 0x10000 + ((high.value_or(0) & 0x3FFU) << 10U) + (low & 0x3FFU);
  }

  static constexpr std::size_t kUnitBytes = 6;  // a backslash, a 'u' and four digits
  static std::optional<std::uint32_t> utf16_unit(const char* pos) {
    const BytesView text(pos, strnlen(pos, kUnitBytes));
    if (text.size() < kUnitBytes || !text.starts_with("\\u")) return std::nullopt;
    std::uint32_t unit = 0;
    const bool is_valid = std::from_chars(pos + 2, text.end(), unit, 16).ptr == text.end();
    return is_valid ? std::optional(unit) : std::nullopt;
  }

  // Skips whitespace and returns the next character.
  char peek() {
    while (*pos_ == ' ' || *pos_ == '\t' || *pos_ == '\n' || *pos_ == '\r') ++pos_;
    return *pos_;
  }
  bool is_next(BytesView token) {
    return peek() == token[0] && std::strncmp(pos_, token.data(), token.size()) == 0;
  }
  bool consume(BytesView token) {
    if (!is_next(token)) return false;
    pos_ += token.size();
    return true;
  }

  void fail_at_token(const char* expected) {
    constexpr std::pair<BytesView, const char*> kNames[] = {
        {"{", "T_OBJ_BEGIN"},   {"}", "T_OBJ_END"}, {"[", "T_ARR_BEGIN"}, {"]", "T_ARR_END"},
        {"\"", "T_STRING"},     {":", "T_COLON"},   {",", "T_COMMA"},     {"true", "T_BOOLEAN"},
        {"false", "T_BOOLEAN"}, {"null", "T_NULL"}};
    for (const auto& [token, name] : kNames) {
      if (is_next(token)) fail(expected, name);
    }
    if (*pos_ == '\0') fail(expected, "T_END");
    const bool has_sign = *pos_ == '-' || *pos_ == '+';
    const char first = pos_[has_sign ? 1 : 0];
    if (first >= '0' && first <= '9') fail(expected, "T_NUMBER");
    fail(expected, has_sign ? "invalid number" : "invalid token");
  }
  void fail(const char* expected, const char* found) const {
    luaL_error(lua_, "Expected %s but found %s at character %d", expected, found, offset() + 1);
  }
  [[nodiscard]] int offset() const { return static_cast<int>(pos_ - text_); }

  lua_State* lua_;
  const JsonSettings& settings_ = json_settings(lua_);
  const char* text_;
  const char* pos_;
};

}  // namespace

int decode_json(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  const BytesView text = check_string(lua, 1);
  if (text.size() > 1 && text.substr(0, 2).contains('\0'))
    return luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
  JsonDecoder(lua, text.data()).push_document();
  return 1;
}

}  // namespace kvcluster::script
