// A library for the host, which `./dev test --arm64` preloads into qemu-user 7.2.
//
// The emulator discards LMDB's madvise(MADV_RANDOM). The kernel then reads around every page fault,
// which the tests of read-ahead detect. This library gives that advice for each shared, read-only
// map, which is how LMDB maps its data file.
#include <sys/mman.h>
#include <sys/types.h>

#include <cstddef>

// The emulator calls mmap64(). The C library's mmap() is a separate symbol.
extern "C" void* mmap64(void* address, std::size_t bytes, int protection, int flags, int descriptor,
                        off64_t offset) noexcept {
  void* const map = ::mmap(address, bytes, protection, flags, descriptor, offset);
  if (map != MAP_FAILED && protection == PROT_READ && (flags & MAP_SHARED) != 0)
    ::madvise(map, bytes, MADV_RANDOM);
  return map;
}
