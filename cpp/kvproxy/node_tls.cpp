#include "kvproxy/node_tls.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

#include "kvproxy/clock.hpp"

namespace kvcluster::kvproxy {
namespace {

constexpr Duration kVerificationWait = std::chrono::seconds(1);
constexpr Duration kTlsRetryInterval = std::chrono::seconds(2);
// A result outlasts a short fault, but not a TLS link that stays silent.
constexpr Duration kResultLifetime = std::chrono::seconds(30);

}  // namespace

bool NodeTls::on_result(const proxy::CheckResult& result, Instant now) {
  // A node that is starting does not know its feature level yet.
  if (!result.offer && result.outcome != proxy::Outcome::kPassed) return true;
  offers_streams_ = result.offer.has_value();
  if (std::exchange(client_check_, result.client_check) != result.client_check) {
    verified_until_ = retry_at_ = {};
    refusal_.clear();
  }
  const bool is_unverified = !is_verified(now) && refusal_.empty() && needs_link(now);
  unverified_since_ = is_unverified ? std::optional(unverified_since_.value_or(now)) : std::nullopt;
  return !unverified_since_ || now - *unverified_since_ >= kVerificationWait;
}

void NodeTls::on_tls_result(const proxy::CheckResult& result, Instant now) {
  if (result.outcome == proxy::Outcome::kRejected) retry_at_ = now + kTlsRetryInterval;
  if (!result.has_answer()) return;
  refusal_.clear();
  verified_until_ = result.client_check == client_check_ ? now + kResultLifetime : Instant{};
}

void NodeTls::on_tls_error(BytesView error, Instant now) {
  if (error.empty()) return;
  refusal_ = error.substr(0, error.find(';'));  // The advice is for the user of kv_client.
  verified_until_ = {};
  retry_at_ = now + kTlsRetryInterval;
}

Status NodeTls::admits(const std::string& client_check) const {
  const auto failure = [this](ErrorCode code, BytesView reason) {
    return fail(code, fmt::format("node {}: {}", node_.text(), reason));
  };
  constexpr auto kRefused = ErrorCode::kWrongIdentity;
  if (!offers_streams_)
    return failure(kRefused, "it needs feature level 6, and in version 0.8.0 an HTTP port");
  if (const std::string obstacle = tls_.obstacle(client_check_); !obstacle.empty())
    return failure(kRefused, obstacle);
  if (!refusal_.empty()) return failure(kRefused, "TLS with the node failed: " + refusal_);
  if (client_check != client_check_)
    return failure(kRefused, "it verifies clients differently than when the client connected");
  if (is_verified(monotonic_now())) return {};
  return failure(ErrorCode::kBusy, "it has not answered with TLS");
}

std::optional<std::string> NodeTls::check_for_new_client() {
  const Status status = admits(client_check_);
  if (status) return client_check_;
  tls_.log_passing_through(status.error().context);
  return std::nullopt;
}

}  // namespace kvcluster::kvproxy
