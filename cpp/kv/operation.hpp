// What an operation of the log is: one row each, beside the function that runs it. A row tells the
// form of its requests, which every decoder checks before the state machine trusts them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

#include "base/ids.hpp"
#include "base/random.hpp"
#include "base/time.hpp"
#include "kv/keyspace.hpp"
#include "kv/reply.hpp"
#include "kv/request_format.hpp"

namespace kvcluster::kv {

class Effects;
class Scripts;
class StateMachine;
class Users;

// Counts the random draws of one command or script. Reads and writes are counted separately,
// because followers repeat only the writes of a script and must draw the same numbers as the
// leader.
struct Draws {
  std::uint64_t seed = 0;
  std::uint64_t reads = 0;
  std::uint64_t writes = 0;
};

struct Reading {
  const Keyspace& keyspace;
  Index index;              // of the newest entry in the state
  WallMillis now;           // cluster time: what is due by it is missing
  WallMillis shown_now;     // for TTL only; not before `now`
  std::int64_t wall_ahead;  // Meta::wall_ahead
  const Users& users;
  Scripts& scripts;
  Draws& draws;
  // nullptr in the middle of an entry, when there is no state that another node could compare.
  const StateMachine* state;
  Database database = 0;

  [[nodiscard]] Meter& meter() const { return keyspace.meter(); }
  [[nodiscard]] Slot find(BytesView key) const { return keyspace.look_up(database, key, now); }
  [[nodiscard]] Partition partition() const { return keyspace.partition_of(database); }
};

struct Writing {
  Keyspace& keyspace;
  WallMillis now;  // cluster time
  std::int64_t& wall_ahead;
  Users& users;
  Scripts& scripts;
  Index index;  // of the entry: the revision of what it writes
  Draws& draws;
  Effects* effects = nullptr;  // collects the writes of a script
  Database database = 0;

  [[nodiscard]] Meter& meter() const { return keyspace.meter(); }
  [[nodiscard]] Slot find(BytesView key) const { return keyspace.find(database, key, now); }
  [[nodiscard]] Reading reading() const {
    return {keyspace, index, now, now, wall_ahead, users, scripts, draws, nullptr, database};
  }
  // Puts a string in the place of what the slot holds; a time that is over erases it.
  void put(const Slot& slot, BytesView value, WallMillis expire_at_ms) const;
};

// How many arguments a request has, and which of them are keys.
struct RequestArgs {
  std::uint32_t least = 1;
  std::uint32_t most = 1;
  KeyPositions keys = KeyPositions::kFirst;
  std::uint8_t peeked = 0;  // without keys: the argument that may name one; 0: none
};
inline constexpr std::uint32_t kAnyCount = UINT32_MAX;
inline constexpr RequestArgs kNoArgs = {0, 0, KeyPositions::kNone};
inline constexpr RequestArgs kOneKey = {};
inline constexpr RequestArgs kKeyAndValue = {2, 2, KeyPositions::kFirst};
inline constexpr RequestArgs kKeyAndValues = {2, kAnyCount, KeyPositions::kFirst};
inline constexpr RequestArgs kKeyAndAnyValues = {1, kAnyCount, KeyPositions::kFirst};
inline constexpr RequestArgs kTwoKeys = {2, 2, KeyPositions::kEvery};
inline constexpr RequestArgs kManyKeys = {1, kAnyCount, KeyPositions::kEvery};
// A script or a function, its user, and then what it is given: first its keys, if it has any.
inline constexpr RequestArgs kScriptArgs = {2, kAnyCount, KeyPositions::kNone, 2};
inline constexpr RequestArgs kPairs = {2, kAnyCount, KeyPositions::kEverySecond};

// How a write reaches the log.
enum class Path : std::uint8_t {
  kEvaluated,    // after a dry run
  kDirectAlone,  // directly, except in a transaction, which could multiply its cost
  kDirect,       // directly: its cost is proportional to its size
};
inline Path evaluated(const Request& /*request*/) { return Path::kEvaluated; }
inline Path direct_alone(const Request& /*request*/) { return Path::kDirectAlone; }
inline Path direct(const Request& /*request*/) { return Path::kDirect; }
// Requires: the first number of the request is the count.
inline Path path_of_pop(const Request& request) {
  return request.numbers[0] <= 1 ? Path::kDirectAlone : Path::kEvaluated;
}

struct OperationSpec {
  Operation number;
  // What runs it: one of the two.
  Reply (*read)(const Reading&, const Request&) = nullptr;
  Reply (*write)(const Writing&, const Request&) = nullptr;
  Path (*path)(const Request&) = evaluated;
  // It is logged as its effects, even if it is a read inside a transaction. It may change the state
  // only through run_request().
  bool runs_lua = false;
  RequestArgs args = kOneKey;
  std::uint8_t item = 0;     // the argument that names a field or a member of the key; 0: none
  std::uint8_t numbers = 0;  // how many
  std::uint8_t flags = 0;    // those allowed
  // What the members above cannot say; nullptr: nothing more.
  bool (*fits)(const Request&) = nullptr;
  // RequestInfo::values; nullptr: none.
  std::size_t (*values)(const Request&) = nullptr;
  // Of a write that may block: the type that it takes elements from; or else whether it would
  // answer anything but nil.
  std::optional<RecordType> pops{};
  bool (*is_ready)(const Reading&, const Request&) = nullptr;
};

inline std::size_t one_value(const Request& /*request*/) { return 1; }
inline std::size_t one_each(const Request& request) { return request.args.size(); }
inline std::size_t whole_reply(const Request& /*request*/) { return RequestInfo::kWholeReply; }

// nullptr: there is none of this number that a plain request may have.
[[nodiscard]] const OperationSpec* find_operation(Operation operation);

// Runs a decoded request in its database. Requires of the first: the request only reads.
[[nodiscard]] Reply run_request(Reading reading, const Request& request);
[[nodiscard]] Reply run_request(Writing&& writing, const Request& request);

// A command of this operation may take memory: Command::kDenyOom.
[[nodiscard]] bool needs_room(Operation operation);

// --- what the functions share ---

[[nodiscard]] inline bool is_wrong_type(const Slot& slot) {
  return slot.live && !is_string(slot.record.type);
}
[[nodiscard]] Reply wrong_type();
// For commands that answer by chance. Inside an entry every node draws the same.
[[nodiscard]] Random random_of(const Reading& reading);
[[nodiscard]] Random random_of(const Writing& writing);

}  // namespace kvcluster::kv
