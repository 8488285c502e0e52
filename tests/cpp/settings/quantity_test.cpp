// Tests for sizes and durations with units.
#include "settings/quantity.hpp"

#include <gtest/gtest.h>

namespace kvcluster::settings {
namespace {

TEST(Quantity, SizeUnitsFollowRedisAndKubernetes) {
  for (const char* text : {"2097152", "2MiB", "2Mi", "2mb", "2 MB", "2048KiB", "2097152B"}) {
    EXPECT_EQ(parse_size(text), 2'097'152) << text;
  }
  EXPECT_EQ(parse_size("2G"), 2'000'000'000);
  EXPECT_EQ(parse_size("1.5GiB"), 1'610'612'736);
  EXPECT_EQ(parse_size("0.1KiB"), 102);
  EXPECT_EQ(parse_size("0GiB"), 0);
}

TEST(Quantity, RejectsInvalidSizes) {
  for (const char* text : {"", "MiB", ".MiB", "1.5", "1.2.3K", "-1K", "5s", "0.5B", "1e3K",
                           "8388608TiB", "99999999999999999999B"}) {
    EXPECT_FALSE(parse_size(text)) << text;
  }
}

TEST(Quantity, DurationsAreMultiplesOfTheUnit) {
  const std::chrono::seconds unit(1);
  for (const char* text : {"43200", "43200000ms", "720m", "12h", "0.5d"}) {
    EXPECT_EQ(parse_duration(text, unit), 43'200) << text;
  }
  for (const char* text : {"500ms", "1.5s", "0.1us", "1MiB", "999999999999d"}) {
    EXPECT_FALSE(parse_duration(text, unit)) << text;
  }
}

TEST(Quantity, FormatsWithTheLargestExactUnit) {
  EXPECT_EQ(format_size(0), "0");
  EXPECT_EQ(format_size(1000), "1000B");
  EXPECT_EQ(format_size(1'610'612'736), "1536MiB");
  EXPECT_EQ(format_duration(std::chrono::seconds(120)), "2m");
}

}  // namespace
}  // namespace kvcluster::settings
