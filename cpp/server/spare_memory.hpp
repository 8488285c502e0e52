// Gives memory that a load has left free back to the system, in parts with rests between.
//
// tcmalloc gives some back only while more is being freed: what the last large replies took would
// stay with the process. With another allocator (a node inside Python) this does nothing.
//
// Thread-safety: none.
#pragma once

#include <cstddef>

#include "base/time.hpp"

namespace kvcluster::server {

class SpareMemory {
 public:
  // Returns when to call it again; an earlier call does nothing.
  Instant review(Instant now);

 private:
  void count_free(Instant now);
  void give_back(Instant until);

  Instant next_{};                // review
  Instant rest_ends_{};           // after giving some back
  unsigned reviews_ = 0;          // in this period
  std::size_t least_free_ = 0;    // in this period
  std::size_t to_give_back_ = 0;  // what was free during the whole of the last one
};

}  // namespace kvcluster::server
