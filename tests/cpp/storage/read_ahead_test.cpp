// Who walks through a checkpoint is read ahead for, and nobody else.
#include "storage/read_ahead.hpp"

#include <gtest/gtest.h>

#include <vector>

#include "base/random.hpp"

namespace kvcluster::storage {
namespace {

class ReadAheadTest : public ::testing::Test {
 protected:
  static constexpr std::size_t kPages = 8192;
  static constexpr std::size_t kPagesAhead = ReadAhead::kAheadBytes / ReadAhead::kPageBytes;

  // True: the page had been read ahead.
  bool look_up(std::size_t page) {
    const char* const record = &file.at(page * ReadAhead::kPageBytes);
    const bool was_read =
        !last.empty() && record >= last.data() && record < last.data() + last.size();
    if (const BytesView part = ahead.looked_up(record); !part.empty()) {
      last = part;
      ++reads;
    }
    return was_read;
  }

  const std::vector<char> file = std::vector<char>((kPages + kPagesAhead) * ReadAhead::kPageBytes);
  ReadAhead ahead;
  BytesView last;
  std::size_t reads = 0;
};

TEST_F(ReadAheadTest, LookUpsThatGoOnFindTheirPagesRead) {
  std::size_t waits = 0;
  for (std::size_t page = 0; page < kPages; page += 2) {
    if (!look_up(page)) ++waits;
    look_up(page);  // a page holds more than one record
  }
  EXPECT_LE(reads, kPages / kPagesAhead);
  EXPECT_LE(waits, ReadAhead::kStepsOfALook + reads);
}

TEST_F(ReadAheadTest, NothingIsReadForKeysAllOverTheFileOrForAFewBusyOnes) {
  Random random(1);
  for (int i = 0; i < 100'000; ++i) look_up(random.below(kPages));
  for (int i = 0; i < 100'000; ++i) look_up(random.below(20));
  EXPECT_EQ(reads, 0U);
}

}  // namespace
}  // namespace kvcluster::storage
