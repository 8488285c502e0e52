// The applications behind the simulated proxy. They never repeat a command, so each reply must be
// exactly what the earlier replies of its connection imply.
//
// Not thread-safe.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <vector>

#include "testing/sim/proxy/application.hpp"

namespace kvcluster::sim {

class ProxiedWorkloads {
 public:
  // Returns a pause that tends to end just before a fault.
  using Pause = std::function<Duration(Random& random, Duration max)>;

  // Starts the proxy and its clients.
  ProxiedWorkloads(World& world, const Hosts& hosts, Pause pause);
  void stop();
  // Requires: stop() was called.
  void check_stored(const Host& host) const;

 private:
  // The proxy waits for ten seconds for a node, which may then wait as long for a leader.
  static constexpr Duration kMaxPause = std::chrono::seconds(60);
  // The databases that no other workload uses.
  static constexpr kv::Database kFirstDatabase = 5;

  // A list to which one connection appends unique values, in each of the two databases.
  struct List {
    std::vector<Bytes> acknowledged;
    std::vector<Bytes> unknown;  // these may follow, in this order
  };
  struct Session;

  [[nodiscard]] Instant now() const { return world_.scheduler.now(); }
  [[nodiscard]] Bytes unique_value() { return fmt::format("p{}:", ++last_value_); }
  Task restart_proxies(RespClient& timer);
  Task cut_off_proxy(RespClient& timer);
  Task record_service(RespClient& timer);
  Task publish_directly(RespClient& client);
  // Starts the next proxy if the last one accepts no more clients.
  std::shared_ptr<SimulatedProxy::Connection> connect(RespClient& client);
  [[nodiscard]] CheckedConnection connect_checked(RespClient& client);
  // Returns a healthy node that has applied all committed entries, or nullptr.
  [[nodiscard]] const Host* newest_host() const;

  // application.cpp
  Task run_application(RespClient& client, Application::Factory make);
  void maybe_interrupt(const CheckedConnection& connection, Random& random);

  // proxied_pipelines.cpp
  Task send_pipelines(RespClient& client);
  [[nodiscard]] std::vector<Words> make_pipeline(Random& random, const Session& session);
  void check_reply(RespClient& client, Session& session, const Words& command,
                   const Response& response);
  void check_exec(RespClient& client, Session& session, const Response& response);
  void check_lists(const Host& host) const;

  // proxied_jobs.cpp
  Task produce(RespClient& client);
  Task consume(RespClient& client, Bytes queue);
  Task take_locks(RespClient& client);
  Task give_up(RespClient& client);
  void check_jobs(const Host& host) const;

  World& world_;
  const Hosts& hosts_;
  Pause pause_;
  ServiceRecord service_{world_, hosts_};
  Feed feed_{world_};
  std::deque<SimulatedProxy> proxies_;  // all but the last one are stopping or have stopped
  std::deque<RespClient> clients_;
  std::vector<Task> tasks_;
  std::uint64_t last_value_ = 0;
  std::map<std::pair<kv::Database, Bytes>, List> lists_;
  std::map<Bytes, Bytes> pushed_jobs_;      // the queue of each acknowledged job
  std::map<Bytes, Instant> received_jobs_;  // when its last pop was sent, if on a stream
  std::map<Bytes, int> unanswered_pops_;    // by queue; each may have taken one job
};

}  // namespace kvcluster::sim
