#include "script/pattern.hpp"

#include <algorithm>
#include <cctype>

namespace kvcluster::script {
namespace {

// Matches a character class such as %a or %d. Any other escaped character matches itself.
bool in_class(char byte, char name) {
  const int code = static_cast<unsigned char>(byte);
  bool matches = false;
  switch (std::tolower(static_cast<unsigned char>(name))) {
    case 'a':
      matches = std::isalpha(code) != 0;
      break;
    case 'c':
      matches = std::iscntrl(code) != 0;
      break;
    case 'd':
      matches = std::isdigit(code) != 0;
      break;
    case 'l':
      matches = std::islower(code) != 0;
      break;
    case 'p':
      matches = std::ispunct(code) != 0;
      break;
    case 's':
      matches = std::isspace(code) != 0;
      break;
    case 'u':
      matches = std::isupper(code) != 0;
      break;
    case 'w':
      matches = std::isalnum(code) != 0;
      break;
    case 'x':
      matches = std::isxdigit(code) != 0;
      break;
    case 'z':
      matches = code == 0;
      break;
    default:
      return byte == name;
  }
  return matches != (std::isupper(static_cast<unsigned char>(name)) != 0);
}

}  // namespace

std::optional<std::size_t> Pattern::match(std::size_t start) {
  capture_count_ = 0;
  return match(start, 0);
}

Pattern::MatchEnd Pattern::match(std::size_t pos, std::size_t item) {
  if (depth_ == kMaxDepth) raise_stack_limit(lua_, "pattern too complex");
  ++depth_;
  const auto leave = [this](MatchEnd end) {
    --depth_;
    return end;
  };
  while (item < pattern_.size()) {
    sandbox_.tick();
    const char head = pattern_[item];
    const char next = item + 1 < pattern_.size() ? pattern_[item + 1] : '\0';
    if (head == '(') {
      const bool is_position = next == ')';
      return leave(open_capture(pos, item + (is_position ? 2 : 1),
                                is_position ? Capture::kPosition : Capture::kOpen));
    }
    if (head == ')') return leave(close_capture(pos, item + 1));
    if (head == '$' && item + 1 == pattern_.size()) {
      return leave(pos == text_.size() ? MatchEnd(pos) : std::nullopt);
    }
    if (head == '%' && next == 'f') {
      item += 2;
      if (item == pattern_.size() || pattern_[item] != '[') {
        luaL_error(lua_, "missing '[' after '%%f' in pattern");
      }
      const std::size_t end = item_end(item);
      if (!at_frontier(pos, item, end)) return leave(std::nullopt);
      item = end;
      continue;
    }
    if (head == '%' && (next == 'b' || std::isdigit(static_cast<unsigned char>(next)) != 0)) {
      const MatchEnd end =
          next == 'b' ? match_balanced(pos, item + 2) : match_backreference(pos, next);
      if (!end) return leave(std::nullopt);
      pos = *end;
      item += next == 'b' ? 4 : 2;
      continue;
    }
    const std::size_t end = item_end(item);
    switch (end < pattern_.size() ? pattern_[end] : '\0') {
      case '?':
        if (matches_item(pos, item, end)) {
          if (const MatchEnd found = match(pos + 1, end + 1)) return leave(found);
        }
        item = end + 1;
        break;
      case '*':
        return leave(match_greedy(pos, item, end));
      case '+':
        return leave(matches_item(pos, item, end) ? match_greedy(pos + 1, item, end)
                                                  : std::nullopt);
      case '-':
        return leave(match_lazy(pos, item, end));
      default:
        if (!matches_item(pos, item, end)) return leave(std::nullopt);
        ++pos;
        item = end;
    }
  }
  return leave(pos);
}

Pattern::MatchEnd Pattern::open_capture(std::size_t pos, std::size_t item, std::ptrdiff_t length) {
  if (capture_count_ == kMaxCaptures) raise_stack_limit(lua_, "too many captures");
  captures_.at(static_cast<std::size_t>(capture_count_)) = {.start = pos, .length = length};
  ++capture_count_;
  const MatchEnd end = match(pos, item);
  if (!end) --capture_count_;
  return end;
}

Pattern::MatchEnd Pattern::close_capture(std::size_t pos, std::size_t item) {
  int last = capture_count_ - 1;
  while (last >= 0 && captures_.at(static_cast<std::size_t>(last)).length != Capture::kOpen) --last;
  if (last < 0) luaL_error(lua_, "invalid pattern capture");
  Capture& closed = captures_.at(static_cast<std::size_t>(last));
  closed.length = static_cast<std::ptrdiff_t>(pos - closed.start);
  const MatchEnd end = match(pos, item);
  if (!end) closed.length = Capture::kOpen;
  return end;
}

// Matches as many repetitions as possible, then backtracks.
Pattern::MatchEnd Pattern::match_greedy(std::size_t pos, std::size_t item, std::size_t end) {
  std::size_t last = pos;
  while (matches_item(last, item, end)) ++last;
  for (;; --last) {
    if (const MatchEnd found = match(last, end + 1)) return found;
    if (last == pos) return std::nullopt;
  }
}

Pattern::MatchEnd Pattern::match_lazy(std::size_t pos, std::size_t item, std::size_t end) {
  for (;; ++pos) {
    if (const MatchEnd found = match(pos, end + 1)) return found;
    if (!matches_item(pos, item, end)) return std::nullopt;
  }
}

// %bxy
Pattern::MatchEnd Pattern::match_balanced(std::size_t pos, std::size_t item) const {
  if (item + 1 >= pattern_.size()) luaL_error(lua_, "unbalanced pattern");
  const char open = pattern_[item];
  const char close = pattern_[item + 1];
  if (pos == text_.size() || text_[pos] != open) return std::nullopt;
  std::size_t depth = 1;
  for (std::size_t i = pos + 1; i < text_.size(); ++i) {
    sandbox_.tick();
    if (text_[i] == close) {
      if (--depth == 0) return i + 1;
    } else if (text_[i] == open) {
      ++depth;
    }
  }
  return std::nullopt;
}

// %1 to %9: matches the text of an earlier capture.
Pattern::MatchEnd Pattern::match_backreference(std::size_t pos, char digit) const {
  const Capture& source = capture(digit - '1');
  if (source.length == Capture::kPosition) return std::nullopt;
  if (source.length == Capture::kOpen) luaL_error(lua_, "invalid capture index");
  const BytesView captured = text_.substr(source.start, static_cast<std::size_t>(source.length));
  sandbox_.tick(captured.size());
  return text_.substr(pos).starts_with(captured) ? MatchEnd(pos + captured.size()) : std::nullopt;
}

// %f[set]: matches a transition into the set. Both ends of the text count as '\0'.
bool Pattern::at_frontier(std::size_t pos, std::size_t set, std::size_t end) const {
  const char before = pos == 0 ? '\0' : text_[pos - 1];
  const char current = pos == text_.size() ? '\0' : text_[pos];
  return !in_set(before, set, end) && in_set(current, set, end);
}

std::size_t Pattern::item_end(std::size_t item) const {
  const char head = pattern_[item++];
  if (head == '%') {
    if (item == pattern_.size()) luaL_error(lua_, "malformed pattern (ends with '%%')");
    return item + 1;
  }
  if (head != '[') return item;
  if (item < pattern_.size() && pattern_[item] == '^') ++item;
  do {  // a leading ']' is a literal
    if (item == pattern_.size()) luaL_error(lua_, "malformed pattern (missing ']')");
    const bool is_escape = pattern_[item] == '%';
    ++item;
    if (is_escape && item < pattern_.size()) ++item;
    sandbox_.tick();
  } while (item == pattern_.size() || pattern_[item] != ']');
  return item + 1;
}

bool Pattern::in_set(char byte, std::size_t set, std::size_t end) const {
  const std::size_t last = end - 1;  // the closing ']'
  std::size_t i = set + 1;
  const bool result_on_match = pattern_[i] != '^';
  if (!result_on_match) ++i;
  const auto to_unsigned = [](char c) { return static_cast<unsigned char>(c); };
  for (; i < last; ++i) {
    sandbox_.tick();
    if (pattern_[i] == '%') {
      if (in_class(byte, pattern_[++i])) return result_on_match;
    } else if (i + 2 < last && pattern_[i + 1] == '-') {
      if (to_unsigned(pattern_[i]) <= to_unsigned(byte) &&
          to_unsigned(byte) <= to_unsigned(pattern_[i + 2])) {
        return result_on_match;
      }
      i += 2;
    } else if (pattern_[i] == byte) {
      return result_on_match;
    }
  }
  return !result_on_match;
}

bool Pattern::matches_item(std::size_t pos, std::size_t item, std::size_t end) const {
  sandbox_.tick();
  if (pos == text_.size()) return false;
  switch (pattern_[item]) {
    case '.':
      return true;
    case '%':
      return in_class(text_[pos], pattern_[item + 1]);
    case '[':
      return in_set(text_[pos], item, end);
    default:
      return pattern_[item] == text_[pos];
  }
}

const Pattern::Capture& Pattern::capture(int number) const {
  if (number < 0 || number >= capture_count_) luaL_error(lua_, "invalid capture index");
  return captures_.at(static_cast<std::size_t>(number));
}

void Pattern::push_capture(int number, std::size_t start, std::size_t end) const {
  if (number == 0 && capture_count_ == 0)
    return push_string(lua_, text_.substr(start, end - start));
  const Capture& selected = capture(number);
  if (selected.length == Capture::kOpen) luaL_error(lua_, "unfinished capture");
  if (selected.length == Capture::kPosition) {
    lua_pushinteger(lua_, static_cast<lua_Integer>(selected.start + 1));
  } else {
    push_string(lua_, text_.substr(selected.start, static_cast<std::size_t>(selected.length)));
  }
}

int Pattern::push_captures(std::size_t start, std::size_t end) const {
  const int count = std::max(capture_count_, 1);
  reserve_stack(lua_, count, "too many captures");
  for (int i = 0; i < count; ++i) push_capture(i, start, end);
  return count;
}

}  // namespace kvcluster::script
