// A feature level is a cluster-wide version number that makes rolling upgrades safe. Any change to
// the disk format, the peer protocol or the result of applying an entry needs a new level. The
// change takes effect at the log entry that raises the cluster to that level (raft::RaiseLevel).
// Until then, old and new releases can run together, and a node can be downgraded.
//
// Levels belong to releases. The first such change after a release adds a level, and later
// changes share it until the next release. A released level never changes. See
// docs/runbooks/upgrades.md and tests/data/golden/README.md.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/result.hpp"

namespace kvcluster {

using FeatureLevel = std::uint8_t;

struct FeatureLevels {
  FeatureLevel oldest = 1;
  FeatureLevel newest = 1;

  [[nodiscard]] bool contains(FeatureLevel level) const {
    return oldest <= level && level <= newest;
  }
  // Checks that `level` is supported. `what` names the data in the error message.
  // Errors: kVersionMismatch.
  [[nodiscard]] Status check(FeatureLevel level, std::string_view what) const;
  friend bool operator==(const FeatureLevels&, const FeatureLevels&) = default;
};

inline constexpr FeatureLevel kFirstLevel = 1;    // version 0.3.0
inline constexpr FeatureLevel kSecondLevel = 2;   // version 0.4.0
inline constexpr FeatureLevel kThirdLevel = 3;    // version 0.5.0
inline constexpr FeatureLevel kFourthLevel = 4;   // version 0.6.0
inline constexpr FeatureLevel kFifthLevel = 5;    // version 0.7.0
inline constexpr FeatureLevel kSixthLevel = 6;    // version 0.8.0
inline constexpr FeatureLevel kSeventhLevel = 7;  // version 0.9.0
inline constexpr FeatureLevels kSupportedLevels{.oldest = kFirstLevel, .newest = kSeventhLevel};

}  // namespace kvcluster
