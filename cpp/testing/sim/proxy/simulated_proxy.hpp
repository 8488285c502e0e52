// Runs proxy::Proxy and proxy::Prober between simulated clients and nodes. It replaces
// kvproxy::ProxyServer.
//
// The proxy is on the host of its clients, so no fault affects their connections to it. It reaches
// a node unless that node is cut off, or their link has failed
// (Profile::proxy_link_fault_permille). Such a fault begins while a command is in flight, and only
// delays the packets.
//
// Not thread-safe.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "proxy/prober.hpp"
#include "proxy/proxy.hpp"
#include "testing/sim/resp/resp_client.hpp"

namespace kvcluster::sim {

class SimulatedProxy final : proxy::Ports, proxy::Prober::Ports {
 public:
  class Connection;

  // Uses the first `nodes` hosts.
  SimulatedProxy(World& world, const Hosts& hosts, std::uint8_t nodes, Link link, Random random);
  ~SimulatedProxy();
  SimulatedProxy(const SimulatedProxy&) = delete;
  SimulatedProxy& operator=(const SimulatedProxy&) = delete;

  [[nodiscard]] std::shared_ptr<Connection> open(std::function<void()> on_change);
  [[nodiscard]] const proxy::Proxy& decisions() const { return proxy_; }
  // Returns 0 if it has not chosen a node yet.
  [[nodiscard]] std::uint8_t node_in_use() const {
    const auto node = proxy_.chooser().node_in_use();
    return node ? order_[*node] : 0;
  }
  // Returns false while a fault separates the proxy from that node.
  [[nodiscard]] bool reaches(std::uint8_t id) const;
  // Fails the link to that node for `time`, unless it has failed already.
  void fail_link(std::uint8_t id, Duration time);
  // Has the effect of SIGTERM.
  void shut_down();
  [[nodiscard]] bool accepts_clients() const { return proxy_.accepts_clients(now()); }
  // Ends the probes.
  void stop();

 private:
  class SharedLink;
  class Channel;
  struct Path {
    Instant down_until{};
    std::size_t delayed = 0;  // actions that wait for the recovery
  };

  [[nodiscard]] Instant now() const { return world_.scheduler.now(); }
  [[nodiscard]] Host& host_of(proxy::NodeIndex node) const { return *hosts_[order_[node]]; }
  [[nodiscard]] proxy::NodeIndex index_of(std::uint8_t id) const;
  [[nodiscard]] proxy::Proxy::Options make_options();
  // Runs `action` as an event of its own, because the Proxy must not be reentered.
  void soon(std::function<void()> action);
  void tick();
  [[nodiscard]] bool is_down(proxy::NodeIndex node) const {
    return now() < paths_[node].down_until;
  }
  [[nodiscard]] bool maybe_fail_link(proxy::NodeIndex node);
  // Runs `action` now, or when the link has recovered.
  void over_link(proxy::NodeIndex node, std::function<void()> action);
  [[nodiscard]] proxy::Outcome try_port(proxy::NodeIndex node) const;
  void read_client(Connection& connection);
  void on_connected(Connection& connection, proxy::Outcome outcome);

  void connect(proxy::ClientId client, proxy::NodeIndex node) override;
  void disconnect(proxy::ClientId client) override;
  void send_to_node(proxy::ClientId client, BytesView bytes) override;
  void end_input(proxy::ClientId client) override;
  void send_to_client(proxy::ClientId client, BytesView bytes) override;
  void close(proxy::ClientId client) override;
  bool has_hung_up(proxy::ClientId client) override;
  void wake_soon() override;
  [[nodiscard]] std::size_t unsent_bytes() const override { return 0; }
  void log(std::string_view line) override;
  std::shared_ptr<proxy::ProbedLink> dial(const proxy::Route& route) override;
  void on_result(const proxy::Route& route, const proxy::CheckResult& result) override;

  World& world_;
  const Hosts& hosts_;
  Link link_;
  Random random_;
  std::vector<std::uint8_t> order_;  // the IDs of the nodes, as the proxy prefers them
  std::vector<Path> paths_;
  proxy::Proxy proxy_;
  proxy::Prober prober_{order_.size(), *this};
  std::map<proxy::ClientId, std::shared_ptr<Connection>> connections_;
  proxy::ClientId last_id_ = 0;
  std::uint64_t ended_ = 0;  // proxy::Counters::ended at the last close
  bool is_wake_due_ = false;
  bool is_stopped_ = false;
  bool is_destroyed_ = false;
};

class SimulatedProxy::SharedLink final : public proxy::ProbedLink,
                                         public std::enable_shared_from_this<SharedLink> {
 public:
  using OnConnected = std::function<void(proxy::Outcome)>;

  SharedLink(SimulatedProxy& proxy, proxy::NodeIndex index) : proxy_(proxy), index_(index) {}

  void connect();
  // Calls `done` later, once the link has connected or failed to.
  void await_connection(OnConnected done);
  [[nodiscard]] const ClientStream* node() const { return node_.get(); }

 private:
  void on_output() override;
  void reset_socket() override;
  void finish_connecting(proxy::Outcome outcome);
  void flush();
  void on_readable();

  SimulatedProxy& proxy_;
  const proxy::NodeIndex index_;
  std::shared_ptr<ClientStream> node_;
  std::vector<OnConnected> waiting_;
  bool is_flush_due_ = false;
};

class SimulatedProxy::Channel final : public wire::Link::Channel {
 public:
  Channel(SimulatedProxy& proxy, SharedLink& link, proxy::ClientId client)
      : wire::Link::Channel(link), proxy_(proxy), shared_(link), client_(client) {}

 private:
  void on_data(BytesView bytes) override;
  void on_end() override;
  void on_flushed() override {}

  SimulatedProxy& proxy_;
  SharedLink& shared_;
  proxy::ClientId client_;
};

class SimulatedProxy::Connection final : public ClientEnd,
                                         public std::enable_shared_from_this<Connection> {
 public:
  Connection(SimulatedProxy& proxy, proxy::ClientId id, std::function<void()> on_change)
      : proxy_(proxy), id_(id), on_change_(std::move(on_change)) {}

  bool write(BytesView bytes) override;
  void hang_up() override;
  [[nodiscard]] Bytes& received() override { return received_; }
  [[nodiscard]] bool has_ended() const override { return is_closed_ || has_hung_up_; }

  // Returns true if the proxy has ended it, and claims that no unanswered command has run.
  [[nodiscard]] bool has_ended_without_doubt() const { return has_ended_without_doubt_; }
  // Returns false if the proxy only passes it through.
  [[nodiscard]] bool is_stream() const { return is_stream_; }
  // The time at which the proxy last connected it to a node.
  [[nodiscard]] Instant attached_at() const { return attached_at_; }
  // The same for the node that sent its last reply.
  [[nodiscard]] Instant replier_attached_at() const { return replier_attached_at_; }
  // The time at which the proxy last sent something to a node.
  [[nodiscard]] Instant sent_at() const { return sent_at_; }
  // The node's end of its link, or nullptr.
  [[nodiscard]] const ClientStream* node() const { return is_attached_ ? link_->node() : nullptr; }

 private:
  friend class SimulatedProxy;
  void notify();

  SimulatedProxy& proxy_;
  proxy::ClientId id_;
  std::function<void()> on_change_;
  Bytes unread_;  // by the proxy
  Bytes received_;
  std::shared_ptr<SharedLink> link_;
  std::unique_ptr<Channel> channel_;
  std::uint64_t attempts_ = 0;
  Instant attached_at_{};
  Instant replier_attached_at_{};
  Instant sent_at_{};
  bool has_hung_up_ = false;
  bool is_hang_up_read_ = false;
  bool is_attached_ = false;
  bool is_stream_ = false;
  bool has_ended_without_doubt_ = false;
  bool is_closed_ = false;
};

}  // namespace kvcluster::sim
