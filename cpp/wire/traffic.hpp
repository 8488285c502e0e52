// Totals of the socket reads and writes of a group of connections. Sizes exclude TLS overhead.
#pragma once

#include <cstddef>
#include <cstdint>

namespace kvcluster::wire {

struct Traffic {
  struct Direction {
    void add(std::size_t size) {
      bytes += size;
      if (size > 0) ++calls;
    }

    std::uint64_t bytes = 0;
    std::uint64_t calls = 0;
  };

  Direction in;
  Direction out;
};

}  // namespace kvcluster::wire
