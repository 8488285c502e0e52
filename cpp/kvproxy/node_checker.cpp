#include "kvproxy/node_checker.hpp"

#include <fmt/format.h>

#include <array>
#include <chrono>
#include <utility>

#include "kvproxy/client_source.hpp"

namespace kvcluster::kvproxy {
namespace {

using asio::ip::tcp;
using proxy::Outcome;

constexpr Duration kLookupInterval = std::chrono::seconds(2);
// While /readyz passes, a check of the client port only looks for a wrong port or a firewall.
constexpr Duration kClientPortInterval = std::chrono::seconds(2);

}  // namespace

Instant monotonic_now() {
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  return Instant(std::chrono::duration_cast<Duration>(now));
}

NodeChecker::Probe::Probe(asio::io_context& io, Handler result_handler)
    : socket(io), timer(io), handler(std::move(result_handler)) {}

NodeChecker::NodeChecker(asio::io_context& io, proxy::NodeAddress node, ProxyTls& tls,
                         Handler on_readiness, Handler on_client_port)
    : node_(std::move(node)),
      resolver_(io, node_.client),
      readiness_(io, std::move(on_readiness)),
      client_port_(io, std::move(on_client_port)),
      tls_(io, tls, node_) {
  std::error_code error;
  const auto literal = asio::ip::make_address(node_.client.host, error);
  error ? look_up() : void(address_ = effective_address(literal));
}

tcp::endpoint NodeChecker::client_endpoint() const { return {*address_, node_.client.port}; }

void NodeChecker::tick() {
  const Instant now = monotonic_now();
  if (looked_up_at_ && now - *looked_up_at_ >= kLookupInterval) look_up();
  if (address_) return start_checks();
  if (lookup_error_.empty() && now - created_at_ < proxy::kCheckTimeout) return;
  const proxy::CheckResult result{Outcome::kUnresolved,
                                  lookup_error_.empty() ? "timed out" : lookup_error_, now};
  readiness_.handler(result);
  client_port_.handler(result);
}

void NodeChecker::look_up() {
  looked_up_at_ = monotonic_now();
  resolver_.resolve(std::bind_front(&NodeChecker::on_resolved, this));
}

void NodeChecker::on_resolved(const std::error_code& error,
                              const net::BackgroundResolver::Results& results) {
  if (error) lookup_error_ = proxy::printable_line(error.message());
  std::optional<asio::ip::address> best;
  for (const auto& entry : results) {
    const asio::ip::address address = effective_address(entry.endpoint().address());
    if (address == address_) return;
    if (!best || (address.is_v4() && !best->is_v4())) best = address;  // Nodes default to IPv4.
  }
  if (!best) return;
  address_ = best;
  check_client_port();
  start_checks();
}

void NodeChecker::start_checks() {
  const bool is_healthy = readiness_.has_passed && client_port_.has_passed;
  if (!is_healthy || monotonic_now() - client_port_.started_at >= kClientPortInterval)
    check_client_port();
  connect(readiness_, node_.http_port);
}

void NodeChecker::check_again() {
  must_repeat_ = readiness_.is_running;
  check_client_port();
  connect(readiness_, node_.http_port);
}

void NodeChecker::check_client_port() { connect(client_port_, node_.client.port); }

void NodeChecker::connect(Probe& probe, std::uint16_t port) {
  if (std::exchange(probe.is_running, true)) return;
  probe.started_at = monotonic_now();
  probe.is_overdue = false;
  probe.timer.expires_after(proxy::kCheckTimeout);
  probe.timer.async_wait([&probe, started_at = probe.started_at](const std::error_code& error) {
    if (error || !probe.is_running || probe.started_at != started_at) return;
    probe.is_overdue = true;
    std::error_code ignored;
    probe.socket.cancel(ignored);
  });
  probe.socket.async_connect(tcp::endpoint(*address_, port),
                             [this, &probe](const auto& error) { on_connected(probe, error); });
}

void NodeChecker::on_connected(Probe& probe, const std::error_code& error) {
  if (error == asio::error::connection_refused)
    return finish(probe, {Outcome::kRefused, error.message()});
  if (error)
    return finish(probe, {Outcome::kUnreachable, probe.is_overdue ? "timed out" : error.message()});
  if (&probe == &client_port_) return finish(probe, {});
  std::error_code ignored;  // The request fits an empty socket, and the read reports any failure.
  probe.socket.non_blocking(true, ignored);
  probe.socket.write_some(asio::buffer(request()), ignored);
  response_.clear();
  read_response();
}

std::string NodeChecker::request() const {
  return fmt::format("GET /readyz HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n",
                     node_.http().text());
}

// Reads once more after the timeout, because the proxy itself may have been the slow party.
void NodeChecker::read_response() {
  std::array<char, proxy::kMaxReadinessBytes> bytes{};
  std::error_code error;
  response_.append(bytes.data(), readiness_.socket.read_some(asio::buffer(bytes), error));
  const bool has_ended =
      (error && error != asio::error::would_block) || response_.size() >= bytes.size();
  if (auto result = proxy::parse_readiness(response_, has_ended)) {
    // The result waits for the verification, so that the node's first clients are protected too.
    return tls_.on_readiness(*result, {*address_, node_.http_port}, request(),
                             [this, result] { finish(readiness_, *result); });
  }
  if (readiness_.is_overdue) return finish(readiness_, {Outcome::kUnanswered, "timed out"});
  readiness_.socket.async_wait(tcp::socket::wait_read,
                               [this](const std::error_code&) { read_response(); });
}

void NodeChecker::finish(Probe& probe, proxy::CheckResult result) {
  std::error_code ignored;
  probe.socket.set_option(tcp::socket::linger(true, 0), ignored);  // A reset leaves no TIME_WAIT.
  probe.socket.close(ignored);
  probe.timer.cancel();
  probe.is_running = false;
  const bool had_passed = std::exchange(probe.has_passed, result.outcome == Outcome::kPassed);
  result.started_at = probe.started_at;
  probe.handler(std::move(result));
  if (&probe != &readiness_) return;
  if (had_passed != probe.has_passed) check_client_port();
  if (std::exchange(must_repeat_, false) || probe.is_overdue) connect(readiness_, node_.http_port);
}

}  // namespace kvcluster::kvproxy
