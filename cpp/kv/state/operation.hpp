// Execution contexts and dispatch for command handlers.
#pragma once

#include <cstdint>
#include <optional>

#include "base/ids.hpp"
#include "base/random.hpp"
#include "base/time.hpp"
#include "kv/codec/operation_spec.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/reply.hpp"
#include "kv/state/keyspace.hpp"

namespace kvcluster::kv {

class ScriptEffects;
class ScriptEngine;
class StateMachine;
class Users;

// Counts the random draws of one command or script. Reads and writes are counted separately,
// because followers replay only a script's writes and must draw the same numbers as the leader.
struct RandomDraws {
  std::uint64_t seed = 0;
  std::uint64_t reads = 0;
  std::uint64_t writes = 0;
  // Outside the log, `seed` alone may determine the draws, so that a rehearsal can predict them.
  bool is_fixed = false;
};

struct ReadContext {
  const Keyspace& keyspace;
  Index index;               // index of the last applied entry
  WallMillis now;            // cluster time, which determines whether a key has expired
  WallMillis ttl_now;        // used only to report TTLs; >= now
  std::int64_t wall_offset;  // Meta::wall_offset
  const Users& users;
  ScriptEngine* scripts;  // set for every operation that runs Lua
  RandomDraws& draws;
  // Null while an entry is being applied, because a partial state cannot be compared across nodes.
  const StateMachine* state;
  Database database = 0;
  bool uses_keys = true;  // if false, lookups do not protect keys from eviction

  [[nodiscard]] Meter& meter() const { return keyspace.meter(); }
  [[nodiscard]] KeyLookup find(BytesView key) const {
    KeyLookup lookup = keyspace.look_up(database, key, now);
    if (lookup.live && uses_keys) keyspace.usage().on_read(lookup.partition, key);
    return lookup;
  }
  [[nodiscard]] Partition partition() const { return keyspace.databases().partitions[database]; }
};

struct WriteContext {
  Keyspace& keyspace;
  // Determines whether a key has expired. Equals time(), except in an import batch, where it is 0.
  WallMillis now;
  std::int64_t& wall_offset;
  Users& users;
  ScriptEngine* scripts;  // set for every operation that runs Lua
  Index index;            // index of the entry, used as the revision of its writes
  RandomDraws& draws;
  ScriptEffects* effects = nullptr;  // collects the writes of a script
  bool needs_reply = true;           // if false, the handler may leave long values out of its reply
  Database database = 0;
  std::optional<WallMillis> import_time{};  // the cluster time, set only in an import batch

  [[nodiscard]] bool is_import() const { return import_time.has_value(); }
  // Returns the cluster time, for timestamps and relative TTLs.
  [[nodiscard]] WallMillis time() const { return import_time.value_or(now); }
  [[nodiscard]] Meter& meter() const { return keyspace.meter(); }
  [[nodiscard]] KeyLookup find(BytesView key) const {
    KeyLookup lookup = keyspace.find(database, key, now);
    if (lookup.live) keyspace.usage().on_write(lookup.partition, key);
    return lookup;
  }
  [[nodiscard]] ReadContext read_context() const {
    return {keyspace, index, now, time(), wall_offset, users, scripts, draws, nullptr, database};
  }
};

// Runs and meters the handler of a decoded request in the request's database. A write also emits
// keyspace notifications and is recorded in `effects`. The first overload requires a read.
[[nodiscard]] Reply call_handler(ReadContext context, const Request& request);
[[nodiscard]] Reply call_handler(WriteContext&& context, const Request& request);

// --- functions shared by handlers ---

[[nodiscard]] inline bool is_wrong_type(const KeyLookup& lookup) {
  return lookup.live && !is_string(lookup.record.type);
}
[[nodiscard]] Reply wrong_type();
// Returns a generator for commands with random results. Within a log entry, it produces the same
// sequence on every node.
[[nodiscard]] Random make_random(const ReadContext& context);
[[nodiscard]] Random make_random(const WriteContext& context);

}  // namespace kvcluster::kv
