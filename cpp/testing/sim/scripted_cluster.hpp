// A simulated cluster that a test drives step by step (kvcluster.testing.SimulatedCluster). Its
// nodes have production settings. No fault occurs or ends, and no node restarts, unless the test
// asks for it.
//
// Any method may throw CheckFailure while a ThrowingChecks is in scope. Not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "settings/node_options.hpp"
#include "testing/sim/cluster_core.hpp"
#include "testing/sim/proxy/simulated_proxy.hpp"

namespace kvcluster::sim {

struct LogRecord {
  Duration at{};  // since the start of the run
  std::uint8_t node = 0;
  node::LogLevel level{};
  std::string message;
  std::map<std::string, std::variant<std::uint64_t, std::string>> fields;
};

class ScriptedCluster final : ClusterCore {
 public:
  // Node IDs range from 1 to this. The IDs above those of the initial members may join.
  static constexpr std::uint8_t kMaxNodes = Network::kMaxNodes - 1;

  // `members` has the settings of the initial members, whose IDs count from 1.
  ScriptedCluster(std::uint64_t seed, const std::vector<settings::NodeOptions>& members);

  [[nodiscard]] Duration now() const { return scheduler_.now() - kOrigin; }
  // Runs until `end`, or until connections have received bytes or ended. Returns their IDs.
  [[nodiscard]] std::vector<std::uint64_t> run(Duration end);
  [[nodiscard]] const std::optional<Violation>& violation() const {
    return invariants_.violation();
  }
  // Covers every event and every byte of the clients so far.
  [[nodiscard]] std::uint64_t trace_hash() const { return trace_.hash(); }
  [[nodiscard]] const std::vector<LogRecord>& log() const { return log_; }

  // Starts a proxy for all present and future nodes, unless there is one already.
  void start_proxy();
  // Returns the node that the proxy uses, or 0.
  [[nodiscard]] std::uint8_t proxy_node() const { return proxy_ ? proxy_->node_in_use() : 0; }

  // Opens a client connection and returns its ID. Requires: the node is running, or `id` is 0 and
  // there is a proxy.
  [[nodiscard]] std::uint64_t connect(std::uint8_t id);
  void write(std::uint64_t connection, BytesView bytes);
  // Returns the bytes that have arrived, and whether the connection has ended.
  [[nodiscard]] std::pair<Bytes, bool> read(std::uint64_t connection);
  void close(std::uint64_t connection);

  // Requires: 1 <= id <= kMaxNodes.
  [[nodiscard]] Host& node(std::uint8_t id) override { return *nodes_.at(id); }
  [[nodiscard]] Network& network() { return network_; }
  void crash(std::uint8_t id, Host::CrashKind kind);
  using ClusterCore::resume;
  void hang_disk(std::uint8_t id, bool is_hung);
  // Makes an empty node ask to join whenever it runs. `replaces` is a member, or kNoNode.
  void join(const settings::NodeOptions& settings, NodeId replaces);

 private:
  void request_join(std::uint8_t id, NodeId replaces);

  Random random_;
  std::vector<LogRecord> log_;
  std::optional<SimulatedProxy> proxy_;
  std::map<std::uint64_t, std::pair<std::uint8_t, std::shared_ptr<ClientEnd>>> connections_;
  std::uint64_t last_connection_ = 0;
  std::vector<std::uint64_t> changed_;
};

}  // namespace kvcluster::sim
