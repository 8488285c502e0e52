// The applications that reach the simulated nodes through the frontend, as real ones do. Each
// workload has its own keys and its own file, which states its invariants.
//
// Not thread-safe.
#pragma once

#include <deque>
#include <map>
#include <set>
#include <vector>

#include "testing/sim/proxy/proxied_workloads.hpp"
#include "testing/sim/resp/jobs.hpp"
#include "testing/sim/resp/resp_client.hpp"
#include "testing/sim/resp/write_order.hpp"
#include "testing/sim/workload/requests.hpp"

namespace kvcluster::sim {

class RespWorkloads {
 public:
  RespWorkloads(World& world, const Hosts& hosts) : world_(world), hosts_(hosts) {}

  // Makes it likely that pipelines and pops are in flight at `time`.
  void send_around(Instant time) { busy_times_.insert(time); }
  // Starts the workloads that the profile enables.
  void begin();
  // Resets all connections. The outcome of their pending writes remains unknown.
  void stop();
  // Checks the jobs and the order of writes against the data on `host`. Requires: stop() was
  // called.
  void check_stored(const Host& host) const;
  // Appends the operations for the linearizability checker, and adds them to `counters`.
  void take_history(check::History& history, ClientCounters& counters);

 private:
  // A client that waits for a message or an element inspects its node's state at this interval.
  static constexpr Duration kSampleInterval = std::chrono::milliseconds(100);

  // A request took effect, if at all, between these times.
  struct Interval {
    Instant sent;
    Instant received = Instant::max();
    check::Outcome outcome = check::Outcome::kUnknown;
  };

  [[nodiscard]] Instant now() const { return world_.scheduler.now(); }
  [[nodiscard]] Duration true_time() const {
    return world_.invariants.time_check().true_time(now() - kOrigin);
  }
  // Returns a key that changes every few seconds (see key_epoch()).
  [[nodiscard]] Bytes current_key(BytesView name) const;
  [[nodiscard]] Bytes unique_value() { return fmt::format("r{}", ++last_value_); }
  // Returns a pause of up to `max`. It ends early if a write that is sent then would be in flight
  // at the next time from send_around(), or would complete at most `margin` before that time.
  [[nodiscard]] Duration pause_before_fault(Random& random, Duration max, Duration margin) const;
  // Adds an operation to the history. Its outcome is unknown until finish_operation().
  check::Operation& begin_operation(const RespClient& client, std::vector<check::Action> actions);
  void finish_operation(check::Operation& operation, const Response& response) const;

  // pipelines.cpp
  struct Step;
  Task send_pipelines(RespClient& client);
  [[nodiscard]] Step send_step(RespClient& client, bool uses_revisions, std::uint64_t min_index);
  void check_pipeline(RespClient& client, std::span<Step> steps, bool is_resent);
  // locks.cpp
  Task take_locks(RespClient& client);
  void check_grant_delay(RespClient& client, Instant created_by, Duration ttl) const;
  // expiry.cpp
  Task issue_expiring(RespClient& client);
  Task read_expiring(RespClient& client);
  // transactions.cpp
  Task change_keys(RespClient& client);
  Task watch_keys(RespClient& client);
  void check_exec(RespClient& client, const Bytes& key, Interval watch, Interval exec,
                  bool committed);
  // queues.cpp
  Task produce(RespClient& client);
  Task consume(RespClient& client);
  Task read_stream(RespClient& client);
  Task hold_tokens(RespClient& client, RespClient& neighbor);
  void check_group_entries(const Host& host) const;
  // job_records.cpp
  Task record_jobs(RespClient& consumer, RespClient& recorder, Host& host);
  // impatience.cpp
  Task write_impatiently(RespClient& client);
  [[nodiscard]] int send_ordered_writes(RespClient& client);
  Task measure_absences(RespClient& timer, const Host& host);
  // patience.cpp
  Task write_patiently(RespClient& client, Host& host);
  // availability.cpp
  Task probe_node(RespClient& client);
  Task stay_connected(RespClient& client, Host& host);
  // hang_ups.cpp
  Task send_and_hang_up(RespClient& client);
  Task wait_without_timeout(RespClient& client);
  // listeners.cpp
  Task announce(RespClient& client);
  Task subscribe(RespClient& client);
  Task cache(RespClient& client);
  void check_has_leader(RespClient& client, Instant since) const;
  // push_order.cpp
  Task read_through_cache(RespClient& client, RespClient& writer);
  Task unsubscribe(RespClient& client, RespClient& publisher);
  // eviction.cpp
  Task fill_cache(RespClient& client);
  Task read_cache(RespClient& client);
  // revocations.cpp
  Task revoke(RespClient& admin, RespClient& user);

  World& world_;
  const Hosts& hosts_;
  std::deque<RespClient> clients_;
  std::vector<Task> tasks_;
  std::deque<check::Operation> history_;
  std::uint64_t last_value_ = 0;

  std::set<Instant> busy_times_;
  std::optional<ProxiedWorkloads> proxied_;
  Jobs jobs_{world_};
  WriteOrder write_order_{world_};
  std::set<std::pair<Bytes, Bytes>> group_entries_;  // the streams and IDs that the group received
  // The times of these two are results of true_time().
  struct Expiring {
    static constexpr Duration kUnknown = Duration::max();
    std::vector<Bytes> read;  // the command
    Duration issued;
    Duration earliest_deadline;
    Duration latest_deadline;
    bool is_gone = false;  // a client has seen it expire
  };
  struct Grant {
    Duration sent;
    Duration received;
    Duration held_until;
  };
  std::deque<Expiring> expiring_;
  std::vector<Grant> grants_;                      // of the lock
  std::map<Bytes, std::deque<Interval>> changes_;  // of each watched key
  std::int64_t announced_ = 0;                     // the highest acknowledged value of the counter
};

}  // namespace kvcluster::sim
