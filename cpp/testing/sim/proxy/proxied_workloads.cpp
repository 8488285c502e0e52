#include "testing/sim/proxy/proxied_workloads.hpp"

#include <utility>

namespace kvcluster::sim {
namespace {

constexpr std::uint64_t kFirstProxiedNumber = 1000;  // above those of the other clients

}  // namespace

ProxiedWorkloads::ProxiedWorkloads(World& world, const Hosts& hosts, Pause pause)
    : world_(world), hosts_(hosts), pause_(std::move(pause)) {
  const auto new_client = [this]() -> RespClient& {
    return clients_.emplace_back(world_, hosts_, kFirstProxiedNumber + clients_.size());
  };
  for (int i = 0; i < 3; ++i) tasks_.push_back(send_pipelines(new_client()));
  tasks_.push_back(produce(new_client()));
  for (const char* queue : {"proxied.0", "proxied.1"})
    tasks_.push_back(consume(new_client(), queue));
  tasks_.push_back(take_locks(new_client()));
  tasks_.push_back(give_up(new_client()));
  tasks_.push_back(restart_proxies(new_client()));
}

// Half of the runs keep their proxy, so that their connections last through many faults.
Task ProxiedWorkloads::restart_proxies(RespClient& timer) {
  if (timer.random().chance(1, 2)) co_return;
  for (;;) {
    co_await timer.sleep(std::chrono::seconds(2));
    co_await timer.sleep(pause_(timer.random(), std::chrono::seconds(10)));
    if (!proxies_.empty()) proxies_.back().shut_down();
  }
}

std::shared_ptr<SimulatedProxy::Connection> ProxiedWorkloads::connect(RespClient& client) {
  if (proxies_.empty() || !proxies_.back().accepts_clients()) {
    const std::uint64_t number = 2 * kFirstProxiedNumber + proxies_.size();
    proxies_.emplace_back(world_, hosts_, world_.profile.nodes, Link::kSharesFaults,
                          random_stream(world_.seed, Stream::kClients, number));
  }
  std::shared_ptr<SimulatedProxy::Connection> connection;
  client.connect_with([&](std::function<void()> on_change) {
    connection = proxies_.back().open(std::move(on_change));
    return connection;
  });
  return connection;
}

const Host* ProxiedWorkloads::newest_host() const {
  const Host* newest = nullptr;
  for (const auto& host : std::span(hosts_).subspan(1)) {
    if (host->is_healthy() &&
        (newest == nullptr || host->state().applied() > newest->state().applied()))
      newest = host.get();
  }
  const bool is_current =
      newest != nullptr && newest->state().applied() >= world_.invariants.committed();
  return is_current ? newest : nullptr;
}

void ProxiedWorkloads::stop() {
  for (RespClient& client : clients_) client.stop();
  for (SimulatedProxy& each : proxies_) {
    each.stop();
    const proxy::Counters& counters = each.decisions().counters();
    for (const auto& [count, path] : {std::pair(counters.resumed, Path::kStreamResumed),
                                      std::pair(counters.errors, Path::kStreamError),
                                      std::pair(counters.closed, Path::kStreamClosed),
                                      std::pair(counters.ended, Path::kStreamEnded),
                                      std::pair(counters.released, Path::kStreamReleased)}) {
      for (std::uint64_t i = 0; i < count; ++i) world_.coverage.hit(path);
    }
  }
}

void ProxiedWorkloads::check_stored(const Host& host) const {
  check_lists(host);
  check_jobs(host);
}

}  // namespace kvcluster::sim
