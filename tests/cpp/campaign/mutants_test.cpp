// Tests that the mutants in base/mutant.hpp can be enabled only in kv_sim_mutants.
#include <gtest/gtest.h>

#include <fstream>
#include <iterator>
#include <string>

#include "base/mutant.hpp"

namespace kvcluster {
namespace {

std::string read_binary(const std::string& name) {
  std::ifstream file(std::string(KV_PROGRAM_DIR) + "/" + name, std::ios::binary);
  EXPECT_TRUE(file.good()) << name << " was not built";
  return {std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
}

// The variable that selects the mutant, and part of one mutant's description.
constexpr const char* kVariable = "active_mutant";
constexpr const char* kDescription = "is reported durable without a sync";

TEST(MutantSwitch, IsOffInOtherPrograms){
#define KVCLUSTER_EXPECT_OFF(name, text) EXPECT_FALSE(mutated(Mutant::k##name));
    KVCLUSTER_MUTANT_LIST(KVCLUSTER_EXPECT_OFF)
#undef KVCLUSTER_EXPECT_OFF
}

TEST(MutantSwitch, IsPresentInMutantProgram) {
  const std::string bytes = read_binary("kv_sim_mutants");
  EXPECT_TRUE(bytes.contains(kVariable));
  EXPECT_TRUE(bytes.contains(kDescription));
}

class ReleasePrograms : public testing::TestWithParam<const char*> {};

TEST_P(ReleasePrograms, ContainNoMutantSwitch) {
  const std::string bytes = read_binary(GetParam());
  EXPECT_TRUE(bytes.contains("kvcluster"));
  EXPECT_FALSE(bytes.contains(kVariable));
  EXPECT_FALSE(bytes.contains(kDescription));
}

INSTANTIATE_TEST_SUITE_P(All, ReleasePrograms,
                         testing::Values("kvstore", "kv_client", "kv_proxy", "election_test",
                                         "kv_sim"));

}  // namespace
}  // namespace kvcluster
