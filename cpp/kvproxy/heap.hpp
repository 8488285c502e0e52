// Lets large requests and replies reuse each other's memory, and returns it afterwards. By default
// glibc unmaps a large buffer when it is freed, and the page faults of the next one cost more than
// relaying its bytes.
#pragma once

#include "base/time.hpp"

namespace kvcluster::kvproxy {

// Configures the allocator of the whole process.
class Heap {
 public:
  Heap();

  // Returns the free pages to the system, unless it has recently done so.
  void tick(Instant now);

 private:
  Instant trimmed_at_{};
};

}  // namespace kvcluster::kvproxy
