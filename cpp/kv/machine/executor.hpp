// Runs requests against a keyspace: plain commands, transactions and KV.ONCE. A dry run
// (evaluation.hpp) uses the same steps as applying an entry, so both reach the same reply and data.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <optional>
#include <utility>

#include "base/check.hpp"
#include "kv/codec/command_entry.hpp"
#include "kv/state/operation.hpp"
#include "kv/state/read_time.hpp"

namespace kvcluster::kv {

// Returns the result of decoding a request that has passed inspect_request().
template <typename T>
[[nodiscard]] T validated(Result<T> decoded) {
  KV_CHECK(decoded, "a request must be validated before it runs");
  return *std::move(decoded);
}

// Returns the error for a request that has exceeded a limit.
[[nodiscard]] Reply abort_error(BytesView request, BytesView cause, LimitKind limit);

class Executor {
 public:
  // Garbage collection budgets of an ordinary entry and a purge entry, in record_cost() units. Each
  // entry also frees twice the cost of its writes. All nodes must use the same values.
  static constexpr std::uint64_t kEntryBudget = 1U << 10U;
  static constexpr std::uint64_t kPurgeBudget = 1U << 20U;

  // `time` is the cluster time, and `wall_offset` is wall clock time minus cluster time (meta.hpp).
  // All arguments must outlive the executor.
  Executor(Keyspace& keyspace, Users& users, WallMillis& time, std::int64_t& wall_offset)
      : keyspace_(keyspace), users_(users), time_(time), wall_offset_(wall_offset) {}

  // Advances the time, runs the request without limits, and frees garbage.
  // See StateMachine::apply() for `needs_reply`. Requires: the request does not run Lua.
  Reply run_entry(Index index, const CommandEntry& entry, bool needs_reply);
  // Runs a read or a read-only transaction under `limits`. See StateMachine::read(), and
  // ReadContext for `applied` and `state`.
  Reply read(Index applied, const StateMachine* state, BytesView encoded, const ReadTime& time,
             const Limits& limits, ScriptEngine* scripts);

  // --- the steps of an entry ---

  using Run = absl::FunctionRef<Reply(BytesView request)>;

  void begin_entry(Index index, const CommandEntry& entry, bool needs_reply);
  void end_entry(const CommandEntry& entry);
  // Removes the request's StreamTag and AclCheck. Returns an error if it must be refused.
  [[nodiscard]] std::optional<Reply> admit(BytesView& request);
  // Returns the context for the command's handler, without a script engine.
  [[nodiscard]] WriteContext begin_command();

  // Returns the key of the session, or nullopt if its user has been deleted.
  [[nodiscard]] std::optional<Bytes> session_of(const OnceRequest& once) const;
  // Returns nullopt if the request is new.
  [[nodiscard]] std::optional<Reply> reply_to_duplicate(BytesView session, const OnceRequest& once);
  // Runs the enclosed request and saves its reply.
  Reply run_in_session(BytesView session, const OnceRequest& once, Run run);

  [[nodiscard]] bool watched_key_changed(const TransactionRequest& transaction) const;
  // Runs the commands of a transaction, and returns the array of their replies.
  Reply run_each(const TransactionRequest& transaction, Run run);

  [[nodiscard]] Keyspace& keyspace() { return keyspace_; }
  // Whether admit() has refused the last request because of its epoch.
  [[nodiscard]] bool is_fenced() const { return is_fenced_; }
  [[nodiscard]] bool in_session() const { return in_session_; }
  // Of the current entry's write in a session, or of the earlier write whose reply it repeats.
  [[nodiscard]] const Deadlines& session_deadlines() const { return session_deadlines_; }

 private:
  Reply apply(BytesView encoded);
  Reply apply_once(const OnceRequest& once);
  Reply apply_transaction(const TransactionRequest& transaction);
  Reply apply_command(BytesView encoded);
  Reply read_transaction(const ReadContext& context, BytesView encoded) const;

  Keyspace& keyspace_;
  Users& users_;
  WallMillis& time_;
  std::int64_t& wall_offset_;

  Index index_;  // index of the current entry
  std::uint64_t write_cost_before_ = 0;
  std::uint64_t position_ = 0;  // position of the current command in its transaction
  bool in_session_ = false;     // the current command is inside KV.ONCE
  Deadlines session_deadlines_;
  bool needs_reply_ = true;
  bool is_fenced_ = false;
  RandomDraws write_draws_;  // of the current command
  RandomDraws read_draws_;   // shared by all reads that bypass the log
};

}  // namespace kvcluster::kv
