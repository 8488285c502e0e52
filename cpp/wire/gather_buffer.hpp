// The bytes for a vectored write. Small payloads are copied, and large ones are only referenced.
//
// Thread-safety: none.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <vector>

#include "base/bytes.hpp"

namespace kvcluster::wire {

class GatherBuffer {
 public:
  // A reference keeps the payload's whole owner alive, which a smaller payload does not justify.
  static constexpr std::size_t kMinSharedBytes = 64U << 10U;

  [[nodiscard]] static bool shares(const Slice& payload) {
    return payload.size() >= kMinSharedBytes && payload.owner() != nullptr;
  }

  // Returns all bytes except the referenced ones. The caller may append to them or overwrite them.
  [[nodiscard]] Bytes& copied() { return copied_; }
  void append(const Slice& payload);
  // Requires: size() has had this value before.
  void truncate(std::size_t size);

  [[nodiscard]] std::size_t size() const { return copied_.size() + shared_bytes_; }
  // Passes the bytes from `offset` on to `visit`, in order and in pieces that are not empty.
  void for_each_piece(std::size_t offset, absl::FunctionRef<void(BytesView)> visit) const;

 private:
  struct Shared {
    std::size_t position;  // the payload precedes this byte of copied_
    Slice payload;
  };

  Bytes copied_;
  std::vector<Shared> shared_;
  std::size_t shared_bytes_ = 0;
};

}  // namespace kvcluster::wire
