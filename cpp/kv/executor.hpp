// Runs requests against a keyspace: plain commands, transactions and KV.ONCE. Applying an entry and
// evaluating it in a dry run take the same steps here, so both reach the same reply and data.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>

#include "kv/command_entry.hpp"
#include "kv/operation.hpp"

namespace kvcluster::kv {

// The result of a dry run of one request.
struct Evaluation {
  Bytes request;  // to be logged in place of the original
  Reply reply;
  bool aborted = false;  // it exceeded a limit, and `request` holds only the error
};

class Executor {
 public:
  // `time` and `wall_ahead`: see Meta. All arguments must outlive the executor.
  Executor(Keyspace& keyspace, Users& users, Scripts& scripts, WallMillis& time,
           std::int64_t& wall_ahead)
      : keyspace_(keyspace),
        users_(users),
        scripts_(scripts),
        time_(time),
        wall_ahead_(wall_ahead) {}

  // Runs an entry without limits. Requires: it runs no Lua.
  Reply apply(Index index, const CommandEntry& entry);
  // Runs an entry under `limits`. After an abort the keyspace is inconsistent.
  // Requires: the keyspace is a fork.
  Evaluation evaluate(Index index, const CommandEntry& entry, const Limits& limits);
  // Runs a read or a read-only transaction under `limits`. See StateMachine::read().
  Reply read(const StateMachine& state, BytesView encoded, WallMillis now, const Limits& limits);

 private:
  void begin_entry(Index index, const CommandEntry& entry);
  void end_entry();
  void purge();
  void check_size(BytesView logged) const;

  // In a dry run, these append the form of the request that will be logged to `logged`. Otherwise
  // `logged` is nullptr.
  Reply run(BytesView encoded, Bytes* logged);
  Reply run_once(BytesView encoded, Bytes* logged);
  Reply run_transaction(BytesView encoded, Bytes* logged);
  Reply run_command(BytesView encoded, Bytes* logged);

  Reply read_transaction(const Reading& reading, BytesView encoded) const;
  [[nodiscard]] bool watched_key_changed(const TransactionRequest& transaction) const;

  Keyspace& keyspace_;
  Users& users_;
  Scripts& scripts_;
  WallMillis& time_;
  std::int64_t& wall_ahead_;

  Index index_;                         // of the current entry
  std::uint64_t position_ = 0;          // of the current command in its transaction
  std::size_t logged_reply_bytes_ = 0;  // of the request that is being evaluated
  Draws read_draws_;                    // of all reads outside the log
};

}  // namespace kvcluster::kv
