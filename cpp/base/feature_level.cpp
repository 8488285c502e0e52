#include "base/feature_level.hpp"

#include <string>

namespace kvcluster {

Status FeatureLevels::check(FeatureLevel level, std::string_view what) const {
  if (has(level)) return {};
  return fail(ErrorCode::kVersionMismatch,
              std::string(what) + " is of a cluster at feature level " + std::to_string(level) +
                  ", and this program knows the levels " + std::to_string(oldest) + " to " +
                  std::to_string(newest) +
                  (level > newest ? ": start a newer one" : ": start an older one"));
}

}  // namespace kvcluster
