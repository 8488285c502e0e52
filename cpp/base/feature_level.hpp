// What all programs of a cluster know. Whatever changes what is written to disk, what peers say to
// each other, or the result of applying an entry, comes with a level of its own, and counts from
// the entry on that raises the cluster to that level (raft::RaiseLevel). Until then a program that
// does not know it may run beside this one, and take its place again.
//
// There is one level so far. See "Upgrades" in docs/operations.md.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/result.hpp"

namespace kvcluster {

using FeatureLevel = std::uint8_t;

struct FeatureLevels {
  FeatureLevel oldest = 1;
  FeatureLevel newest = 1;

  [[nodiscard]] bool has(FeatureLevel level) const { return oldest <= level && level <= newest; }
  // `what` is of a cluster at `level`. Errors: kVersionMismatch, which says what to do.
  [[nodiscard]] Status check(FeatureLevel level, std::string_view what) const;
  friend bool operator==(const FeatureLevels&, const FeatureLevels&) = default;
};

inline constexpr FeatureLevel kFirstLevel = 1;
inline constexpr FeatureLevels kKnownLevels{.oldest = kFirstLevel, .newest = kFirstLevel};
// A level without features. Tests announce it to exercise an upgrade.
inline constexpr FeatureLevel kTestLevel = kKnownLevels.newest + 1;

}  // namespace kvcluster
