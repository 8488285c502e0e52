#include "kvproxy/proxy_server.hpp"

#include <fmt/format.h>
#include <sys/resource.h>

#include <algorithm>
#include <array>
#include <asio/signal_set.hpp>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <ctime>
#include <utility>

#include "net/ip_address.hpp"

namespace kvcluster::kvproxy {
namespace {

using proxy::NodeIndex;

constexpr Duration kRefusalLogInterval = std::chrono::seconds(10);
constexpr int kBacklog = 65535;  // The kernel lowers it to net.core.somaxconn.

// Raises the limit on open files, and returns the number of connections that it allows.
std::size_t fit_file_limit(const ProxyOptions& options) {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return options.max_connections;
  const rlimit raised{limit.rlim_max, limit.rlim_max};
  if (::setrlimit(RLIMIT_NOFILE, &raised) == 0) limit = raised;
  // The status server needs 128 free descriptors and its own. Each node has checks and a lookup.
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

bool exposes_local_node(const ProxyOptions& options) {
  return !net::is_loopback(options.listen.host) &&
         std::ranges::any_of(options.nodes, [](const proxy::NodeAddress& node) {
           return net::is_loopback(node.client.host);
         });
}

// The listener's advice names the flag of a node.
std::unexpected<Error> listen_failure(Error error, std::string_view flag) {
  error.context = error.context.substr(0, error.context.find(", or correct --host"));
  return fail(error.code, fmt::format("cannot use {}: {}", flag, error.context));
}

}  // namespace

void log_line(std::string_view message) {
  timespec now{};
  ::clock_gettime(CLOCK_REALTIME, &now);
  std::tm utc{};
  std::array<char, 32> time{};
  (void)std::strftime(time.data(), time.size(), "%FT%T", ::gmtime_r(&now.tv_sec, &utc));
  const std::string line =
      fmt::format("{}.{:03}Z {}\n", time.data(), now.tv_nsec / 1'000'000, message);
  (void)std::fputs(line.c_str(), stderr);  // A closed log must not stop the proxy.
}

ProxyServer::ProxyServer(ProxyOptions options)
    : options_(std::move(options)),
      chooser_(options_.nodes, monotonic_now()),
      hang_ups_(options_.nodes.size()) {}

Status ProxyServer::run() {
  // Process 1 of a container ignores a signal that has no handler.
  asio::signal_set signals(io_, SIGTERM, SIGINT);
  signals.async_wait([this](const std::error_code&, int) { io_.stop(); });
  counts_.limit = fit_file_limit(options_);
  if (exposes_local_node(options_)) {
    log_line(
        "warning: remote clients will reach a node from a loopback address, so protected mode "
        "does not stop them. Give the nodes a password");
  }
  KV_TRY(listen());
  for (NodeIndex node = 0; node < chooser_.size(); ++node) {
    checkers_.emplace_back(
        io_, options_.nodes[node],
        [this, node](proxy::CheckResult result) {
          carry_out(chooser_.on_readiness(node, std::move(result), monotonic_now()));
        },
        std::bind_front(&ProxyServer::on_client_port, this, node));
  }
  tick();
  while (io_.run_one() > 0) {
    if (!flush_queue_.empty()) flush_queue_.flush();
  }
  log_line("stopping");
  return {};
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
  for (NodeChecker& checker : checkers_) checker.tick();
  accept();
  tick_timer_.expires_after(proxy::kCheckInterval);
  tick_timer_.async_wait([this](const std::error_code&) { tick(); });
}

// Clients wait in the listen queue until the first checks have ended. After an error, such as a
// lack of descriptors, they wait until the next tick.
void ProxyServer::accept() {
  if (!chooser_.has_started() || std::exchange(is_accepting_, true)) return;
  listener_->acceptor.async_accept([this](std::error_code error, asio::ip::tcp::socket client) {
    is_accepting_ = false;
    if (error) return;
    admit(std::move(client));
    accept();
  });
}

// A waiting client's write could arrive after newer ones, so a full proxy refuses clients.
void ProxyServer::admit(asio::ip::tcp::socket client) {
  if (counts_.open >= counts_.limit) {
    ++counts_.refused;
    const Instant now = monotonic_now();
    if (refusal_logged_at_ && now - *refusal_logged_at_ < kRefusalLogInterval) return;
    refusal_logged_at_ = now;
    return log_line(fmt::format(
        "refused a client: the proxy has {} connections. Raise --max-connections", counts_.open));
  }
  const auto relay = std::make_shared<Relay>(static_cast<RelayOwner&>(*this), std::move(client));
  relays_.emplace(relay.get(), relay);
  ++counts_.open;
  ++counts_.accepted;
  relay->start();
}

void ProxyServer::on_client_port(NodeIndex node, proxy::CheckResult result) {
  const Instant now = monotonic_now();
  HangUps& hang_ups = hang_ups_[node];
  if (result.outcome != proxy::Outcome::kPassed && now - hang_ups.first_at < proxy::kStoppingGrace)
    counts_.closed += std::exchange(hang_ups.count, 0);
  carry_out(chooser_.on_client_port(node, std::move(result), now));
}

void ProxyServer::carry_out(const proxy::Decisions& decisions) {
  for (const std::string& line : decisions.log) log_line(line);
  for (const proxy::Eviction& eviction : decisions.evictions) {
    for (const auto& [key, relay] : relays_) relay->evict(eviction);
  }
  accept();
}

std::optional<RelayOwner::Target> ProxyServer::next_target(const std::vector<NodeIndex>& tried) {
  const auto node = chooser_.node_to_try(tried, monotonic_now());
  if (!node) return std::nullopt;
  return Target{*node, checkers_[*node].client_endpoint()};
}

// A timeout only causes a check, because a burst of clients would otherwise count as many failures.
void ProxyServer::on_attempt(NodeIndex node, const std::error_code& error) {
  if (!error) return chooser_.on_connected(node);
  if (error != asio::error::connection_refused) return checkers_[node].check_client_port();
  on_client_port(node, {proxy::Outcome::kRefused, error.message(), monotonic_now()});
}

void ProxyServer::on_closed_by_node(NodeIndex node) {
  // A node that dies or stops closes all of its connections at once. Older hang-ups were ordinary.
  const Instant now = monotonic_now();
  HangUps& hang_ups = hang_ups_[node];
  if (now - hang_ups.first_at >= proxy::kCheckTimeout) hang_ups = {.count = 0, .first_at = now};
  ++hang_ups.count;
}

void ProxyServer::on_closed(Relay& relay, bool has_node_failed) {
  --counts_.open;
  if (has_node_failed) ++counts_.closed;
  relays_.erase(&relay);
}

net::HttpResponse ProxyServer::serve_status(BytesView path) const {
  if (path == "/") return {.body = proxy::status_text(chooser_, counts_)};
  if (path == "/livez" || (path == "/readyz" && chooser_.usable_nodes() > 0))
    return {.body = "ok\n"};
  if (path == "/readyz") return {.status = 503, .body = "no node is usable\n"};
  if (path == "/metrics") {
    return {.content_type = "text/plain; version=0.0.4; charset=utf-8",
            .body = proxy::metrics_text(chooser_, counts_)};
  }
  return {.status = 404,
          .body = "not found; available endpoints: /, /metrics, /livez and /readyz\n"};
}

}  // namespace kvcluster::kvproxy
