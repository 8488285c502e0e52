// The libraries of FUNCTION LOAD, as a part of the replicated state.
//
// Invariant: no two functions have names that differ only in case.
// Invariant: all libraries together load within the bound of one script. So a restarted node loads
// them without a stall, and FUNCTION RESTORE takes whatever FUNCTION DUMP made.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/keyspace.hpp"
#include "kv/script/interpreter.hpp"
#include "kv/script/library.hpp"

namespace kvcluster::kv {

// What becomes of existing libraries when others are added. Written to disk.
enum class LoadPolicy : std::uint8_t { kAppend = 0, kReplace = 1, kFlush = 2 };

class Functions {
 public:
  using Libraries = std::map<Bytes, Library, std::less<>>;

  explicit Functions(Keyspace& keyspace) : keyspace_(keyspace) {}

  [[nodiscard]] const Libraries& libraries() const { return libraries_; }
  [[nodiscard]] std::size_t count() const { return functions_.size(); }
  // In any case; nullptr: there is none. Valid until the next change.
  [[nodiscard]] const Program* find(BytesView name) const;

  // Adds all or none. Errors: kInvalidArgument, kLimitExceeded, with the text of the reply.
  [[nodiscard]] Status add(Libraries added, LoadPolicy policy);
  // False: there is no such library.
  bool remove(BytesView library);
  void flush();
  // After a restore: reads them from the table.
  void restore();

 private:
  [[nodiscard]] Status check_names(const Libraries& added, LoadPolicy policy) const;
  [[nodiscard]] Status check_size(const Libraries& added, LoadPolicy policy) const;
  void index(Library library);

  Keyspace& keyspace_;
  Libraries libraries_;
  std::map<Bytes, Program, std::less<>> functions_;  // by name in lower case
  std::uint64_t steps_ = 0;                          // of all libraries
};

}  // namespace kvcluster::kv
