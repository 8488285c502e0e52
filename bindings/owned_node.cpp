#include "owned_node.hpp"

#include <unistd.h>

#include <stdexcept>
#include <utility>

#include "errors.hpp"

namespace kvcluster::python {

OwnedNode::OwnedNode(settings::NodeOptions options)
    : owner_pid_(getpid()), node_(value_or_throw(server::Server::start(std::move(options)))) {}

OwnedNode::~OwnedNode() {
  // Leak the node in a forked child, which has no threads to join and does not own the files.
  if (owner_pid_ == getpid()) return;
  const server::Server* leaked = node_.release();
  static_cast<void>(leaked);
}

server::Server& OwnedNode::node() const {
  if (owner_pid_ != getpid()) {
    throw std::runtime_error(
        "a node cannot be used in a forked process: use the multiprocessing start method 'spawn'");
  }
  return *node_;
}

std::optional<std::string> OwnedNode::failed() const {
  const auto failure = node().failed();
  return failure ? std::optional(failure->message()) : std::nullopt;
}

std::string OwnedNode::status_json() const { return value_or_throw(node().status_json()); }

std::string OwnedNode::why() const { return value_or_throw(node().why()); }

}  // namespace kvcluster::python
