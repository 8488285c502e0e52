// Bindings for the cluster that kvcluster.testing.SimulatedCluster steps. The calls are short and
// keep the GIL. Times are in microseconds.
#include <pybind11/functional.h>
#include <pybind11/stl.h>

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "base/check_handler.hpp"
#include "bindings.hpp"
#include "errors.hpp"
#include "kvstore/cli_options.hpp"
#include "testing/sim/scripted_cluster.hpp"

namespace kvcluster::python {
namespace {

namespace py = pybind11;
using Arguments = std::vector<std::string>;
using sim::Host;
using sim::ScriptedCluster;

settings::NodeOptions parse_settings(const Arguments& arguments) {
  auto options = kvstore::parse_command_line(arguments);
  if (!options) throw py::value_error(options.error().text);
  const std::uint64_t id = options->node.id.value();
  require(id >= 1 && id <= ScriptedCluster::kMaxNodes, "a simulated cluster has at most 7 nodes");
  return std::move(options->node);
}

std::unique_ptr<ScriptedCluster> make_cluster(std::uint64_t seed,
                                              const std::vector<Arguments>& members) {
  require(!members.empty(), "a cluster needs at least one node");
  std::vector<settings::NodeOptions> settings;
  for (const Arguments& arguments : members) {
    settings.push_back(parse_settings(arguments));
    require(settings.back().id.value() == settings.size(), "the IDs must count from 1");
  }
  return std::make_unique<ScriptedCluster>(seed, settings);
}

Host& host_of(ScriptedCluster& cluster, std::uint8_t id) {
  require(id >= 1 && id <= ScriptedCluster::kMaxNodes, "there is no such node");
  return cluster.node(id);
}

std::vector<std::uint64_t> run_cluster(ScriptedCluster& cluster, std::int64_t end_us) {
  std::vector<std::uint64_t> changed;
  if (!cluster.violation()) changed = cluster.run(Duration(end_us));
  if (const auto& found = cluster.violation())
    throw std::runtime_error(std::string(to_string(found->check)) + ": " + found->text);
  return changed;
}

using NodeProgress = std::tuple<bool, std::uint64_t, std::uint64_t, std::uint64_t, std::uint64_t>;

std::optional<NodeProgress> progress_of(ScriptedCluster& cluster, std::uint8_t id) {
  const Host& host = host_of(cluster, id);
  if (!host.is_serving()) return std::nullopt;
  const raft::Core& core = host.replica().core();
  return {{host.is_leader(), core.term().value(), host.state().applied().value(),
           core.last_index().value(), core.durable_index().value()}};
}

py::list log_of(const ScriptedCluster& cluster) {
  constexpr std::array kLevels = {"debug", "info", "warning", "error", "critical"};
  py::list records;
  for (const sim::LogRecord& record : cluster.log()) {
    py::dict fields;
    fields["level"] = kLevels.at(static_cast<std::size_t>(record.level));
    for (const auto& [name, value] : record.fields) {
      const auto* const text = std::get_if<std::string>(&value);
      fields[name.c_str()] = text != nullptr ? decode_escaped(*text) : py::cast(value);
    }
    records.append(
        py::make_tuple(record.at.count(), record.node, decode_escaped(record.message), fields));
  }
  return records;
}

// Returns whether the operation fails, and after how many operations the disk stops, if it does.
using DiskObserver = std::function<std::pair<bool, std::optional<std::uint64_t>>(int, std::string)>;

void observe_disk(ScriptedCluster& cluster, std::uint8_t id, const DiskObserver& observer) {
  storage::MemoryDisk& disk = host_of(cluster, id).disk();
  if (!observer) return disk.set_observer(nullptr);
  disk.set_observer([&disk, observer](storage::MemoryDisk::Kind kind, const std::string& name) {
    const auto [fails, stops_after] = observer(static_cast<int>(kind), name);
    if (fails) disk.fail_at(disk.operations(), ErrorCode::kIo);
    if (stops_after) disk.fail_from(disk.operations() + *stops_after);
  });
}

void set_link(ScriptedCluster& cluster, std::uint8_t source, std::uint8_t target,
              std::int64_t delay_us, std::int64_t jitter_us, std::uint32_t reset_ppm,
              std::uint32_t corrupt_ppm, std::uint64_t bytes_per_second) {
  const std::uint8_t from = host_of(cluster, source).id();
  const std::uint8_t to = host_of(cluster, target).id();
  cluster.network().set_extra_latency(from, to, Duration(delay_us));
  cluster.network().set_quality(from, to,
                                {Duration(jitter_us), reset_ppm, corrupt_ppm, bytes_per_second});
}

void set_link_cut(ScriptedCluster& cluster, std::uint8_t source, std::uint8_t target, bool is_cut) {
  sim::Network& network = cluster.network();
  const std::uint8_t from = host_of(cluster, source).id();
  const std::uint8_t to = host_of(cluster, target).id();
  if (network.blocked(from, to) == is_cut) return;
  if (is_cut) return network.block(from, to, sim::BlockMode::kHold);
  network.unblock(from, to, sim::BlockMode::kHold);
}

using Self = ScriptedCluster&;
using ScriptedClass = py::class_<ScriptedCluster>;
using Checked = py::call_guard<ThrowingChecks>;

void define_nodes(ScriptedClass& type) {
  const py::arg id("node");
  type.def(
          "start", [](Self self, std::uint8_t node) { host_of(self, node).start(); }, id, Checked(),
          "Starts the process, unless it runs.")
      .def(
          "stop",
          [](Self self, std::uint8_t node) {
            if (host_of(self, node).running()) self.node(node).stop();
          },
          id, Checked(), "Begins a graceful stop.")
      .def(
          "crash",
          [](Self self, std::uint8_t node, bool power) {
            self.crash(host_of(self, node).id(),
                       power ? Host::CrashKind::kPowerCut : Host::CrashKind::kKilled);
          },
          id, py::arg("power"), Checked(), "Kills the process, or cuts the power of its machine.")
      .def(
          "set_paused",
          [](Self self, std::uint8_t node, bool paused) {
            if (!paused) return self.resume(host_of(self, node).id());
            host_of(self, node).set_paused(true);
          },
          id, py::arg("paused"), Checked(), "Pauses or resumes the process.")
      .def(
          "join",
          [](Self self, const Arguments& arguments, std::uint8_t replaces) {
            self.join(parse_settings(arguments), NodeId(replaces));
          },
          py::arg("arguments"), py::arg("replaces"), Checked(),
          "Prepares a node that joins once it starts. `replaces` is a member, or 0.")
      .def(
          "step_clock",
          [](Self self, std::uint8_t node, std::int64_t ms) {
            host_of(self, node).set_clock_skew_ms(host_of(self, node).clock_skew_ms() + ms);
          },
          id, py::arg("ms"), "Moves the node's wall clock.")
      .def(
          "is_running", [](Self self, std::uint8_t node) { return host_of(self, node).running(); },
          id, "Whether the process runs.")
      .def(
          "exit_error",
          [](Self self, std::uint8_t node) -> std::optional<std::pair<bool, std::string>> {
            const auto& error = host_of(self, node).exit_error();
            if (!error) return std::nullopt;
            return {{error->code == ErrorCode::kDiskFull, error->context}};
          },
          id, "If the process has failed, whether its disk was full, and the message.")
      .def("progress", &progress_of, id,
           "Whether the node leads, its term, and its applied, last and durable index.");
}

void define_disks(ScriptedClass& type) {
  const py::arg id("node");
  type.def("observe_disk", &observe_disk, id, py::arg("observer"),
           "Calls `observer(kind, file)` before each operation. It returns whether the operation "
           "fails, and after how many operations the disk stops, or None.")
      .def(
          "set_sync_delay",
          [](Self self, std::uint8_t node, std::int64_t delay_us) {
            host_of(self, node).workers().set_sync_delay(Duration(delay_us));
          },
          id, py::arg("delay_us"), "Makes each sync of the log longer.")
      .def(
          "hang_disk",
          [](Self self, std::uint8_t node, bool hung) {
            self.hang_disk(host_of(self, node).id(), hung);
          },
          id, py::arg("hung"), "Blocks or unblocks the syncs of the log.")
      .def(
          "set_free_bytes",
          [](Self self, std::uint8_t node, std::optional<std::uint64_t> free) {
            storage::MemoryDisk& disk = host_of(self, node).disk();
            disk.set_capacity(free ? disk.used_bytes() + *free : UINT64_MAX);
          },
          id, py::arg("free"), "Limits the free space, or removes the limit.")
      .def(
          "corrupt_log",
          [](Self self, std::uint8_t node, std::uint64_t position) {
            if (!host_of(self, node).corrupt_log(sim::FaultKind::kCorruptLog, position))
              return false;
            self.crash(node, Host::CrashKind::kKilled);
            return true;
          },
          id, py::arg("position"), Checked(),
          "Flips a synced bit and kills the process. Returns false while the log is being "
          "written.");
}

}  // namespace

void register_scripted_cluster(py::module_& module) {
  ScriptedClass type(module, "ScriptedCluster", "Simulated nodes in virtual time.");
  type.attr("WALL_ORIGIN_MS") = sim::kWallOrigin;
  type.def(py::init(&make_cluster), py::arg("seed"), py::arg("members"),
           "Forms a cluster. `members` has the arguments of kvstore for each node.")
      .def(
          "now", [](Self self) { return self.now().count(); }, "The time since the start.")
      .def("run", &run_cluster, py::arg("end_us"), Checked(),
           "Runs until the end, or until connections have news. Returns their IDs. Raises "
           "RuntimeError if an invariant is violated.")
      .def("trace_hash", &ScriptedCluster::trace_hash, "A hash of everything that has happened.")
      .def("log", &log_of, "The time, node, message and fields of each log record.")
      .def("start_proxy", &ScriptedCluster::start_proxy, "Starts a proxy, unless it runs.")
      .def("proxy_node", &ScriptedCluster::proxy_node, "The node that the proxy uses, or 0.")
      .def(
          "connect_to_proxy",
          [](Self self) {
            require(self.proxy_node() != 0, "the proxy has not chosen a node");
            return self.connect(0);
          },
          "Opens a client connection through the proxy, and returns its ID.")
      .def(
          "connect",
          [](Self self, std::uint8_t node) { return self.connect(host_of(self, node).id()); },
          py::arg("node"), "Opens a client connection, and returns its ID.")
      .def("write", &ScriptedCluster::write, py::arg("connection"), py::arg("data"), "Sends bytes.")
      .def(
          "read",
          [](Self self, std::uint64_t connection) {
            const auto [bytes, has_ended] = self.read(connection);
            return std::pair(py::bytes(bytes), has_ended);
          },
          py::arg("connection"), "Returns the new bytes, and whether the connection has ended.")
      .def("close", &ScriptedCluster::close, py::arg("connection"), "Closes the connection.")
      .def("set_link_cut", &set_link_cut, py::arg("source"), py::arg("target"), py::arg("is_cut"),
           "Cuts or restores one direction of a link.")
      .def("set_link", &set_link, py::arg("source"), py::arg("target"), py::arg("delay_us"),
           py::arg("jitter_us"), py::arg("reset_ppm"), py::arg("corrupt_ppm"),
           py::arg("bytes_per_second"), "Sets the quality of one direction. 0 means no fault.");
  define_nodes(type);
  define_disks(type);
}

}  // namespace kvcluster::python
