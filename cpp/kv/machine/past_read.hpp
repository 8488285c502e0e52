// Runs a read on the state just before an applied write, and at that write's time. A stream needs
// that after a move, because its reads must take effect before its next write.
//
// The read sees the present table with the old versions on top. If those have been displaced, it
// still succeeds if the revisions of its keys show that they are unchanged.
//
// Thread-safety: none; one owner.
#pragma once

#include <array>
#include <cstdint>

#include "kv/acl/users.hpp"
#include "kv/machine/meta.hpp"
#include "kv/state/keyspace.hpp"
#include "kv/state/old_versions.hpp"

namespace kvcluster::kv {

class ScriptEngine;

class PastReads {
 public:
  // All arguments must outlive this object.
  PastReads(const Table& table, Keyspace& keyspace, const StateChecksum& hash, Users& users,
            const Meta& meta)
      : table_(table), keyspace_(keyspace), hash_(hash), users_(users), meta_(meta) {
    keyspace.records().set_old_versions(&versions_);
  }
  PastReads(const PastReads&) = delete;
  PastReads& operator=(const PastReads&) = delete;

  [[nodiscard]] OldVersions& versions() { return versions_; }
  // These two enclose each command entry.
  void begin_entry(Index index, bool is_proxied);
  void end_entry(Index index);
  // Called after the table was replaced.
  void restart();

  // Returns an error if the result is unknown. WATCH then gets revisions that make EXEC fail.
  [[nodiscard]] Reply read(Index write, BytesView request, const Limits& limits,
                           ScriptEngine* scripts);

 private:
  // The state outside the table that a read sees: the key counts, the time and the wall offset.
  using Numbers = std::array<std::uint64_t, kDatabases + 2>;

  [[nodiscard]] Numbers numbers() const;
  [[nodiscard]] Numbers numbers_before(Index write) const;
  [[nodiscard]] Reply run(Table& view, const Numbers& numbers, Index write, BytesView request,
                          const Limits& limits, ScriptEngine* scripts) const;

  const Table& table_;
  Keyspace& keyspace_;
  const StateChecksum& hash_;
  Users& users_;
  const Meta& meta_;
  OldVersions versions_;
  Numbers before_entry_{};  // valid while `versions_` is recording
  // The expiry of a field changes a hash, but not its revision.
  std::uint64_t expired_fields_ = 0;
  Index fields_expired_at_;
};

}  // namespace kvcluster::kv
