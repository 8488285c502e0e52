// Keeps the links of a proxy, and probes the nodes on them.
//
// Every node has a *main* link in plaintext, whose answers describe the node. Clients with TLS or
// with another source address have further links. If a link is silent for kStallDelay, a spare one
// is dialed beside it, and replaces it by answering first.
//
// The class has no clock, socket or randomness, so the simulator runs the same code as kv_proxy.
//
// Thread-safety: none.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "proxy/node_chooser.hpp"
#include "proxy/probed_link.hpp"

namespace kvcluster::proxy {

// The clients that can share a link.
struct Route {
  [[nodiscard]] bool is_main() const { return *this == Route{node}; }

  NodeIndex node = 0;
  std::optional<std::string> client_check{};  // that its TLS clients have passed
  std::string source{};                       // the local address, or "" for any
  // Set for a link without probes. Nothing shows that a fault delays it, so it serves one epoch.
  std::optional<std::uint64_t> epoch{};

  friend auto operator<=>(const Route&, const Route&) = default;
};

class Prober {
 public:
  class Ports {
   public:
    // Starts to connect, and must not call the Prober. Returns nullptr if the node has no address.
    [[nodiscard]] virtual std::shared_ptr<ProbedLink> dial(const Route& route) = 0;
    // May call link_for().
    virtual void on_result(const Route& route, const CheckResult& result) = 0;

   protected:
    ~Ports() = default;
  };

  Prober(std::size_t nodes, Ports& ports) : ports_(ports), rejects_probes_(nodes) {}

  // Must be called every kProbeInterval. The result omits the nodes that cannot be probed.
  [[nodiscard]] Measurements tick(Instant now);
  // Returns an open link, which stays open for a second even without a channel.
  // Requires: the node has an address.
  std::shared_ptr<ProbedLink> link_for(Route route, std::uint64_t epoch, Instant now);

  // Such a node runs version 0.8.0, or refuses the proxy's address. It is probed only once a
  // second, or at the next tick after probe_again().
  [[nodiscard]] bool rejects_probes(NodeIndex node) const { return rejects_probes_[node]; }
  void probe_again(NodeIndex node) { paths_[Route{node}].dial_at = {}; }
  void close_unused_links(NodeIndex node);
  void announce_stop();

 private:
  struct Path {
    std::shared_ptr<ProbedLink> link;
    std::shared_ptr<ProbedLink> spare;
    Instant used_at{};
    Instant dial_at{};
    bool has_answered = false;  // in its last result
  };

  [[nodiscard]] std::shared_ptr<ProbedLink> dial(const Route& route, Instant now);
  void open(const Route& route, Path& path, Instant now);
  void on_result(const Route& route, Path& path, Instant now);
  void report(const Route& route, const CheckResult& result);
  void handle_silence(const Route& route, Path& path, Instant now);

  Ports& ports_;
  std::map<Route, Path> paths_;
  std::vector<bool> rejects_probes_;
  Instant ticked_at_{};
};

}  // namespace kvcluster::proxy
