// The commands that one connection has queued between MULTI and EXEC, and its watched keys.
//
// A transaction is replicated as one log entry, which includes the expected revision (log index of
// the last write) of each watched key. The outcome is therefore independent of the node that
// received the commands.
//
// Thread-safety: not thread-safe.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "kv/codec/request.hpp"
#include "kv/reply.hpp"

namespace kvcluster::frontend {

// The replies of local commands in a transaction, each with its position in the EXEC reply.
using LocalReplies = std::vector<std::pair<std::size_t, kv::Reply>>;

// The result of a PUBLISH. The frontend supplies it, because subscribers are not replicated state.
struct ReceiverCount {
  Bytes channel;
  bool is_sharded = false;
  std::size_t position = 0;  // in the EXEC reply
  std::int64_t receivers = 0;
};

class Transaction {
 public:
  [[nodiscard]] bool active() const { return active_; }
  [[nodiscard]] bool failed() const { return failed_; }
  void begin() { active_ = true; }
  // Whether the user may have lost a permission since MULTI.
  [[nodiscard]] bool revoked() const { return revoked_; }
  void mark_revoked() { revoked_ = active_; }
  // Makes EXEC fail and discards the queued commands. Has no effect outside MULTI.
  void mark_failed();

  void queue(Bytes encoded);
  void queue_local(kv::Reply reply);
  // Local commands run when they are queued. Adds the execution time of one, and returns the total,
  // which is zero once the transaction has failed.
  [[nodiscard]] Duration add_local_time(Duration elapsed);
  // Marks the last queued command as a PUBLISH.
  void add_receiver_count(ReceiverCount count);
  [[nodiscard]] std::vector<ReceiverCount> take_receiver_counts() {
    return std::move(receiver_counts_);
  }
  // The size of the queued commands, local replies and keys to track.
  [[nodiscard]] std::size_t request_bytes() const { return bytes_; }

  // Sets the database for subsequently queued commands.
  void select(kv::Database database) { selected_ = database; }
  [[nodiscard]] std::optional<kv::Database> selected() const { return selected_; }

  // Called for every command with arguments, even if it was rejected. A WATCH counts as failed
  // until it reaches watch(), so that no path to an error can leave the transaction unguarded.
  void on_command(BytesView name);
  // Completes a WATCH. If a key is already watched, the earlier revision is kept.
  void watch(std::vector<kv::Watched> keys);
  // Also forgets a failed WATCH.
  void unwatch();
  // Requires: no WATCH is waiting for its reply.
  [[nodiscard]] bool has_failed_watch() const;
  [[nodiscard]] std::span<const kv::Watched> watched() const { return watched_; }
  // Only the revisions and the expiry times may be changed.
  [[nodiscard]] std::span<kv::Watched> watched() { return watched_; }

  // Keys that CLIENT TRACKING starts to track at EXEC.
  void track_at_exec(BytesView key);
  [[nodiscard]] std::span<const Bytes> keys_to_track() const { return keys_to_track_; }

  // The number of queued commands.
  [[nodiscard]] std::size_t size() const { return encoded_.size() + local_replies_.size(); }
  [[nodiscard]] std::span<const Bytes> encoded_commands() const { return encoded_; }
  [[nodiscard]] LocalReplies take_local_replies() { return std::move(local_replies_); }
  // Replaces each local reply with an encoded command that returns the same reply. The state
  // machine then produces the complete EXEC reply and saves it in the client's session, so that
  // KV.ONCE ABORT can return it on another connection.
  void encode_local_replies(BytesView user, FeatureLevel level);

  // Memory used by the queued commands and watched keys.
  [[nodiscard]] std::size_t memory_bytes() const { return queued_bytes() + watched_bytes_; }
  [[nodiscard]] std::size_t queued_bytes() const;
  [[nodiscard]] std::size_t watched_bytes() const { return watched_bytes_; }

 private:
  bool active_ = false;
  bool failed_ = false;
  bool revoked_ = false;
  std::optional<kv::Database> selected_;
  std::vector<Bytes> keys_to_track_;
  std::size_t bytes_ = 0;
  std::vector<Bytes> encoded_;
  LocalReplies local_replies_;
  Duration local_time_{};
  std::vector<ReceiverCount> receiver_counts_;
  std::size_t receiver_count_bytes_ = 0;
  std::vector<kv::Watched> watched_;
  absl::flat_hash_set<std::pair<kv::Database, Bytes>> watched_keys_;
  std::size_t watched_bytes_ = 0;
  std::uint64_t incomplete_watches_ = 0;
};

// Whether the command is `KV.ONCE client sequence EXEC`.
[[nodiscard]] bool is_exec_in_session(std::span<const BytesView> args);

// Builds the EXEC reply by inserting `local` into `applied`, the replies of the data commands.
// Returns `applied` unchanged if it is not an array, such as nil or an error.
[[nodiscard]] kv::Reply merge_replies(kv::Reply applied, LocalReplies local);
// Replaces the placeholder result of each PUBLISH in an EXEC reply.
[[nodiscard]] kv::Reply with_receiver_counts(kv::Reply reply,
                                             std::span<const ReceiverCount> counts);

}  // namespace kvcluster::frontend
