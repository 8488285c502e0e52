// Connects a client's TCP connection to the frontend.
#pragma once

#include "frontend/clients/clients.hpp"
#include "net/listener.hpp"
#include "net/turn.hpp"

namespace kvcluster::server {

// Hands a new connection to `clients`, which owns it from then on. `turn` must outlive `clients`.
void accept_client(net::Incoming incoming, net::Turn& turn, const settings::ClientLimits& limits,
                   frontend::Clients& clients);

}  // namespace kvcluster::server
