// The memory of a Lua interpreter. All that is in it can be saved and put back, so that every
// script begins with the same interpreter, within microseconds.
//
// Lua finds a place for a table or a function among the keys of a table by the lower half of its
// address. The arena begins at a multiple of 4 GiB, so pairs() goes the same way on every node.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/bytes.hpp"

namespace kvcluster::kv {

class Arena {
 public:
  static constexpr std::size_t kBytes = std::size_t{128} << 20U;

  Arena();
  ~Arena();
  Arena(const Arena&) = delete;
  Arena& operator=(const Arena&) = delete;

  // As lua_Alloc wants it: nullptr when there is no room, or when `bytes` is 0, which frees. What
  // gets smaller always has room.
  [[nodiscard]] void* reallocate(void* block, std::size_t old_bytes, std::size_t bytes);

  // Everything that was allocated so far, at its place.
  [[nodiscard]] BytesView content() const;
  // Requires: content() of this arena, copied.
  void restore(BytesView content);

  struct Piece {
    std::size_t offset;
    std::size_t bytes;
  };
  // What may change of content() if these blocks of it do not.
  [[nodiscard]] std::vector<Piece> pieces_beside(std::vector<BytesView> constant) const;
  // restore(), which may take half the time. Requires: the same content was restored last, the
  // pieces are of it, and their constant blocks have not changed since.
  void restore(BytesView content, std::span<const Piece> pieces);

 private:
  struct Header;

  [[nodiscard]] void* take(std::size_t bytes);
  void give_back(void* block, std::size_t bytes);
  void shrink_to(std::size_t bytes);
  [[nodiscard]] char* at(std::uint32_t offset) const;

  char* reserved_;
  Header* header_;                 // where the memory begins
  bool has_reused_large_ = false;  // a free block, since restore()
};

}  // namespace kvcluster::kv
