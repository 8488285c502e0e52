// The parts of a connection that the classes of its stream use.
#pragma once

#include "frontend/blocking/blocker.hpp"
#include "frontend/handler/parts.hpp"

namespace kvcluster::frontend {

struct StreamContext {
  Parts& parts;
  ClientState& client;
  ReplyQueue& queue;
  const PopDelivery& pops;
  RequestSubmitter& submitter;
  const Blocker& blocker;
};

}  // namespace kvcluster::frontend
