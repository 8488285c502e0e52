// A library loaded by FUNCTION LOAD: its Lua source and the functions that it registers.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/bytes.hpp"

namespace kvcluster::kv {

// Lua's lexer overflows an int on sources of a gigabyte (CVE-2025-46819).
inline constexpr std::size_t kMaxSourceBytes = std::size_t{64} << 20U;

// Flags that a script or function may declare. Only the first two have an effect. The order is part
// of the on-disk format.
inline constexpr std::array<BytesView, 5> kScriptFlags = {"no-writes", "allow-oom", "allow-stale",
                                                          "no-cluster", "allow-cross-slot-keys"};

struct ScriptFlags {
  std::uint8_t bits = 0;  // bit n corresponds to kScriptFlags[n]

  [[nodiscard]] bool writes() const { return (bits & 1U) == 0; }
  [[nodiscard]] bool allows_oom() const { return (bits & 2U) != 0; }
};

struct LibraryFunction {
  Bytes name;
  std::optional<Bytes> description;
  ScriptFlags flags{};
};

struct Library {
  Bytes name{};
  Bytes source{};                            // includes the "#!lua name=..." line
  std::vector<LibraryFunction> functions{};  // in the order of registration
};

// Validates a library or function name. Returns the error text, or nullopt if the name is valid.
[[nodiscard]] inline std::optional<BytesView> library_name_error(BytesView name) {
  const auto is_allowed = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
  };
  if (!name.empty() && std::ranges::all_of(name, is_allowed)) return std::nullopt;
  return "ERR Library names can only contain letters, numbers, or underscores(_) and must be at "
         "least one character long";
}

}  // namespace kvcluster::kv
