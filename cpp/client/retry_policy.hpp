// Decides when and where a client sends and retries a command. The Python client follows the same
// rules, and both are tested against tests/data/retry.txt.
//
// The policy is deterministic and performs no I/O. Thread-safety: not thread-safe.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <variant>

#include "base/result.hpp"
#include "base/time.hpp"
#include "client/directory.hpp"
#include "kv/reply.hpp"

namespace kvcluster::client {

struct Timeouts {
  Duration call = std::chrono::seconds(5);  // total for all attempts
  // Timeout for an attempt that can be retried on another node, so that a hung node does not use up
  // the whole `call` timeout. A large command gets one more such period for every 256 KiB, up to
  // half of the remaining time.
  Duration attempt = std::chrono::seconds(1);
};

enum class CommandKind : std::uint8_t {
  kRead,
  kWrite,      // a retry could apply it twice
  kWriteOnce,  // wrapped in KV.ONCE, so retries are deduplicated
  kScript,     // a kWrite that can return any error, even after it has written
};

// Instructs the caller to send the command to directory.current().
struct Attempt {
  Duration connect_timeout{};  // nothing is sent until the connection is established
  Duration total_timeout{};    // includes connecting
};

// Instructs the caller to sleep for a random 50% to 100% of `max_delay`. The jitter keeps clients
// from retrying simultaneously.
struct Pause {
  Duration max_delay{};
};

// The retry state of one command.
class RetriedCall {
 public:
  // A Result completes the call. It may hold an error reply.
  // Errors: kUnavailable if the command was not applied, kTimeout if its outcome is unknown.
  using Step = std::variant<Attempt, Pause, Result<kv::Reply>>;

  // `bytes` is the total size of the arguments. Requires: `directory` outlives this object.
  RetriedCall(CommandKind kind, std::size_t bytes, Timeouts timeouts, Directory& directory,
              Instant now);

  [[nodiscard]] Step next(Instant now);

  // Report the outcome of the last Attempt. `sent` is true if any bytes may have been sent.
  void on_reply(kv::Reply reply, Instant now);
  // Requires: is_final_in_handshake() is true for the error.
  void on_handshake_error(kv::Reply reply) { reject_attempt(std::move(reply)); }
  void on_connection_error(const std::string& reason, bool sent, Instant now);

 private:
  void handle_error(kv::Reply reply, Instant now);
  void handle_script_error(kv::Reply reply);
  void reject_attempt(kv::Reply reply);
  void mark_outcome_unknown(const std::string& reason);
  void finish(Result<kv::Reply> result) { next_ = std::move(result); }
  void pause(Instant now);
  [[nodiscard]] bool is_out_of_time(Instant now) const;
  [[nodiscard]] bool is_idempotent() const {
    return kind_ == CommandKind::kRead || kind_ == CommandKind::kWriteOnce;
  }
  [[nodiscard]] std::string failure_reason() const;

  CommandKind kind_;
  std::size_t bytes_;
  Timeouts timeouts_;
  Directory& directory_;
  Instant deadline_;
  Step next_ = Attempt{};  // next() fills in the timeouts
  Instant attempt_start_;
  std::string error_reply_;                           // the last error reply and its sender
  std::map<Address, std::string> connection_errors_;  // the last error for each node
  bool maybe_applied_ = false;
  Duration refusal_time_{};  // latency of the last refusal, plus a margin
  int pauses_ = 0;
  int redirections_ = 0;
};

}  // namespace kvcluster::client
