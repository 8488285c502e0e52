// A cluster's ID shows whether `kvcluster recover` made the cluster, and from which one. Peers and
// proxies already exchange the IDs, so they need no other record. In hexadecimal:
//
//   8 random digits | "7ec07e" | 2 digits of the generation | 16 digits of the lineage
//
// A recovery keeps the lineage and raises the generation. All other clusters, including restored
// ones, have a random ID and generation 0. The last 16 digits of that ID are their lineage.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace kvcluster {

// Returns the ID of a cluster that is recovered from `old`.
[[nodiscard]] std::array<std::uint8_t, 16> recovered_cluster_id(
    const std::array<std::uint8_t, 16>& old, std::array<std::uint8_t, 16> random);

// These take IDs in hexadecimal. Any other text is the ID of an unrelated cluster.
[[nodiscard]] bool is_recovered_cluster(std::string_view id);
// Returns true if `id` is a later generation of `old`.
[[nodiscard]] bool supersedes(std::string_view id, std::string_view old);

}  // namespace kvcluster
