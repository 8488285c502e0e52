#include "kvproxy/node_address.hpp"

#include <chrono>
#include <utility>

#include "kvproxy/client_source.hpp"
#include "proxy/check_result.hpp"

namespace kvcluster::kvproxy {
namespace {

constexpr Duration kLookupInterval = std::chrono::seconds(2);
// The first clients wait for this lookup.
constexpr Duration kFirstLookupTimeout = std::chrono::seconds(1);

}  // namespace

NodeAddress::NodeAddress(asio::io_context& io, const Endpoint& node,
                         std::function<void()> on_change)
    : port_(node.port), on_change_(std::move(on_change)), resolver_(io, node) {
  std::error_code error;
  const auto literal = asio::ip::make_address(node.host, error);
  error ? look_up() : void(address_ = effective_address(literal));
}

std::optional<std::string> NodeAddress::tick(Instant now) {
  if (looked_up_at_ && now - *looked_up_at_ >= kLookupInterval) look_up();
  if (address_ || (lookup_error_.empty() && now - created_at_ < kFirstLookupTimeout))
    return std::nullopt;
  return lookup_error_.empty() ? "timed out" : lookup_error_;
}

void NodeAddress::look_up() {
  looked_up_at_ = monotonic_now();
  resolver_.resolve(std::bind_front(&NodeAddress::on_resolved, this));
}

void NodeAddress::on_resolved(const std::error_code& error,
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
  on_change_();
}

}  // namespace kvcluster::kvproxy
