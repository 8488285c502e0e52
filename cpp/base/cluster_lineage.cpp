#include "base/cluster_lineage.hpp"

#include <algorithm>
#include <cstddef>

namespace kvcluster {
namespace {

constexpr std::array<std::uint8_t, 3> kRecoveryMark = {0x7e, 0xc0, 0x7e};
constexpr std::string_view kRecoveryMarkDigits = "7ec07e";
// These offsets count bytes.
constexpr std::size_t kMarkOffset = 4;
constexpr std::size_t kGenerationOffset = 7;
constexpr std::size_t kLineageOffset = 8;

std::string_view generation_digits(std::string_view id) {
  return is_recovered_cluster(id) ? id.substr(2 * kGenerationOffset, 2) : "00";
}

}  // namespace

std::array<std::uint8_t, 16> recovered_cluster_id(const std::array<std::uint8_t, 16>& old,
                                                  std::array<std::uint8_t, 16> random) {
  const bool has_mark = std::equal(kRecoveryMark.begin(), kRecoveryMark.end(), &old[kMarkOffset]);
  const int generation = has_mark ? old[kGenerationOffset] : 0;
  std::ranges::copy(kRecoveryMark, &random[kMarkOffset]);
  random[kGenerationOffset] = static_cast<std::uint8_t>(std::min(generation + 1, UINT8_MAX));
  std::copy(old.begin() + kLineageOffset, old.end(), &random[kLineageOffset]);
  return random;
}

bool is_recovered_cluster(std::string_view id) {
  return id.size() == 32 && id.substr(2 * kMarkOffset).starts_with(kRecoveryMarkDigits);
}

bool supersedes(std::string_view id, std::string_view old) {
  return generation_digits(id) > generation_digits(old) &&
         old.ends_with(id.substr(2 * kLineageOffset));
}

}  // namespace kvcluster
