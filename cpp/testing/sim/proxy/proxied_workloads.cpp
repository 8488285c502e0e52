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
  tasks_.push_back(record_service(new_client()));
  tasks_.push_back(publish_directly(new_client()));
  const auto [make_target, make_redirecting] = redirected_cache();
  for (const Application::Factory& make : std::vector<Application::Factory>{
           make_subscriber, make_subscriber, make_subscriber, make_cache, make_target,
           make_redirecting, make_watcher, make_reader})
    tasks_.push_back(run_application(new_client(), make));
  if (world_.profile.proxy_link_fault_permille > 0) tasks_.push_back(cut_off_proxy(new_client()));
  world_.on_notified = [this](std::uint8_t node, const node::AppliedEvents& events) {
    feed_.record(node, events);
    if (events.skipped_to != Index{}) service_.on_snapshot(node, events.skipped_to);
  };
}

// The cluster continues meanwhile, so a node that restarts lacks what the streams have missed.
Task ProxiedWorkloads::cut_off_proxy(RespClient& timer) {
  for (;;) {
    co_await timer.sleep_up_to(std::chrono::seconds(40));
    const Duration time = random_duration(timer.random(), std::chrono::seconds(6));
    for (std::uint8_t id = 1; id <= world_.profile.nodes && !proxies_.empty(); ++id)
      proxies_.back().fail_link(id, time);
  }
}

Task ProxiedWorkloads::record_service(RespClient& timer) {
  for (;;) {
    co_await timer.sleep(ServiceRecord::kInterval);
    if (!proxies_.empty()) service_.sample(proxies_.back());
  }
}

// The clients of a proxy write nothing while it moves.
Task ProxiedWorkloads::publish_directly(RespClient& client) {
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(400));
    client.maybe_reconnect();
    Response response = co_await client.call("SELECT", Feed::kDatabase);
    if (!response.ok()) continue;
    const Words command = client.random().chance(1, 8) ? Words{"INCR", Feed::kCachedKey}
                                                       : feed_.make_write(client.random());
    client.send(command);
    response = co_await client.receive();
    if (response.ok()) feed_.on_reply(client, command, response);
  }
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

CheckedConnection ProxiedWorkloads::connect_checked(RespClient& client) {
  std::shared_ptr<SimulatedProxy::Connection> connection = connect(client);
  return {world_, service_, proxies_.back(), client, std::move(connection)};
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
  world_.on_notified = nullptr;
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
