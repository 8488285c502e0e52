#include "base/lasting_bytes.hpp"

#include <sys/mman.h>

#include <cstddef>
#include <cstdint>

namespace kvcluster {
namespace {

constexpr std::size_t kPageBytes = 4096;  // a system with larger ones refuses most calls
constexpr std::size_t kWorthACall = 2 * kPageBytes;
// MADV_POPULATE_WRITE, of Linux 5.14. Older headers lack it; older kernels refuse, and fault later.
constexpr int kPopulateWrite = 23;

}  // namespace

Bytes lasting_copy(BytesView bytes) {
  if (bytes.size() < kWorthACall) return Bytes(bytes);
  Bytes copy;
  copy.reserve(bytes.size());
  const std::size_t before = reinterpret_cast<std::uintptr_t>(copy.data()) % kPageBytes;
  madvise(copy.data() - before, before + bytes.size(), kPopulateWrite);  // it changes no byte
  copy.append(bytes);
  return copy;
}

}  // namespace kvcluster
