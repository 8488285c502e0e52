// Bindings for an in-process node (server/server.hpp).
#include <cstdint>
#include <string>
#include <tuple>

#include "bindings.hpp"
#include "casters.hpp"
#include "errors.hpp"
#include "gil.hpp"
#include "owned_node.hpp"

namespace kvcluster::python {

using settings::NodeOptions;

void register_node(py::module_& module) {
  py::class_<OwnedNode>(
      module, "Node",
      "An in-process node with three background threads. Blocking calls release the GIL. Methods "
      "raise RuntimeError in a forked child and Unavailable after the node has stopped.")
      .def(py::init<NodeOptions>(), py::arg("options"), ReleaseGil(),
           "Recovers the data directory and starts the node. Raises ValueError, StorageError, "
           "Corruption, or Unavailable if the directory or a port is in use.")
      .def(
          "stop", [](const OwnedNode& self) { self.node().stop(); }, ReleaseGil(),
          "Transfers leadership (waiting up to 1 s), drains pending requests and stops.")
      .def(
          "stop_now", [](const OwnedNode& self) { self.node().stop_now(); }, ReleaseGil(),
          "Stops immediately. Acknowledged writes are durable.")
      .def(
          "wait_for",
          [](const OwnedNode& self, std::int64_t timeout_ms) {
            return self.node().wait_for(std::chrono::milliseconds(timeout_ms));
          },
          py::arg("timeout_ms"), ReleaseGil(),
          "Waits for the node to stop. Returns false on timeout.")
      .def(
          "transfer_leadership",
          [](const OwnedNode& self, NodeId to) { self.node().transfer_leadership(to); },
          py::arg("to"), ReleaseGil(),
          "Transfers leadership to `to`, or to the best follower if 0. No-op unless leader.")
      .def("status_json", &OwnedNode::status_json, ReleaseGil(),
           "Returns the fields of KV.STATUS as JSON.")
      .def(
          "full_hash",
          [](const OwnedNode& self) {
            const server::StateHash hash = value_or_throw(self.node().state_hash());
            return std::tuple(hash.index.value(), hash.state.hex(), hash.keys);
          },
          ReleaseGil(), "Returns the applied index, the state hash in hex and the number of keys.")
      .def("why", &OwnedNode::why, ReleaseGil(),
           "Explains why there is no leader or why writes are blocked.")
      .def_property_readonly("failed", py::cpp_function(&OwnedNode::failed, ReleaseGil()),
                             "The fatal error that stopped the node, or None.")
      .def_property_readonly(
          "running",
          py::cpp_function([](const OwnedNode& self) { return self.node().running(); },
                           ReleaseGil()),
          "True until the node stops.")
      .def_property_readonly(
          "client_port", [](const OwnedNode& self) { return self.node().client_port(); },
          "Port for client connections.")
      .def_property_readonly(
          "peer_port", [](const OwnedNode& self) { return self.node().peer_port(); },
          "Port for peer connections.")
      .def_property_readonly(
          "http_port", [](const OwnedNode& self) { return self.node().http_port(); },
          "Port for metrics and health checks, or 0 if disabled.");
}

}  // namespace kvcluster::python
