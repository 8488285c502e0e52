// The last phase of some runs. Node 1 loses its disk, and starts with the settings of a single
// node, like the first node of a cluster that has grown.
//
// Once the other members have had time to reach it, it answers no read or write. The same holds
// after a restart while they are down.
#include <absl/cleanup/cleanup.h>

#include <algorithm>
#include <chrono>

#include "testing/sim/cluster.hpp"

namespace kvcluster::sim {
namespace {

// Exceeds the time in which a member notices a lost connection and dials again. After a power cut,
// that can take a TCP keepalive interval of 5 s, a connect timeout and a backoff.
constexpr std::chrono::seconds kRedialTime{7};

Task expect_no_service(RespClient& client, Invariants& invariants) {
  client.connect();
  const Response write = co_await client.call("SET", "lock", "second holder", "NX");
  const Response read = co_await client.call("GET", "lock");
  if (write.ok() || read.ok())
    invariants.report(Check::kWipedNodeRejected, 1, "node 1 serves as a second cluster");
}

}  // namespace

void Cluster::second_cluster_phase(Duration timeout) {
  if (quorum_.size() < 2 || std::ranges::count(quorum_, 1) == 0) return;
  if (!random_stream(options_.seed, Stream::kFaults, 60).chance(1, 4)) return;
  const auto run_for = [this](Duration time) {
    run_until(scheduler_.now() + time, [] { return false; });
  };
  heal_quorum();
  node(1).kill_permanently();
  run_for(std::chrono::seconds(3));  // the events of the old process must not reach the new one

  Profile profile = profile_;
  profile.initial_members = 1;
  Coverage coverage;
  Invariants invariants(profile.nodes);  // ignored, because this log is not the cluster's
  NoTypedClients sink;
  World world{profile, options_.seed + 1, scheduler_, network_, trace_, coverage, invariants, sink};
  Hosts hosts(1);
  Host& host = *hosts.emplace_back(std::make_unique<Host>(1, NodeId(1), world));
  second_cluster_ = &host;
  network_.attach(1, host, 1);
  const absl::Cleanup detach = [this] {
    second_cluster_ = nullptr;
    network_.attach(1, node(1), 1);
  };
  const auto may_dial = [this](std::uint8_t id) {
    return id != 1 && is_member(id) && node(id).is_healthy() &&
           node(id).replica().core().configuration().find(NodeId(1)) != nullptr;
  };
  const auto witness = std::ranges::find_if(quorum_, may_dial);
  host.format(std::nullopt);
  host.start();
  run_for(kRedialTime);
  if (witness == quorum_.end() || !may_dial(*witness)) return;
  coverage_.hit(Path::kSecondCluster);

  RespClient client(world, hosts, 0);
  const auto probe = [&] {
    const Task task = expect_no_service(client, invariants_);
    run_for(2 * timeout);
    client.stop();
  };
  probe();
  for (std::uint8_t id = 2; id <= profile_.nodes; ++id) node(id).kill_permanently();
  host.crash(Host::CrashKind::kPowerCut);
  host.start();
  probe();
}

}  // namespace kvcluster::sim
