// The clients blocked on this node, in one FIFO queue per key.
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "frontend/blocking/pop_turns.hpp"
#include "kv/commands/queue/blocking.hpp"
#include "kv/reply.hpp"

namespace kvcluster::kv {
class StateMachine;
}

namespace kvcluster::frontend {

// Returns how many waiters may try to consume from `key`: one per element, or one for a stream,
// since a single consumer may take all entries. `state` may be nullptr.
[[nodiscard]] std::uint64_t available_elements(const kv::StateMachine* state,
                                               const kv::AwaitedKey& key);

class KeyWaits {
 public:
  // Appends the connection to the queue of each key. `deadline` is Instant::max() for no timeout.
  // Requires: the connection is not already waiting.
  void add(std::uint64_t connection, std::vector<kv::AwaitedKey> keys, Instant deadline);
  // Keeps the position in the queues. Requires: the connection is waiting.
  void set_deadline(std::uint64_t connection, Instant deadline);
  // Has no effect if the connection is not waiting.
  void remove(std::uint64_t connection);

  // Marks the queues of a key as ready for serve().
  void key_changed(kv::Database database, BytesView key);
  // Marks the connection's queues as ready once index `from` is applied locally. An older state
  // would still show elements that have been popped. Requires: contains(connection).
  void mark_ready(std::uint64_t connection, Index from = {});
  void mark_all_ready();

  // Calls `wake` on the waiters of each ready queue until the available elements are claimed. All
  // waiters on a stream are visited, since reads consume nothing. `may_take` is false once no
  // unclaimed element remains. `wake` returns true if the waiter has claimed an element, and may
  // remove waiters.
  using CountAvailable = std::function<std::uint64_t(const kv::AwaitedKey& key)>;
  using WakeCallback = std::function<bool(std::uint64_t connection, bool may_take)>;
  void serve(Index applied, const CountAvailable& count_available, const WakeCallback& wake);
  [[nodiscard]] bool has_ready() const { return !ready_.empty(); }
  [[nodiscard]] PopTurns& turns() { return turns_; }

  // CLIENT UNBLOCK. The wait ends with `reply` after the current command.
  void request_unblock(std::uint64_t connection, kv::Reply reply) {
    unblocks_.emplace_back(connection, std::move(reply));
  }
  [[nodiscard]] auto take_unblocks() { return std::exchange(unblocks_, {}); }

  [[nodiscard]] std::size_t size() const { return waits_.size(); }
  [[nodiscard]] bool empty() const { return waits_.empty(); }
  [[nodiscard]] std::size_t key_count() const { return queues_.size(); }
  [[nodiscard]] bool contains(std::uint64_t connection) const {
    return waits_.contains(connection);
  }
  [[nodiscard]] std::size_t queue_length(const kv::AwaitedKey& key) const;
  [[nodiscard]] std::vector<std::uint64_t> all() const;
  // Returns the connections that have timed out. Each is returned only once.
  [[nodiscard]] std::vector<std::uint64_t> take_timed_out(Instant now);
  // Returns Instant::max() if no waiter has a deadline.
  [[nodiscard]] Instant next_deadline() const;

 private:
  struct Wait {
    std::vector<kv::AwaitedKey> keys;
    Instant deadline;
    std::uint64_t ticket = 0;
  };
  using Queue = std::map<std::uint64_t, std::uint64_t>;  // connections by ticket

  void serve_queue(const kv::AwaitedKey& key, std::uint64_t remaining, const WakeCallback& wake);

  std::vector<std::pair<std::uint64_t, kv::Reply>> unblocks_;
  std::uint64_t last_ticket_ = 0;
  std::map<std::uint64_t, Wait> waits_;  // by connection
  std::map<kv::AwaitedKey, Queue> queues_;
  std::map<kv::AwaitedKey, Index> ready_;  // ready once this index is applied
  std::set<std::pair<Instant, std::uint64_t>> by_deadline_;
  PopTurns turns_;
};

}  // namespace kvcluster::frontend
