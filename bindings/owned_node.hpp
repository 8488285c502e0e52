// An in-process node, owned by the process that started it. A forked child does not inherit the
// node's threads, so calls from a child throw, and only the parent shuts the node down.
//
// Thread-safety: all methods may be called from any thread without the GIL.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include "server/server.hpp"

namespace kvcluster::python {

class OwnedNode {
 public:
  // Starts the node. All methods may throw NativeError.
  explicit OwnedNode(settings::NodeOptions options);
  ~OwnedNode();
  OwnedNode(const OwnedNode&) = delete;
  OwnedNode& operator=(const OwnedNode&) = delete;

  // Throws std::runtime_error in a forked child.
  [[nodiscard]] server::Server& node() const;

  [[nodiscard]] std::optional<std::string> failed() const;
  [[nodiscard]] std::string status_json() const;
  [[nodiscard]] std::string why() const;

 private:
  const pid_t owner_pid_;
  std::unique_ptr<server::Server> node_;
};

}  // namespace kvcluster::python
