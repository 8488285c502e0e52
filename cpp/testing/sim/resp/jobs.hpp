// Checks the promise for the elements of blocking pops (docs/guides/job-queues.md).
//
// An acknowledged element is lost only if its reply was sent to a client that had not hung up. It
// comes twice only if a node that delivered it had an outage before the pop was final, or failed "a
// request of a connected Redis client for lack of a leader, or with an unknown outcome". A job that
// its worker could not record because of an outage must come again.
//
// Not thread-safe.
#pragma once

#include <deque>
#include <map>
#include <memory>

#include "testing/sim/resp/resp_client.hpp"

namespace kvcluster::sim {

class Jobs {
 public:
  // The set to which workers add the jobs that they have received.
  static constexpr const char* kRecords = "recorded";

  explicit Jobs(World& world) : world_(world) {}

  // Each value must be unique.
  void on_push_sent(const Bytes& key, const Bytes& value) { jobs_[value].key = key; }
  void on_push_acknowledged(const Bytes& value) { jobs_.at(value).is_acknowledged = true; }
  void on_pop_sent(const RespClient& client);
  void on_received(const RespClient& client, const Bytes& value);
  // From now on, the client may rely on the last pop of its connection, unless its node has had an
  // outage or failed a request since that pop.
  void on_pop_final(const RespClient& client);
  // Like on_pop_final(), but the pop is final even after an outage.
  void on_write_succeeded(const RespClient& client);
  // The last job that the client received must be recorded or return.
  void on_dropped(const RespClient& client);
  // Requires: the clients have stopped.
  void check_stored(const Host& host) const;

 private:
  struct Delivery {
    std::uint8_t node = 0;
    Instant requested_at;
    Instant final_at = Instant::max();
    bool is_followed_by_write = false;
    bool is_dropped = false;
  };
  struct Job {
    Bytes key;
    bool is_acknowledged = false;
    std::deque<Delivery> deliveries;
  };
  struct Consumer {
    std::shared_ptr<const ClientStream> stream;
    Instant requested_at;
    Delivery* last = nullptr;  // until it is final
  };

  // Counts the deliveries after which the job must not return.
  [[nodiscard]] std::ptrdiff_t final_deliveries(const Job& job) const;

  World& world_;
  std::map<Bytes, Job> jobs_;                    // by value
  std::map<std::uint64_t, Consumer> consumers_;  // by connection
};

}  // namespace kvcluster::sim
