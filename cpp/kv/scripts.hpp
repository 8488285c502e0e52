// The scripts that the cluster knows, as a part of the replicated state: EVALSHA finds them on
// every node, after a failover and in a restored backup, too.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "kv/functions.hpp"
#include "kv/keyspace.hpp"
#include "kv/script_options.hpp"
#include "kv/users.hpp"

namespace kvcluster::kv {

class UserRights;

class Scripts {
 public:
  static constexpr std::size_t kMaxScriptBytes = std::size_t{1} << 20U;
  // Of all that SCRIPT LOAD has loaded: they stay until SCRIPT FLUSH.
  static constexpr std::ptrdiff_t kMaxLoadedBytes = std::ptrdiff_t{32} << 20U;
  static constexpr std::size_t kMaxLoaded = 50'000;  // from kLongValuesLevel on
  // Of those that EVAL brought so many stay, the newest.
  static constexpr std::size_t kMaxPassing = 500;
  static constexpr std::ptrdiff_t kMaxPassingBytes = std::ptrdiff_t{4} << 20U;

  explicit Scripts(Keyspace& keyspace);
  ~Scripts();
  Scripts(const Scripts&) = delete;
  Scripts& operator=(const Scripts&) = delete;

  struct Script {
    BytesView sha1;  // of its text, in small letters
    BytesView text;
    ScriptHead head;
  };
  // Valid until a change; nullopt: it is not known.
  [[nodiscard]] std::optional<Script> by_sha1(BytesView sha1) const;
  // In less time than SHA-1 takes.
  [[nodiscard]] std::optional<Script> by_text(BytesView text) const;
  [[nodiscard]] bool has(BytesView sha1) const { return known_.contains(sha1); }
  // Of EVAL. Requires of both: script_head() takes the text.
  void pass(BytesView sha1, BytesView text, Index index);
  // Of SCRIPT LOAD. False: there is no room for it.
  [[nodiscard]] bool load(BytesView sha1, BytesView text, Index index);
  void flush();
  // After a restore: those of the table.
  void restore();

  // What a user may do, by `users`; nullptr: there is none of this name. The object serves the next
  // script, too.
  [[nodiscard]] std::shared_ptr<const UserRights> rights_of(
      const std::shared_ptr<const UserMap>& users, BytesView name);

  // What runs them, made when it is needed first.
  [[nodiscard]] Interpreter& interpreter(FeatureLevel level);

  [[nodiscard]] Functions& functions() { return functions_; }

 private:
  struct Known {
    std::uint64_t index = 0;  // of the entry that brought it
    bool is_loaded = false;
    Bytes text{};
    ScriptHead head{};
  };
  using Iterator = std::map<Bytes, Known, std::less<>>::iterator;
  // Requires of both: it is not known.
  void add(BytesView sha1, Known known);
  void remember(BytesView sha1, Known known);
  void remove(Iterator script);

  Keyspace& keyspace_;
  std::map<Bytes, Known, std::less<>> known_;
  absl::flat_hash_map<BytesView, BytesView> by_text_;  // views into known_
  mutable std::optional<Script> last_;                 // found last, and likely asked for again
  std::ptrdiff_t loaded_bytes_ = 0;
  // By the index, and of one entry by name: the first is the next to go.
  std::set<std::pair<std::uint64_t, BytesView>> passing_;
  std::ptrdiff_t passing_bytes_ = 0;
  Functions functions_{keyspace_};
  std::unique_ptr<Interpreter> interpreter_;
  std::unique_ptr<Interpreter> older_interpreter_;  // below kFunctionsLevel
  std::shared_ptr<const UserMap> users_;
  std::map<Bytes, std::shared_ptr<const UserRights>, std::less<>> rights_;  // of some of them
};

}  // namespace kvcluster::kv
