// The frontend of a simulated process. It replaces server::Driver. Not thread-safe.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "frontend/clients/clients.hpp"
#include "frontend/local_node.hpp"
#include "testing/sim/profile.hpp"

namespace kvcluster::sim {

class ClientStream;
class Host;  // NOLINT(cppcoreguidelines-virtual-class-destructor): Host is final

// Returns the settings of a node that `profile` configures.
[[nodiscard]] settings::NodeOptions frontend_options(const Profile& profile,
                                                     const replica::Options& replica);

class HostFrontend final : frontend::LocalNode {
 public:
  HostFrontend(Host& host, settings::NodeOptions options);

  [[nodiscard]] frontend::Clients& clients() { return clients_; }
  [[nodiscard]] const frontend::Clients& clients() const { return clients_; }
  [[nodiscard]] bool is_accepting() const { return is_accepting_; }
  [[nodiscard]] const std::string& client_address() const override { return address_; }
  // The simulator's time at which poll() last found that the node had a leader.
  [[nodiscard]] Instant leader_seen_at() const { return leader_seen_at_; }
  // A node cannot serve while it refuses all commands, or once it has had no leader for
  // leader-wait-ms. The first result is late and the second is early, to allow for clock drift.
  [[nodiscard]] std::optional<Instant> unavailable_since() const { return unavailable_since_; }
  [[nodiscard]] bool may_have_been_unavailable(Instant since) const { return doubted_at_ >= since; }
  // Returns true if a request of the connection has failed, or if the node has refused commands at
  // or after `since`.
  [[nodiscard]] bool has_refused(std::uint64_t connection, Instant since) const {
    return failed_connections_.contains(connection) || refused_at_ >= since;
  }
  // The last iteration in which the node was receiving a snapshot.
  [[nodiscard]] Instant snapshot_seen_at() const { return snapshot_seen_at_; }

  void complete(replica::Completion&& completion);
  // Runs before each iteration of the node's event loop. Returns the messages for the peers.
  [[nodiscard]] std::vector<replica::Outgoing> poll();
  void schedule_flush(std::shared_ptr<ClientStream> stream) {
    unflushed_.push_back(std::move(stream));
  }
  void flush();

 private:
  void observe_availability(Instant time);

  [[nodiscard]] node::Node& node() override;
  [[nodiscard]] const node::Node& node() const override;
  [[nodiscard]] const node::Peers& peers() const override;
  [[nodiscard]] Instant now() const override;
  [[nodiscard]] WallMillis wall() const override;
  [[nodiscard]] Bytes random_bytes(std::size_t count) override;
  [[nodiscard]] const settings::NodeOptions& options() const override { return options_; }
  [[nodiscard]] std::size_t message_history_bytes() const override;
  void change_options(const settings::NodeOptions& options) override { options_ = options; }
  [[nodiscard]] frontend::ProcessUsage process_usage() const override { return {}; }
  [[nodiscard]] Duration processor_time() const override;
  [[nodiscard]] std::string why() const override { return node().diagnose().message; }
  [[nodiscard]] std::string peer_address() const override { return address_; }
  [[nodiscard]] Status join(const std::string& /*addresses*/, NodeId /*replaces*/) override {
    return fail(ErrorCode::kInvalidArgument, "simulated nodes join through Host::handle_join()");
  }
  void request_stop() override { node().stop(); }

  Host& host_;
  settings::NodeOptions options_;
  std::string address_;
  bool is_accepting_ = true;
  Instant leader_seen_at_;
  std::optional<Instant> leaderless_since_;
  std::optional<Instant> unavailable_since_;
  Instant doubted_at_{};  // the last time at which the node may have been unable to serve
  Instant refused_at_{};
  Instant snapshot_seen_at_{};
  std::set<std::uint64_t> failed_connections_;
  std::vector<std::shared_ptr<ClientStream>> unflushed_;
  frontend::Clients clients_;
};

}  // namespace kvcluster::sim
