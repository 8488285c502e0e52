// The key spaces of a Table, one for each kind of record. docs/internals/format.md describes their
// contents.
//
// To add a space, append an enumerator and an entry in kSpaces. That entry determines how
// checkpoints, snapshots, the state hash and FLUSHALL treat the space.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

namespace kvcluster::kv {

// The numbers are part of the disk format.
enum class Space : std::uint8_t {
  kData,  // the keys of all databases
  kSession,
  kExpiry,
  kPage,
  kPendingPop,
  kGarbage,
  kScanMark,
  kDatabase,
  kSetting,
  kScript,
  kLibrary,
  kFunction,
  kReply,
};

struct SpaceSpec {
  Space space;
  const char* name;       // LMDB database name
  bool is_hashed = true;  // false for indexes over other spaces
  bool survives_flush = false;
};

inline constexpr auto kSpaces = std::to_array<SpaceSpec>({
    {.space = Space::kData, .name = "data"},
    {.space = Space::kSession, .name = "session", .survives_flush = true},
    {.space = Space::kExpiry, .name = "expiry", .is_hashed = false},
    {.space = Space::kPage, .name = "page"},
    {.space = Space::kPendingPop, .name = "pending_pop"},
    {.space = Space::kGarbage, .name = "garbage", .is_hashed = false},
    {.space = Space::kScanMark, .name = "scan_mark", .is_hashed = false},
    {.space = Space::kDatabase, .name = "database"},
    {.space = Space::kSetting, .name = "setting", .survives_flush = true},
    {.space = Space::kScript, .name = "script", .survives_flush = true},
    {.space = Space::kLibrary, .name = "library", .survives_flush = true},
    {.space = Space::kFunction, .name = "function", .survives_flush = true},
    {.space = Space::kReply, .name = "reply", .survives_flush = true},
});
inline constexpr std::size_t kSpaceCount = kSpaces.size();

[[nodiscard]] constexpr const SpaceSpec& spec_of(Space space) {
  return kSpaces[std::to_underlying(space)];
}
static_assert(std::ranges::all_of(kSpaces, [](const SpaceSpec& spec) {
  return &spec_of(spec.space) == &spec;
}));

inline constexpr auto kHashedSpaces = [] {
  std::array<Space, std::ranges::count(kSpaces, true, &SpaceSpec::is_hashed)> hashed{};
  std::size_t count = 0;
  for (const SpaceSpec& spec : kSpaces) {
    if (spec.is_hashed) hashed[count++] = spec.space;
  }
  return hashed;
}();

}  // namespace kvcluster::kv
