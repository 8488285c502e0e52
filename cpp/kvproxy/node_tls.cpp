#include "kvproxy/node_tls.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

#include "kvproxy/node_checker.hpp"

namespace kvcluster::kvproxy {
namespace {

using asio::ip::tcp;
using proxy::Outcome;

// A restart, a new check and a failed connection do not wait for this interval.
constexpr Duration kVerifyInterval = std::chrono::seconds(10);
constexpr Duration kRetryInterval = 2 * proxy::kCheckTimeout;
// A result outlasts a few timeouts, but not an HTTP port that stays silent.
constexpr Duration kResultLifetime = 3 * kVerifyInterval;

}  // namespace

void NodeTls::on_readiness(const proxy::CheckResult& result, const tcp::endpoint& http,
                           const std::string& request, std::function<void()> done) {
  // A node that is starting does not know its feature level yet.
  if (!result.offer && result.outcome != Outcome::kPassed) return done();
  offers_streams_ = result.offer.has_value();
  if (std::exchange(client_check_, result.client_check) != result.client_check) {
    verified_until_ = due_at_ = {};
    refusal_.clear();
  }
  if (!offers_streams_ || !tls_.obstacle(client_check_).empty()) return done();
  const bool has_restarted = std::exchange(run_id_, result.offer->run_id) != result.offer->run_id;
  if (!has_restarted && monotonic_now() < due_at_) return done();

  done_ = std::move(done);
  response_.clear();
  is_overdue_ = false;
  side_.emplace(timer_.get_executor());
  timer_.expires_after(proxy::kCheckTimeout);
  timer_.async_wait([this, expiry = timer_.expiry()](const std::error_code& error) {
    if (error || !side_ || timer_.expiry() != expiry) return;
    is_overdue_ = true;
    std::error_code ignored;
    side_->socket.cancel(ignored);
  });
  side_->socket.async_connect(http, [this, request](std::error_code error) {
    if (!error) side_->socket.non_blocking(true, error);
    if (!error) side_->socket.set_option(tcp::no_delay(true), error);
    if (error) return conclude(std::nullopt);
    side_->start_tls(dial());
    side_->send(request);
    advance();
  });
}

void NodeTls::advance() {
  side_->flush();
  do {
    response_ += side_->receive();
  } while (side_->has_buffered_input() && response_.size() < proxy::kMaxReadinessBytes);
  const auto answer = proxy::parse_readiness(response_, /*is_final=*/false);
  const bool has_ended = side_->has_input_ended() || response_.size() >= proxy::kMaxReadinessBytes;
  if (answer || has_ended || is_overdue_) return conclude(answer);
  side_->socket.async_wait(side_->is_blocked() ? side_->flush_event() : tcp::socket::wait_read,
                           [this](const std::error_code&) { advance(); });
}

void NodeTls::conclude(const std::optional<proxy::CheckResult>& answer) {
  const Instant now = monotonic_now();
  due_at_ = now + kRetryInterval;
  if (const BytesView error = side_->tls_error(); !error.empty()) {
    refusal_ = error.substr(0, error.find(';'));  // The advice is for the user of kv_client.
    verified_until_ = {};
  } else if (answer) {
    const bool is_confirmed = answer->client_check == client_check_;
    refusal_.clear();
    verified_until_ = is_confirmed ? now + kResultLifetime : Instant{};
    if (is_confirmed) due_at_ = now + kVerifyInterval;
  }
  side_->reset();
  side_.reset();
  timer_.cancel();
  std::exchange(done_, {})();
}

Status NodeTls::admits(const std::string& client_check) const {
  const auto failure = [this](ErrorCode code, BytesView reason) {
    return fail(code, fmt::format("node {}: {}", node_.text(), reason));
  };
  constexpr auto kRefused = ErrorCode::kWrongIdentity;
  if (!offers_streams_)
    return failure(kRefused, "it needs feature level 6 and an HTTP port that the proxy can reach");
  if (const std::string obstacle = tls_.obstacle(client_check_); !obstacle.empty())
    return failure(kRefused, obstacle);
  if (!refusal_.empty()) return failure(kRefused, "TLS with the node failed: " + refusal_);
  if (client_check != client_check_)
    return failure(kRefused, "it verifies clients differently than when the client connected");
  if (monotonic_now() < verified_until_) return {};
  return failure(ErrorCode::kBusy, "its HTTP port has not answered with TLS");
}

std::optional<std::string> NodeTls::check_for_new_client() {
  const Status status = admits(client_check_);
  if (status) return client_check_;
  tls_.log_passing_through(status.error().context);
  return std::nullopt;
}

}  // namespace kvcluster::kvproxy
