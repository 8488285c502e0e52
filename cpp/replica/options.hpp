// The settings of a replica, and the questions that it asks its driver.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "kv/machine/state_machine.hpp"
#include "kv/state/eviction_policy.hpp"
#include "kv/subscriber_view.hpp"
#include "raft/core.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::replica {

// Lets the simulator check that applying an entry gives the same result as the leader's trial
// execution of it (kv::DryRun). Must not call back into the replica.
class EntryObserver {
 public:
  virtual void on_evaluated(raft::EntryId entry, const kv::DryRun& dry_run,
                            const kv::Reply& reply) = 0;
  // `reply` is null if no client waits for it on this node.
  virtual void on_applied(raft::EntryId entry, const kv::Reply* reply) = 0;

 protected:
  ~EntryObserver() = default;
};

// How long the client of a connection waits for a leader.
enum class ClientWait : std::uint8_t {
  kHungUp,    // like kElection, but an outage or a failed request drops the rest of its pipeline
  kElection,  // Options::election_wait, for a client that can move to another node
  kOutage,    // Options::leader_wait, for a client that expects no command to fail
};

struct Options {
  raft::Config raft;
  raft::LogCacheOptions log_cache;
  kv::Limits limits;
  std::uint64_t max_data_bytes = 0;  // the quota until CONFIG SET stores one; 0 means none
  kv::EvictionSettings eviction;     // also overridden by CONFIG SET
  // Returns the other member's values of the last two fields, if it has recently reported them.
  std::function<std::optional<kv::QuotaSettings>(NodeId)> quota_of = [](NodeId) {
    return std::nullopt;
  };
  // Returns true if a stored value of this setting must evict no more than the node's own value.
  std::function<bool(BytesView name)> is_bound = [](BytesView) { return false; };
  std::size_t script_cache_bytes = 64U << 20U;
  const kv::SubscriberView* subscribers = nullptr;  // for scripts; must outlive the replica
  Bytes disabled_commands{};                        // for scripts
  // Returns true if a leader must hold new writes back until a checkpoint has finished.
  // Logged entries are still applied, so reads continue.
  std::function<bool()> writes_must_wait = [] { return false; };
  // Called before each entry is applied. Returns true to pause applying, because the changes that
  // are not in a checkpoint have used up their memory budget.
  std::function<bool()> apply_must_wait = [] { return false; };
  // Returns how often this thread has waited for a page of the checkpoint since the last call.
  std::function<std::uint64_t()> take_page_faults = [] { return std::uint64_t{0}; };
  std::function<Load()> load = [] { return Load{}; };
  // If true, a follower serves reads and forwards writes (--follower-mode proxy). Otherwise both
  // complete with kNotLeader, except for kv::encode_applied_index().
  bool forward_to_leader = true;
  // How long every command waits for a leader. Requires: election_wait <= leader_wait.
  Duration election_wait = std::chrono::milliseconds(600);
  // After this time without a leader, all commands complete with kNoLeader at once.
  Duration leader_wait = std::chrono::seconds(10);
  // How long an appended write waits for its commit before it completes with kUncertain.
  Duration request_timeout = std::chrono::milliseconds(5000);
  std::size_t max_pending_requests = 200'000;  // further requests fail with TRYAGAIN
  // Maximum total size of the writes appended in one iteration. Further writes wait in order for
  // later iterations. A single write that exceeds the limit is appended in an iteration of its own.
  std::size_t max_iteration_bytes = 32U << 20U;
  // Returns true if the reads of a connection must wait until its client has read earlier replies.
  std::function<bool(std::uint64_t connection)> has_unread_replies = [](auto) { return false; };
  // May make a system call, to find out whether the connection is closed or half-closed.
  std::function<ClientWait(std::uint64_t connection)> client_wait = [](auto) {
    return ClientWait::kElection;
  };
  // Returns false if nobody needs the reply to a local request. A read is then skipped, and the
  // reply to a write may be incomplete. The saved reply of a session is optional, because an error
  // can replace it.
  std::function<bool(std::uint64_t id, bool is_optional)> wants_reply = [](auto, auto) {
    return true;
  };
  // Returns true if clients of this node cache values. A follower then tries to apply a write
  // before it replies, because it learns only from the log which values to invalidate.
  std::function<bool()> has_tracking_clients = [] { return false; };
  // Used only for Completion::execution_time, so it affects no decision.
  std::function<Instant()> clock = [] { return Instant{}; };
  // Soft limit on the replies in one Output. Further reads and entries wait for the next Output.
  std::size_t max_reply_bytes = 64U << 20U;
  // Number of entries to apply between polls for new events. The default takes about 0.5 ms.
  std::size_t apply_batch_entries = 512;
  EntryObserver* observer = nullptr;  // optional; must outlive the replica
};

}  // namespace kvcluster::replica
