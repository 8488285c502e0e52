// Asks the processor to bring memory near before it is read.
//
// GCC takes a function that does nothing else for one without effect, and drops its calls unless it
// has inlined them before. The empty asm statements here are an effect.
#pragma once

#include <cstddef>

namespace kvcluster {

inline constexpr std::size_t kCacheLine = 64;

// Any address will do: nothing is read.
inline void prefetch_line(const void* address) {
  __builtin_prefetch(address);
  asm volatile("");
}

// The lines from `first` up to `end`, in bytes from `begin`.
inline void prefetch_lines(const void* begin, std::size_t first, std::size_t end) {
  for (std::size_t at = first; at < end; at += kCacheLine) {
    prefetch_line(static_cast<const char*>(begin) + at);
  }
}

// Where a hash table of Abseil will look for a key.
[[gnu::flatten]] void prefetch_slot(const auto& table, const auto& key) {
  table.prefetch(key);
  asm volatile("");
}

}  // namespace kvcluster
