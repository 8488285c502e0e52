// The storage interface of the state machine: an ordered map of byte strings, divided into separate
// spaces. It is implemented by MapTable (in memory, for tests and the simulator) and by
// LayeredTable in storage/ (a memtable over an LMDB checkpoint).
#pragma once

#include <absl/functional/function_ref.h>

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <stdexcept>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/table/space.hpp"

namespace kvcluster::kv {

// Keys are 1 to 511 bytes long (LMDB's limit) and are compared as unsigned bytes. table_key.hpp
// maps client keys of any length to table keys.
inline constexpr std::size_t kMaxKeyBytes = 511;

// Thrown by any access to a table that meets a record with a wrong checksum. The interrupted
// operation may have been half done, so the owner must discard the table and the state machine.
class CorruptRecord : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

// Calls `work`, which returns a Result, and converts CorruptRecord to the error kCorruption.
[[nodiscard]] auto catch_corruption(const auto& work) -> decltype(work()) {
  try {
    return work();
  } catch (const CorruptRecord& corrupt) {
    return fail(ErrorCode::kCorruption, corrupt.what());
  }
}

// Thrown during a rehearsal (machine/rehearsal.hpp) by an access that would wait for the disk.
class ColdRecord : public std::exception {};

// Calls `work`, and returns false if ColdRecord ended it. A rehearsal then continues with work that
// does not depend on the record, so that many reads are in flight.
bool skip_if_cold(const auto& work) {
  try {
    work();
    return true;
  } catch (const ColdRecord&) {
    return false;
  }
}

class Table {
 public:
  virtual ~Table() = default;

  // The view is valid until the next non-const call.
  [[nodiscard]] virtual std::optional<BytesView> get(Space space, BytesView key) const = 0;
  virtual void put(Space space, BytesView key, BytesView value) = 0;

  // An in-place update of a value.
  struct Edit {
    std::size_t new_size;
    std::size_t capacity;  // space to reserve for growth; at least the old and the new size
    absl::FunctionRef<void(char* value)> write;
  };
  // Returns false, without modifying anything, if the value cannot be edited in place. The caller
  // must then write the whole value.
  [[nodiscard]] virtual bool edit(Space space, BytesView key, const Edit& edit) = 0;

  // Does nothing if the key is absent.
  virtual void erase(Space space, BytesView key) = 0;

  // Visits in ascending order from the first key >= `from` until the visitor returns false. The
  // views are valid during the visit only; the visitor must not change the table.
  using Visitor = std::function<bool(BytesView key, BytesView value)>;
  virtual void scan(Space space, BytesView from, const Visitor& visitor) const = 0;

  // Hints that `keys` will be read soon. An in-memory table prefetches them together, so that their
  // cache misses overlap. Affects only performance.
  virtual void prefetch(Space /*space*/, std::span<const BytesView> /*keys*/) const {}
  // Recommended number of keys per call. Small enough that the whole batch stays in the CPU cache.
  static constexpr std::size_t kPrefetchBatchSize = 32;

  // Returns false if the access would wait for the disk, and then starts that read in the
  // background. The answer is a hint, on which no result may depend (machine/rehearsal.hpp).
  enum class Access : std::uint8_t { kGet, kErase };
  [[nodiscard]] virtual bool request(Space /*space*/, BytesView /*key*/, Access /*access*/) const {
    return true;
  }
  // Like scan(), but where that would wait for the disk, starts the read and returns false.
  [[nodiscard]] virtual bool try_scan(Space space, BytesView from, const Visitor& visitor) const {
    scan(space, from, visitor);
    return true;
  }

  // Removes all records of the spaces that do not survive a flush (space.hpp).
  virtual void clear() = 0;

 protected:
  Table() = default;
  Table(const Table&) = default;
  Table& operator=(const Table&) = default;
};

}  // namespace kvcluster::kv
