#include <gmock/gmock.h>

#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

using testing::HasSubstr;

TEST(Lcs, AnswersTheTextItsLengthOrItsPlaces) {
  Machine machine;
  machine.run_line("MSET a ohmytext b mynewtext");
  EXPECT_EQ(machine.run_line("LCS a b"), R"("mytext")");
  EXPECT_EQ(machine.run_line("LCS a missing LEN"), "0");
  EXPECT_EQ(machine.run_line("LCS a b IDX MINMATCHLEN 4 WITHMATCHLEN"),
            R"({"matches":[[[4 7] [5 8] 4]] "len":6})");
}

TEST(Lcs, RefusesLongStrings) {
  Machine machine;
  machine.run({"SET", "a", Bytes(4000, 'a')});
  EXPECT_THAT(machine.run_line("LCS a a"), HasSubstr("too long"));
}

}  // namespace
}  // namespace kvcluster::kv
