// The key spaces of a Table, one for each kind of record. docs/internals/format.md describes their
// contents.
//
// To add a space, append an enumerator and an entry in kSpaces. That entry determines how
// checkpoints, snapshots, the state checksum, the quota and FLUSHALL treat the space.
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
  kScanAnchor,
  kDatabase,
  kSetting,
  kScript,
  kLibrary,
  kFunction,
  kReply,
  kSessionUse,
};

// The size of the data by kind, in bytes. It is replicated state, and the quota applies to it.
struct DataSizes {
  // Approximates what LMDB adds to a record: a node header, a checksum and unused page space.
  static constexpr std::uint64_t kRecordOverhead = 32;

  std::uint64_t keys = 0;  // with their values, including those that wait to be freed
  std::uint64_t pending_pops = 0;
  std::uint64_t sessions = 0;
  std::uint64_t scripts = 0;  // including function libraries

  [[nodiscard]] std::uint64_t total() const { return keys + pending_pops + sessions + scripts; }
  friend bool operator==(const DataSizes&, const DataSizes&) = default;
};

struct SpaceSpec {
  Space space;
  const char* name;       // LMDB database name
  bool is_hashed = true;  // false for indexes over other spaces
  bool survives_flush = false;
  // Null for bookkeeping that has a fixed bound, or is a small fraction of the keys.
  std::uint64_t DataSizes::* size = nullptr;
};

inline constexpr auto kSpaces = std::to_array<SpaceSpec>({
    {.space = Space::kData, .name = "data", .size = &DataSizes::keys},
    {.space = Space::kSession,
     .name = "session",
     .survives_flush = true,
     .size = &DataSizes::sessions},
    {.space = Space::kExpiry, .name = "expiry", .is_hashed = false, .size = &DataSizes::keys},
    {.space = Space::kPage, .name = "page", .size = &DataSizes::keys},
    {.space = Space::kPendingPop, .name = "pending_pop", .size = &DataSizes::pending_pops},
    {.space = Space::kGarbage, .name = "garbage", .is_hashed = false},
    {.space = Space::kScanAnchor, .name = "anchor", .is_hashed = false},
    {.space = Space::kDatabase, .name = "database"},
    {.space = Space::kSetting, .name = "setting", .survives_flush = true},
    {.space = Space::kScript,
     .name = "script",
     .survives_flush = true,
     .size = &DataSizes::scripts},
    {.space = Space::kLibrary,
     .name = "library",
     .survives_flush = true,
     .size = &DataSizes::scripts},
    {.space = Space::kFunction,
     .name = "function",
     .survives_flush = true,
     .size = &DataSizes::scripts},
    {.space = Space::kReply, .name = "reply", .survives_flush = true, .size = &DataSizes::sessions},
    {.space = Space::kSessionUse,
     .name = "session_use",
     .is_hashed = false,
     .survives_flush = true,
     .size = &DataSizes::sessions},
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
