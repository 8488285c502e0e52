// A matcher for Lua patterns, such as "%a+" or "(%d-),", with depth and time limits. Lua's own
// matcher has neither, so a long pattern can crash the process and a pathological one can hang it.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <lua5.1/lua.hpp>
#include <optional>

#include "base/bytes.hpp"
#include "script/context.hpp"

namespace kvcluster::script {

class Pattern {
 public:
  // `text` and `pattern` must outlive this object. All methods raise failures as Lua errors.
  // As in Lua 5.1, the pattern ends at its first zero byte.
  Pattern(lua_State* lua, BytesView text, BytesView pattern)
      : lua_(lua), sandbox_(Sandbox::of(lua)), text_(text), pattern_(until_zero(pattern)) {}

  // Returns the end of the match that begins at `start`, or nullopt if there is none.
  [[nodiscard]] std::optional<std::size_t> match(std::size_t start);

  // Returns the number of captures in the last match.
  [[nodiscard]] int captures() const { return capture_count_; }
  // Pushes a capture of the last match, which spans [start, end). If the pattern has no captures,
  // capture 0 is the whole match.
  void push_capture(int number, std::size_t start, std::size_t end) const;
  // Pushes all captures, or the whole match if there are none. Returns the number pushed.
  int push_captures(std::size_t start, std::size_t end) const;

 private:
  static constexpr int kMaxCaptures = 32;
  static constexpr int kMaxDepth = 200;

  struct Capture {
    static constexpr std::ptrdiff_t kOpen = -1;
    static constexpr std::ptrdiff_t kPosition = -2;
    std::size_t start = 0;
    std::ptrdiff_t length = kOpen;
  };
  using MatchEnd = std::optional<std::size_t>;

  [[nodiscard]] MatchEnd match(std::size_t pos, std::size_t item);
  [[nodiscard]] MatchEnd open_capture(std::size_t pos, std::size_t item, std::ptrdiff_t length);
  [[nodiscard]] MatchEnd close_capture(std::size_t pos, std::size_t item);
  [[nodiscard]] MatchEnd match_greedy(std::size_t pos, std::size_t item, std::size_t end);
  [[nodiscard]] MatchEnd match_lazy(std::size_t pos, std::size_t item, std::size_t end);
  [[nodiscard]] MatchEnd match_balanced(std::size_t pos, std::size_t item) const;
  [[nodiscard]] MatchEnd match_backreference(std::size_t pos, char digit) const;
  [[nodiscard]] bool at_frontier(std::size_t pos, std::size_t set, std::size_t end) const;
  // Returns the position after the character, class or set that starts at `item`.
  [[nodiscard]] std::size_t item_end(std::size_t item) const;
  [[nodiscard]] bool matches_item(std::size_t pos, std::size_t item, std::size_t end) const;
  [[nodiscard]] bool in_set(char byte, std::size_t set, std::size_t end) const;
  [[nodiscard]] const Capture& capture(int number) const;

  lua_State* lua_;
  Sandbox& sandbox_;
  BytesView text_;
  BytesView pattern_;
  std::array<Capture, kMaxCaptures> captures_{};
  int capture_count_ = 0;
  int depth_ = 0;
};

}  // namespace kvcluster::script
