#include "base/cluster_lineage.hpp"

#include <gtest/gtest.h>

#include <string>

namespace kvcluster {
namespace {

using RawId = std::array<std::uint8_t, 16>;

RawId filled_id(std::uint8_t byte) {
  RawId id{};
  id.fill(byte);
  return id;
}

std::string id_digits(const RawId& id) {
  std::string text;
  for (const std::uint8_t byte : id) {
    for (const int digit : {byte / 16, byte % 16}) text += "0123456789abcdef"[digit];
  }
  return text;
}

TEST(ClusterLineage, LayoutIsPermanent) {
  EXPECT_EQ(id_digits(recovered_cluster_id(filled_id(0xab), filled_id(0x11))),
            "111111117ec07e01abababababababab");
}

TEST(ClusterLineage, EveryGenerationSupersedesTheFirstAndThePreviousOne) {
  const RawId first = filled_id(0xff);
  EXPECT_FALSE(is_recovered_cluster(id_digits(first)));
  RawId previous = first;
  for (int generation = 1; generation <= 255; ++generation) {
    const RawId next = recovered_cluster_id(previous, filled_id(1));
    EXPECT_TRUE(is_recovered_cluster(id_digits(next)));
    for (const RawId& old : {first, previous}) {
      EXPECT_TRUE(supersedes(id_digits(next), id_digits(old))) << generation;
      EXPECT_FALSE(supersedes(id_digits(old), id_digits(next))) << generation;
    }
    previous = next;
  }
}

TEST(ClusterLineage, SiblingsAndStrangersAreNotSuperseded) {
  const std::string id = id_digits(recovered_cluster_id(filled_id(1), filled_id(2)));
  const std::string sibling = id_digits(recovered_cluster_id(filled_id(1), filled_id(3)));
  for (const std::string& other :
       {id, sibling, id_digits(filled_id(4)), id_digits({}), std::string(), std::string("01")}) {
    EXPECT_FALSE(supersedes(id, other) || supersedes(other, id)) << other;
  }
}

}  // namespace
}  // namespace kvcluster
