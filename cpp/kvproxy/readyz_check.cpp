#include "kvproxy/readyz_check.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

#include "kvproxy/clock.hpp"

namespace kvcluster::kvproxy {
namespace {

constexpr Duration kReadyzInterval = std::chrono::milliseconds(250);
constexpr Duration kReadyzTimeout = std::chrono::seconds(1);
constexpr Duration kReadyzTlsInterval = std::chrono::seconds(10);
constexpr std::size_t kMaxReadyzBytes = 4096;

// Returns nullopt unless the bytes so far are a response.
std::optional<proxy::CheckResult> parse_readiness(BytesView response) {
  constexpr BytesView kEndOfHead = "\r\n\r\n";
  const std::size_t head_size = response.find(kEndOfHead);
  if (!response.starts_with("HTTP/1.") || head_size == BytesView::npos) return std::nullopt;
  const BytesView body = response.substr(head_size + kEndOfHead.size());
  if (!body.contains('\n')) return std::nullopt;
  const auto header = [&](BytesView name) {
    const Bytes start = "\r\n" + Bytes(name) + ": ";
    const std::size_t found = response.find(start);
    return found < head_size ? proxy::printable_line(response.substr(found + start.size())) : "";
  };
  const bool is_ready = response.substr(BytesView("HTTP/1.1").size()).starts_with(" 200");
  return proxy::CheckResult{
      .outcome = is_ready ? proxy::Outcome::kPassed : proxy::Outcome::kNotReady,
      .detail = proxy::printable_line(body),
      .offer = wire::parse_stream_offer(header(wire::kStreamOfferHeader)),
      .client_check = header("Kvcluster-Client-Certificates"),
      .are_writes_stalled = header("Kvcluster-Writes") == "stalled"};
}

}  // namespace

void ReadyzCheck::poll(const asio::ip::address& address) {
  if (side_ || monotonic_now() - started_at_ < kReadyzInterval) return;
  address_ = address;
  started_at_ = monotonic_now();
  request(/*uses_tls=*/false);
}

void ReadyzCheck::request(bool uses_tls) {
  uses_tls_ = uses_tls;
  is_overdue_ = false;
  response_.clear();
  side_.emplace(timer_.get_executor());
  timer_.expires_after(kReadyzTimeout);
  timer_.async_wait([this, expiry = timer_.expiry()](const std::error_code& error) {
    if (error || !side_ || timer_.expiry() != expiry) return;
    is_overdue_ = true;
    std::error_code ignored;
    side_->socket.cancel(ignored);
  });
  side_->socket.async_connect({address_, http_.port}, [this](std::error_code error) {
    if (!error) side_->socket.non_blocking(true, error);
    if (!error) side_->socket.set_option(asio::ip::tcp::no_delay(true), error);
    if (error)
      return finish({proxy::Outcome::kRejected, is_overdue_ ? "timed out" : error.message()});
    if (uses_tls_) side_->start_tls(tls_.dial());
    side_->send(
        fmt::format("GET /readyz HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n", http_.text()));
    advance();
  });
}

// Reads once more after the timeout, because the proxy itself may have been the slow party.
void ReadyzCheck::advance() {
  side_->flush();
  do {
    response_ += side_->receive();
  } while (side_->has_buffered_input() && response_.size() < kMaxReadyzBytes);
  if (auto result = parse_readiness(response_)) return finish(std::move(*result));
  if (is_overdue_) return finish({proxy::Outcome::kUnanswered, "timed out"});
  if (side_->has_input_ended() || response_.size() >= kMaxReadyzBytes)
    return finish({proxy::Outcome::kRejected, "no HTTP response"});
  side_->socket.async_wait(
      side_->is_blocked() ? side_->flush_event() : asio::socket_base::wait_read,
      [this](const std::error_code&) { advance(); });
}

void ReadyzCheck::finish(proxy::CheckResult result) {
  const Instant now = monotonic_now();
  if (uses_tls_) tls_.on_tls_error(side_->tls_error(), now);
  side_->reset();  // A reset leaves no TIME_WAIT.
  side_.reset();
  if (uses_tls_) {
    tls_due_at_ = now + kReadyzTlsInterval;
    return tls_.on_tls_result(result, now);
  }
  result.started_at = started_at_;
  if (result.outcome == proxy::Outcome::kRejected) {
    result.detail = fmt::format(
        "it may run version 0.8.0, refuse this host, or be down behind a forwarded port. Its HTTP "
        "port {} does not answer either: {}",
        http_.port, result.detail);
  }
  handler_(result, std::exchange(last_outcome_, result.outcome) != result.outcome);
  if (result.has_answer() && tls_.needs_link(now) && (!tls_.is_verified(now) || now >= tls_due_at_))
    request(/*uses_tls=*/true);
}

}  // namespace kvcluster::kvproxy
