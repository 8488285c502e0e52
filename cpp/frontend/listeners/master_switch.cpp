#include "frontend/listeners/master_switch.hpp"

#include <fmt/format.h>

#include <utility>

#include "base/endpoint.hpp"
#include "frontend/state/client_state.hpp"

namespace kvcluster::frontend {

void MasterSwitch::record_name(BytesView name) {
  if (name == kMasterName || name.empty() || !valid_name(name)) return;
  std::erase(names_, name);
  names_.emplace_back(name);
  if (names_.size() > kMaxNames) names_.pop_front();
}

std::vector<Bytes> MasterSwitch::poll(const NodeView& view) {
  const NodeId leader = view.leader();
  if (leader == kNoNode || leader == leader_) return {};
  const auto endpoint = parse_endpoint(view.leader_client_address());
  if (!endpoint) return {};  // unknown until the peer handshake
  leader_ = leader;
  const std::string previous =
      std::exchange(host_and_port_, fmt::format("{} {}", endpoint->host, endpoint->port));
  if (previous.empty()) return {};
  const auto message = [&](BytesView name) {
    return fmt::format("{} {} {}", name, previous, host_and_port_);
  };
  std::vector<Bytes> messages = {message(kMasterName)};
  for (const Bytes& name : names_) messages.push_back(message(name));
  return messages;
}

}  // namespace kvcluster::frontend
