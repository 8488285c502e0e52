#include "kvproxy/proxy_server.hpp"

#include <fmt/format.h>
#include <sys/resource.h>

#include <algorithm>
#include <asio/signal_set.hpp>
#include <chrono>
#include <csignal>
#include <ctime>
#include <random>
#include <utility>

#include "kv/codec/request_format.hpp"
#include "net/ip_address.hpp"
#include "net/tcp.hpp"

namespace kvcluster::kvproxy {
namespace {

using proxy::NodeIndex;

constexpr Duration kRefusalLogInterval = std::chrono::seconds(10);
constexpr int kMaxEventsPerFlush = 256;  // The input of these events shares one write to the node.
constexpr int kBacklog = 65535;          // The kernel lowers it to net.core.somaxconn.
// After SIGUSR1, the proxy serves until it has had no client for a while. The limit is that of the
// Helm chart, and exceeds the 30 seconds in which workers commonly have to stop.
constexpr Duration kLingerIdleTime = std::chrono::seconds(3);
constexpr Duration kMaxLingerTime = std::chrono::seconds(35);

Bytes random_id() {
  std::random_device device;
  Bytes id(kv::kProxyIdBytes, '\0');
  for (char& byte : id) byte = static_cast<char>(device());
  return id;
}

std::vector<Endpoint> client_addresses(const std::vector<NodeOptions>& nodes) {
  std::vector<Endpoint> addresses(nodes.size());
  std::ranges::transform(nodes, addresses.begin(), &NodeOptions::client);
  return addresses;
}

// Raises the limit on open files, and returns the number of connections that it allows.
std::size_t fit_file_limit(const ProxyOptions& options) {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return options.max_connections;
  const rlimit raised{limit.rlim_max, limit.rlim_max};
  if (::setrlimit(RLIMIT_NOFILE, &raised) == 0) limit = raised;
  // The status server needs 128 free descriptors and its own. Each node has links and a lookup.
  const std::size_t reserved = 200 + 4 * options.nodes.size();
  const std::size_t needed = 2 * options.max_connections + reserved;
  if (limit.rlim_cur >= needed) return options.max_connections;
  const std::size_t possible = (std::max<std::size_t>(limit.rlim_cur, reserved + 2) - reserved) / 2;
  log_line(fmt::format(
      "warning: the limit of {} open files allows only {} connections. Raise it to {} (ulimit -n), "
      "or lower --max-connections",
      limit.rlim_cur, possible, needed));
  return possible;
}

// The listener's advice names the flag of a node.
std::unexpected<Error> listen_failure(Error error, std::string_view flag) {
  error.context = error.context.substr(0, error.context.find(", or correct --host"));
  return fail(error.code, fmt::format("cannot use {}: {}", flag, error.context));
}

}  // namespace

ProxyServer::ProxyServer(ProxyOptions options, ProxyTls& tls)
    : options_(std::move(options)),
      tls_(tls),
      proxy_({random_id(), client_addresses(options_.nodes)}, *this, monotonic_now()) {}

ProxyServer::Node::Node(ProxyServer& server, NodeIndex index, const NodeOptions& options)
    : address(server.io_, options.client,
              [&server, index] { server.prober_.close_unused_links(index); }),
      tls(server.tls_, options.client),
      readyz(server.io_, {options.client.host, options.http_port}, tls,
             [&server, index](const proxy::CheckResult& result, bool is_news) {
               if (is_news) server.prober_.probe_again(index);
               // That probe shows whether the node has died, or only lacks an HTTP port.
               if (is_news && result.outcome == proxy::Outcome::kRejected) return;
               if (server.prober_.rejects_probes(index)) server.on_node_result(index, result);
             }) {}

Status ProxyServer::run() {
  // Process 1 of a container ignores a signal that has no handler.
  asio::signal_set signals(io_, SIGTERM, SIGINT);
  signals.async_wait([this](const std::error_code&, int) { stop(); });
  asio::signal_set linger_signal(io_, SIGUSR1);
  linger_signal.async_wait([this](const std::error_code&, int) {
    log_line("serving until the clients have left");
    lingers_until_ = monotonic_now() + kMaxLingerTime;
  });
  counts_.limit = fit_file_limit(options_);
  KV_TRY(listen());
  for (const NodeOptions& node : options_.nodes) nodes_.emplace_back(*this, nodes_.size(), node);
  const auto watcher = tls_.watch(io_, [this] {
    for (NodeIndex node = 0; node < nodes_.size(); ++node) {
      nodes_[node].tls.verify_again();
      prober_.close_unused_links(node);
    }
  });
  tick();
  while (io_.run_one() > 0) {
    for (int events = 1; events < kMaxEventsPerFlush && io_.poll_one() > 0;) ++events;
    fit_memory();
    flush_queue_.flush();
  }
  return {};
}

void ProxyServer::stop() {
  if (proxy_.is_stopping()) return;
  log_line("stopping");
  proxy_.stop(monotonic_now());
  prober_.announce_stop();
}

void ProxyServer::wake_soon() {
  if (std::exchange(is_wake_due_, true)) return;
  wake_timer_.expires_after(proxy::kWakeDelay);
  wake_timer_.async_wait([this](const std::error_code&) { on_wake(); });
}

void ProxyServer::on_wake() {
  is_wake_due_ = false;
  const Instant now = monotonic_now();
  proxy_.on_wake(now);
  if (proxy_.accepts_clients(now)) return;
  listener_->close();
  const bool is_done = relays_.empty() && std::ranges::all_of(closing_, &Relay::has_delivered);
  if (is_done || proxy_.is_stop_overdue(now)) io_.stop();
}

// Backpressure limits each connection, but thousands of stalled ones add up.
void ProxyServer::fit_memory() {
  if (!proxy_.is_out_of_memory()) return;
  std::vector<std::pair<std::size_t, std::shared_ptr<Relay>>> holders;
  holders.reserve(relays_.size() + closing_.size());
  for (const auto& [id, relay] : relays_) holders.emplace_back(relay->memory_bytes(), relay);
  for (const auto& relay : closing_) holders.emplace_back(relay->memory_bytes(), relay);
  std::ranges::sort(holders);
  for (; !holders.empty() && proxy_.is_out_of_memory(); holders.pop_back())
    holders.back().second->evict();
}

Status ProxyServer::listen() {
  auto sockets = net::listen_on_hosts(io_, net::parse_listen_hosts(options_.listen.host),
                                      options_.listen.port, kBacklog);
  if (!sockets) return listen_failure(sockets.error(), "--listen");
  listener_.emplace(std::move(sockets->front()));
  if (options_.status) {
    auto server = net::HttpServer::open(io_, flush_queue_, *options_.status,
                                        [this](BytesView path) { return serve_status(path); });
    if (!server) return listen_failure(server.error(), "--status");
    status_server_ = std::move(*server);
  }
  log_line(fmt::format("listening on {}{}", options_.listen.text(),
                       options_.status ? ", status on " + options_.status->text() : ""));
  return {};
}

void ProxyServer::tick() {
  const Instant now = monotonic_now();
  for (NodeIndex index = 0; index < nodes_.size(); ++index) {
    Node& node = nodes_[index];
    if (const auto error = node.address.tick(now))
      on_node_result(index, {proxy::Outcome::kUnresolved, *error, now});
    if (prober_.rejects_probes(index)) node.readyz.poll(node.address.endpoint().address());
  }
  const proxy::Measurements round = prober_.tick(now);
  proxy_.tick(round, monotonic_now());
  const bool is_unused = relays_.empty() && now - last_close_at_ >= kLingerIdleTime;
  if (lingers_until_ && (is_unused || now >= *lingers_until_)) stop();
  remove_closed_relays();
  heap_.tick(now);
  accept();
  tick_timer_.expires_after(kProbeInterval);
  tick_timer_.async_wait([this](const std::error_code&) { tick(); });
}

// Clients wait in the listen queue until the first probes have ended. After an error, such as a
// lack of descriptors, they wait until the next tick.
void ProxyServer::accept() {
  if (!chooser_.has_started() || !listener_->acceptor.is_open() ||
      std::exchange(is_accepting_, true))
    return;
  listener_->acceptor.async_accept([this](std::error_code error, asio::ip::tcp::socket client) {
    is_accepting_ = false;
    if (error) return;
    admit(std::move(client));
    accept();
  });
}

// A waiting client's write could arrive after newer ones, so a full proxy refuses clients.
void ProxyServer::admit(asio::ip::tcp::socket client) {
  if (relays_.size() + closing_.size() >= counts_.limit) remove_closed_relays();
  if (relays_.size() + closing_.size() >= counts_.limit) {
    ++counts_.refused;
    const Instant now = monotonic_now();
    if (refusal_logged_at_ && now - *refusal_logged_at_ < kRefusalLogInterval) return;
    refusal_logged_at_ = now;
    return log_line(fmt::format(
        "refused a client: the proxy has {} connections. Raise --max-connections", counts_.limit));
  }
  if (!net::configure_socket(client)) return;
  const Instant now = monotonic_now();
  const Instant opened_at = now - net::time_since_sending(client);
  const proxy::ClientId id = ++counts_.accepted;
  relays_.emplace(id, std::make_shared<Relay>(proxy_, tls_, id, std::move(client), unsent_bytes_));
  proxy_.on_accepted(id, opened_at, now);
}

void ProxyServer::connect(proxy::ClientId client, NodeIndex node) {
  const auto find_link = [this, node](const auto& client_check, const Source& source) {
    const proxy::Route route{node, client_check, source ? source->to_string() : ""};
    return std::static_pointer_cast<NodeLink>(
        prober_.link_for(route, proxy_.epoch(), monotonic_now()));
  };
  relays_.at(client)->connect(nodes_[node].address.endpoint(), nodes_[node].tls, find_link);
  if (proxy_.is_stopping()) prober_.announce_stop();  // A link may be new.
}

std::shared_ptr<proxy::ProbedLink> ProxyServer::dial(const proxy::Route& route) {
  Node& node = nodes_[route.node];
  if (!node.address.is_known()) return nullptr;
  auto link =
      std::make_shared<NodeLink>(io_, flush_queue_, route.client_check ? &node.tls : nullptr);
  link->connect(node.address.endpoint(),
                route.source.empty() ? Source() : asio::ip::make_address(route.source));
  return link;
}

void ProxyServer::on_result(const proxy::Route& route, const proxy::CheckResult& result) {
  Node& node = nodes_[route.node];
  const Instant now = monotonic_now();
  if (route.client_check == node.tls.client_check()) node.tls.on_tls_result(result, now);
  if (!route.is_main()) return;
  if (prober_.rejects_probes(route.node))
    return node.readyz.poll(node.address.endpoint().address());
  on_node_result(route.node, result);
  if (result.has_answer() && node.tls.needs_link(now))
    prober_.link_for({route.node, node.tls.client_check()}, proxy_.epoch(), now);
}

void ProxyServer::on_node_result(NodeIndex node, const proxy::CheckResult& result) {
  if (!nodes_[node].tls.on_result(result, monotonic_now())) return;
  proxy_.on_result(node, result, monotonic_now());
  accept();
}

void ProxyServer::close(proxy::ClientId client) {
  last_close_at_ = monotonic_now();
  closing_.emplace_back(std::move(relays_.extract(client).mapped()))->close();
}

void ProxyServer::remove_closed_relays() {
  std::erase_if(closing_,
                [now = monotonic_now()](const auto& relay) { return relay->finish_closing(now); });
}

net::HttpResponse ProxyServer::serve_status(BytesView path) {
  counts_.open = relays_.size();
  if (path == "/") {
    const proxy::PageTime time{monotonic_now(), std::time(nullptr)};
    return {.body = proxy::status_text(proxy_, counts_, tls_.status(), time),
            .headers = "Refresh: 2\r\n"};
  }
  if (path == "/livez" || (path == "/readyz" && chooser_.usable_nodes() > 0))
    return {.body = "ok\n"};
  if (path == "/readyz") return {.status = 503, .body = "no node is usable\n"};
  if (path == "/metrics") {
    return {.content_type = "text/plain; version=0.0.4; charset=utf-8",
            .body = proxy::metrics_text(proxy_, counts_, tls_.status())};
  }
  return {.status = 404,
          .body = "not found; available endpoints: /, /metrics, /livez and /readyz\n"};
}

}  // namespace kvcluster::kvproxy
