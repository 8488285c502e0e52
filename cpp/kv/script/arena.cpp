#include "kv/script/arena.hpp"

#include <sys/mman.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::size_t kAlignment = std::size_t{1} << 32U;
constexpr std::size_t kReservedBytes = kAlignment + Arena::kBytes;
// What a script used beyond goes back to the system when it has ended.
constexpr std::size_t kKeptBytes = std::size_t{1} << 20U;
constexpr std::size_t kLeastBlock = 16;
// To copy less takes no longer than to begin another piece. Few scripts want so large a block.
constexpr std::size_t kLargeBytes = 256;

// Blocks come in four sizes between two powers of two.
struct Size {
  std::size_t bytes;
  std::size_t number;
};

Size size_for(std::size_t bytes) {
  const std::size_t last = std::max(bytes, kLeastBlock) - 1;
  const auto width = static_cast<std::size_t>(std::bit_width(last));
  const std::size_t step = std::max(kLeastBlock, std::size_t{1} << (width - 3));
  const std::size_t rounded = (last | (step - 1)) + 1;
  return {.bytes = rounded, .number = 4 * width + (((rounded - 1) >> (width - 3)) & 3U)};
}

}  // namespace

struct Arena::Header {
  std::uint32_t end;  // of what was ever taken
  std::array<std::uint32_t, std::size_t{4} * 28>
      free;  // by the size's number: the first free block; 0: none
};

Arena::Arena() {
  void* const reserved =
      mmap(nullptr, kReservedBytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  KV_CHECK(reserved != MAP_FAILED,
           "scripts need 4 GiB of addresses (not of memory): is there a limit (ulimit -v)?");
  reserved_ = static_cast<char*>(reserved);
  const auto address = reinterpret_cast<std::uintptr_t>(reserved_);
  char* const begin = reserved_ + (kAlignment - address % kAlignment) % kAlignment;
  KV_CHECK(mprotect(begin, kBytes, PROT_READ | PROT_WRITE) == 0,
           "the memory of scripts cannot be used");
  header_ = reinterpret_cast<Header*>(begin);
  header_->end = static_cast<std::uint32_t>(size_for(sizeof(Header)).bytes);
}

Arena::~Arena() { munmap(reserved_, kReservedBytes); }

char* Arena::at(std::uint32_t offset) const { return reinterpret_cast<char*>(header_) + offset; }

void* Arena::take(std::size_t bytes) {
  if (bytes > kBytes) return nullptr;
  const Size size = size_for(bytes);
  std::uint32_t& first = header_->free.at(size.number);
  if (first != 0) {
    has_reused_large_ |= size.bytes >= kLargeBytes;
    char* const block = at(first);
    std::memcpy(&first, block, sizeof(first));  // where the next one is
    return block;
  }
  if (size.bytes > kBytes - header_->end) return nullptr;
  return at(std::exchange(header_->end, header_->end + static_cast<std::uint32_t>(size.bytes)));
}

void Arena::give_back(void* block, std::size_t bytes) {
  std::uint32_t& first = header_->free.at(size_for(bytes).number);
  std::memcpy(block, &first, sizeof(first));
  first = static_cast<std::uint32_t>(static_cast<char*>(block) - at(0));
}

void* Arena::reallocate(void* block, std::size_t old_bytes, std::size_t bytes) {
  if (bytes == 0) {
    if (block != nullptr) give_back(block, old_bytes);
    return nullptr;
  }
  if (block == nullptr) return take(bytes);
  if (size_for(bytes).number == size_for(old_bytes).number) return block;
  void* const fresh = take(bytes);
  if (fresh == nullptr) return bytes < old_bytes ? block : nullptr;
  std::memcpy(fresh, block, std::min(old_bytes, bytes));
  give_back(block, old_bytes);
  return fresh;
}

BytesView Arena::content() const { return {at(0), header_->end}; }

void Arena::shrink_to(std::size_t bytes) {
  const std::size_t kept = std::max(kKeptBytes, (bytes + 4095) / 4096 * 4096);
  if (header_->end > kept) madvise(at(0) + kept, header_->end - kept, MADV_DONTNEED);
}

void Arena::restore(BytesView content) {
  shrink_to(content.size());
  std::memcpy(at(0), content.data(), content.size());
  has_reused_large_ = false;
}

std::vector<Arena::Piece> Arena::pieces_beside(std::vector<BytesView> constant) const {
  for (Size size = size_for(kLargeBytes); size.bytes < header_->end;
       size = size_for(size.bytes + 1)) {
    for (std::uint32_t next = header_->free.at(size.number); next != 0;) {
      constant.emplace_back(at(next), size.bytes);
      std::memcpy(&next, constant.back().data(), sizeof(next));
    }
  }
  std::ranges::sort(constant, {}, &BytesView::data);
  std::vector<Piece> pieces;
  std::size_t begin = 0;  // behind the constant blocks so far
  const auto add_piece_before = [&](std::size_t end) {
    if (begin == end) return;
    if (pieces.empty() || begin - pieces.back().offset - pieces.back().bytes >= kLargeBytes) {
      pieces.push_back({.offset = begin, .bytes = 0});
    }
    pieces.back().bytes = end - pieces.back().offset;
  };
  for (const BytesView block : constant) {
    const auto offset = static_cast<std::size_t>(block.data() - at(0));
    KV_CHECK(begin <= offset && offset + block.size() <= header_->end, "blocks lie apart");
    add_piece_before(offset);
    begin = offset + size_for(block.size()).bytes;
  }
  add_piece_before(header_->end);
  return pieces;
}

void Arena::restore(BytesView content, std::span<const Piece> pieces) {
  if (has_reused_large_) return restore(content);
  shrink_to(content.size());
  for (const auto [offset, bytes] : pieces) std::memcpy(at(0) + offset, &content[offset], bytes);
}

}  // namespace kvcluster::kv
