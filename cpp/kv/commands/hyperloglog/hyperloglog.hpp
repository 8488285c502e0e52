// A sketch that estimates the number of distinct elements with a standard error of 0.81%. The hash
// function, estimator and string encoding match Redis (docs/internals/format.md).
//
// Thread-safety: not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/result.hpp"

namespace kvcluster::kv {

class HyperLogLog {
 public:
  static constexpr std::size_t kIndexBits = 14;
  static constexpr std::size_t kRegisters = std::size_t{1} << kIndexBits;
  static constexpr std::size_t kRegisterBits = 6;
  static constexpr std::size_t kRegisterBytes = kRegisters * kRegisterBits / 8;
  static constexpr std::size_t kHeaderBytes = 16;
  // Maximum size that encode() produces.
  static constexpr std::size_t kDenseBytes = kHeaderBytes + kRegisterBytes;
  // Maximum size that decode() accepts. A run takes at most two bytes.
  static constexpr std::size_t kMaxValidBytes = kHeaderBytes + 2 * kRegisters;

  // Errors: kInvalidArgument, with the error reply as its context.
  [[nodiscard]] static Result<HyperLogLog> decode(BytesView stored);
  [[nodiscard]] Bytes encode() const;

  // Returns true if the sketch changed.
  bool add(BytesView element);
  // Like decode(), add() and encode(), but edits the sparse string `stored` without expanding it.
  // Returns nullopt, and changes nothing, unless the element is a no-op or only splits a run of
  // zeros.
  [[nodiscard]] static std::optional<bool> add_to_sparse(Bytes& stored, BytesView element);
  void merge(const HyperLogLog& other);
  [[nodiscard]] std::int64_t estimate() const;
  // Like decode() followed by estimate(), but does not expand a sparse string.
  [[nodiscard]] static Result<std::int64_t> estimate(BytesView stored);

 private:
  [[nodiscard]] unsigned get(std::size_t index) const;
  // Raises a register to at least `value`. Returns true if the register changed.
  bool raise(std::size_t index, unsigned value);
  // Returns the first nonzero register at or after `index`, or kRegisters if there is none.
  [[nodiscard]] std::size_t next_nonzero(std::size_t index) const;
  // Returns false if the registers do not fit the sparse encoding.
  [[nodiscard]] bool encode_runs(Bytes& out) const;

  // The dense encoding plus one byte of padding, because each register access reads two bytes.
  Bytes registers_ = Bytes(kRegisterBytes + 1, '\0');
  bool dense_ = false;  // a dense string never becomes sparse again
};

}  // namespace kvcluster::kv
