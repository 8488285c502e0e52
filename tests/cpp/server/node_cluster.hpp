// A fixture that runs a cluster in this process, with real files and sockets on ephemeral ports.
// The nodes read an IdleClock, so a slow machine does not cause elections.
#pragma once

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "net/idle_clock.hpp"
#include "server/clock.hpp"
#include "server/resp_client.hpp"
#include "server/server.hpp"
#include "storage/temporary_directory.hpp"

namespace kvcluster::server::testing {

// Reserves an ephemeral port by binding it without listening. A node can still bind the port
// because both sockets set SO_REUSEADDR.
class ReservedPort {
 public:
  ReservedPort() : socket_(::socket(AF_INET, SOCK_STREAM, 0)) {
    const int on = 1;
    ::setsockopt(socket_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(::bind(socket_, reinterpret_cast<sockaddr*>(&address), sizeof(address)), 0);
    socklen_t size = sizeof(address);
    EXPECT_EQ(::getsockname(socket_, reinterpret_cast<sockaddr*>(&address), &size), 0);
    port_ = ntohs(address.sin_port);
  }
  ~ReservedPort() { ::close(socket_); }
  ReservedPort(const ReservedPort&) = delete;
  ReservedPort& operator=(const ReservedPort&) = delete;

  [[nodiscard]] std::uint16_t port() const { return port_; }

 private:
  int socket_;
  std::uint16_t port_ = 0;
};

class NodeClusterTest : public ::testing::Test {
 public:
  ~NodeClusterTest() override {
    nodes.clear();
    if (HasFailure()) print_logs();
  }

 protected:
  static constexpr auto kTimeout = std::chrono::seconds(30);

  // Optional hook that adjusts each node's options. Set it before start().
  std::function<void(settings::NodeOptions&)> configure;

  settings::NodeOptions options(std::uint64_t id, std::uint64_t count) {
    settings::NodeOptions result;
    result.id = NodeId(id);
    result.port = port(id);
    for (std::uint64_t peer = 1; peer <= count; ++peer) {
      if (peer != id) result.peers.push_back({NodeId(peer), "127.0.0.1", port(peer)});
    }
    result.data_dir = directory(id);
    result.log_file = log_file(id);
    result.log_level = "debug";
    result.wal_segment_bytes = 4U << 20U;
    result.min_free_disk_bytes = 0;
    if (configure) configure(result);
    return result;
  }

  void start(std::uint64_t id, std::uint64_t count = 3) {
    auto started = Server::start(options(id, count));
    ASSERT_TRUE(started.has_value()) << started.error().message();
    nodes[id] = std::move(*started);
  }

  // Returns when every node is connected to the others and knows the leader.
  void start_all(std::uint64_t count = 3) {
    for (std::uint64_t id = 1; id <= count; ++id) start(id, count);
    ASSERT_TRUE(eventually([&] {
      return std::ranges::all_of(nodes, [&](const auto& entry) {
        const frontend::NodeStatus current = status(entry.first);
        return current.phase == node::Phase::kServing && current.core.leader != kNoNode &&
               std::ranges::all_of(current.members, &frontend::MemberStatus::connected);
      });
    }));
  }

  void stop(std::uint64_t id) {
    nodes.at(id)->stop();
    nodes.erase(id);
  }

  // Simulates a crash: stops the node without transferring leadership or notifying peers.
  void kill(std::uint64_t id) {
    nodes.at(id)->stop_now();
    nodes.erase(id);
  }

  // Polls until `condition` holds. Returns false after kTimeout.
  [[nodiscard]] bool eventually(const std::function<bool()>& condition) {
    const auto deadline = monotonic_now() + kTimeout;
    while (!condition()) {
      if (nodes.empty() || monotonic_now() > deadline) return false;
      // Pause between polls, but wake up early if the node exits.
      (void)nodes.begin()->second->wait_for(net::IdleClock::kStep);
    }
    return true;
  }

  // Waits for a leader that is ready to serve and returns its ID, or 0 after kTimeout.
  [[nodiscard]] std::uint64_t leader() {
    std::uint64_t found = 0;
    EXPECT_TRUE(eventually([&] {
      for (const auto& [id, node] : nodes) {
        const auto status = node->status();
        if (status && status->core.ready) found = id;
      }
      return found != 0;
    })) << "no leader";
    return found;
  }

  [[nodiscard]] std::uint64_t follower() {
    const std::uint64_t leader_id = leader();
    for (const auto& [id, node] : nodes) {
      if (id != leader_id) return id;
    }
    return 0;
  }

  [[nodiscard]] frontend::NodeStatus status(std::uint64_t id) {
    return nodes.at(id)->status().value();
  }

  // Returns true if all running nodes have the same index and digests, and hold `keys` keys.
  [[nodiscard]] bool converged(std::uint64_t keys) {
    std::vector<kv::Digests> digests;
    for (const auto& [id, node] : nodes) {
      const auto status = node->status();
      if (!status) return false;
      digests.push_back(status->hashes);
    }
    for (const kv::Digests& digest : digests) {
      if (digest != digests.front() || digest.keys != keys) return false;
    }
    return true;
  }

  // Writes keys prefix0, prefix1, ... through one connection.
  void write(std::uint64_t id, const std::string& prefix, int count,
             const std::string& value = "value") {
    RespClient client(port(id));
    for (int i = 0; i < count; ++i) {
      ASSERT_EQ(client.text({"SET", prefix + std::to_string(i), value}), "OK");
    }
  }

  [[nodiscard]] std::uint16_t port(std::uint64_t id) { return ports_[id].port(); }
  [[nodiscard]] std::string directory(std::uint64_t id) const {
    return root_.file("node-" + std::to_string(id));
  }
  [[nodiscard]] std::string log_file(std::uint64_t id) const { return directory(id) + ".log"; }
  [[nodiscard]] std::string read_log(std::uint64_t id) const {
    std::ifstream file(log_file(id));
    return {std::istreambuf_iterator<char>(file), {}};
  }
  // Waits for `text` in the node's log, which a background thread writes.
  [[nodiscard]] bool eventually_logs(std::uint64_t id, const std::string& text) {
    return eventually([&] { return read_log(id).contains(text); });
  }

  void print_logs() const {
    for (const auto& [id, port] : ports_) {
      std::cerr << "--- log of node " << id << "\n" << read_log(id);
    }
  }

  std::map<std::uint64_t, std::unique_ptr<Server>> nodes;

 private:
  net::IdleClock idle_clock_{CLOCK_BOOTTIME};
  storage::testing::TemporaryDirectory root_;
  std::map<std::uint64_t, ReservedPort> ports_;
};

}  // namespace kvcluster::server::testing
