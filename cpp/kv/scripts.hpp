// A node's cache for running scripts: interpreters, and the compiled rights of users. It holds no
// replicated state. Entries are keyed by content, so reads and dry runs share one cache.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <cstddef>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <utility>

#include "base/bytes.hpp"
#include "kv/script/interpreter.hpp"
#include "kv/users.hpp"

namespace kvcluster::kv {

class UserRights;

class Scripts {
 public:
  // The least recently used interpreters are evicted beyond either bound.
  static constexpr std::size_t kMaxInterpreters = 1000;
  static constexpr std::size_t kMaxHeapBytes = std::size_t{64} << 20U;

  using Loader = absl::FunctionRef<Status(Interpreter&)>;
  // Calls `use` with the user's interpreter for the source code that `id` identifies. A new
  // interpreter is passed to `load` first. If either throws, the interpreter is discarded.
  [[nodiscard]] Reply run(BytesView user, BytesView id, Loader load,
                          absl::FunctionRef<Reply(Interpreter&)> use);
  // Discards the interpreters of all users for `id`.
  void evict(BytesView id);

  // Returns nullptr if there is no such user.
  [[nodiscard]] std::shared_ptr<const UserRights> rights_of(
      const std::shared_ptr<const UserMap>& users, BytesView name);

 private:
  struct CacheEntry {
    Bytes user;
    Bytes id;
    Interpreter interpreter;
    std::size_t heap_bytes = 0;  // after its last run
  };
  using Entries = std::list<CacheEntry>;
  using Key = std::pair<BytesView, BytesView>;  // views of an entry's user and id

  void erase(Entries::iterator entry);

  Entries entries_;  // least recently used first
  absl::flat_hash_map<Key, Entries::iterator> index_;
  std::size_t heap_bytes_ = 0;
  std::shared_ptr<const UserMap> users_;
  std::map<Bytes, std::shared_ptr<const UserRights>, std::less<>> rights_;  // compiled from users_
};

}  // namespace kvcluster::kv
