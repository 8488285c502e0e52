// Runs requests against a keyspace: plain commands, transactions and KV.ONCE. Applying an entry and
// evaluating it in a dry run take the same steps here, so both reach the same reply and data.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>

#include "kv/codec/command_entry.hpp"
#include "kv/state/operation.hpp"
#include "kv/state/read_time.hpp"

namespace kvcluster::kv {

// The result of a dry run of one request.
struct Evaluation {
  Bytes request;  // to be logged in place of the original
  Reply reply;
  bool aborted = false;  // a limit was exceeded, and `request` holds only the error

  // The change of DataSizes, in bytes. Garbage counts as freed up to the size of what the request
  // wrote, because each entry collects that much.
  std::int64_t growth = 0;
  std::int64_t key_growth = 0;  // the change of DataSizes::keys alone
  bool denies_oom = false;      // Redis would refuse the request above maxmemory
};

class Executor {
 public:
  // Garbage collection budgets of an ordinary entry and a purge entry, in record_cost() units. Each
  // entry also frees twice the cost of its writes. All nodes must use the same values.
  static constexpr std::uint64_t kEntryBudget = 1U << 10U;
  static constexpr std::uint64_t kPurgeBudget = 1U << 20U;

  // `time` is the cluster time, and `wall_offset` is wall clock time minus cluster time (meta.hpp).
  // All arguments must outlive the executor.
  Executor(Keyspace& keyspace, Users& users, WallMillis& time, std::int64_t& wall_offset,
           ScriptEngine* scripts = nullptr)
      : keyspace_(keyspace),
        users_(users),
        scripts_(scripts),
        time_(time),
        wall_offset_(wall_offset) {}

  // Advances the time, runs the request without limits, and frees garbage.
  // See StateMachine::apply() for `needs_reply`. Requires: the request does not run Lua.
  Reply run_entry(Index index, const CommandEntry& entry, bool needs_reply);
  // Like run_entry(), but enforces `limits`. An abort leaves the keyspace inconsistent.
  // Requires: the keyspace is the throwaway copy of a DryRun.
  Evaluation evaluate_entry(Index index, const CommandEntry& entry, const Limits& limits);
  // Runs a read or a read-only transaction under `limits`. See StateMachine::read().
  Reply read(const StateMachine& state, BytesView encoded, const ReadTime& time,
             const Limits& limits, ScriptEngine* scripts);

 private:
  void begin_entry(Index index, const CommandEntry& entry);
  void end_entry(const CommandEntry& entry);
  void check_size(BytesView logged) const;

  // In a dry run, these append the form of the request that will be logged to `logged`. Otherwise
  // `logged` is nullptr.
  Reply dispatch(BytesView encoded, Bytes* logged);
  Reply run_once(BytesView encoded, Bytes* logged);
  Reply run_transaction(BytesView encoded, Bytes* logged);
  Reply run_command(BytesView encoded, Bytes* logged);

  Reply read_transaction(const ReadContext& context, BytesView encoded) const;
  [[nodiscard]] bool watched_key_changed(const TransactionRequest& transaction) const;

  Keyspace& keyspace_;
  Users& users_;
  ScriptEngine* scripts_;  // only in a dry run
  WallMillis& time_;
  std::int64_t& wall_offset_;

  Index index_;  // index of the current entry
  std::uint64_t write_cost_before_ = 0;
  std::uint64_t position_ = 0;          // position of the current command in its transaction
  std::size_t logged_reply_bytes_ = 0;  // total for the request being evaluated
  bool in_session_ = false;             // the current command is inside KV.ONCE
  bool needs_reply_ = true;
  bool denies_oom_ = false;  // see Evaluation
  RandomDraws read_draws_;   // shared by all reads that bypass the log
};

}  // namespace kvcluster::kv
