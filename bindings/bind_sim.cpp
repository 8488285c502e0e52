// Bindings for the simulator (sim/). Simulations run without the GIL. Timelines and histories can
// be long, so they are returned as plain tuples.
#include <chrono>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "bindings.hpp"
#include "casters.hpp"
#include "errors.hpp"
#include "gil.hpp"
#include "testing/sim/replay_line.hpp"
#include "testing/sim/shrink.hpp"
#include "testing/sim/simulation.hpp"

namespace kvcluster::python {
namespace {

using sim::SimulationOptions;
using sim::SimulationResult;

SimulationOptions make_options(std::uint64_t seed, std::uint64_t time_us,
                               const std::set<std::uint32_t>& dropped, bool fill_disks,
                               bool timeline, bool history) {
  constexpr std::uint64_t kMaxTimeUs = 24ULL * 3600 * 1'000'000;
  if (time_us == 0 || time_us > kMaxTimeUs) {
    throw py::value_error("the simulated time must be positive and at most a day");
  }
  SimulationOptions options;
  options.seed = seed;
  options.time = std::chrono::microseconds(time_us);
  options.dropped = dropped;
  options.fill_disks = fill_disks;
  options.with_timeline = timeline;
  options.with_history = history;
  return options;
}

py::object bytes_or_none(const std::optional<Bytes>& value) {
  return value ? py::object(py::bytes(*value)) : py::object(py::none());
}

// The layout matches RawOperation in bind_check.cpp.
py::tuple to_raw_operation(const check::Operation& operation) {
  py::list actions;
  for (const check::Action& action : operation.actions) {
    actions.append(py::make_tuple(static_cast<unsigned>(action.kind), py::bytes(action.key),
                                  bytes_or_none(action.argument), bytes_or_none(action.expected),
                                  action.expected_revision, bytes_or_none(action.result),
                                  action.succeeded, action.revision));
  }
  const bool completed = operation.outcome == check::Outcome::kOk;
  return py::make_tuple(
      operation.process, operation.invoked,
      completed ? py::object(py::int_(operation.returned)) : py::object(py::none()),
      static_cast<unsigned>(operation.outcome), actions,
      operation.index ? py::object(py::int_(*operation.index)) : py::object(py::none()),
      operation.connection, operation.sequence);
}

py::object violation_tuple(const SimulationResult& result) {
  if (!result.violation) return py::none();
  const sim::Violation& violation = *result.violation;
  return py::make_tuple(to_string(violation.check), violation.at.count(), violation.node,
                        decode_escaped(violation.text));
}

py::dict counters_dict(const SimulationResult& result) {
  py::dict counters;
  counters["issued"] = result.clients.issued;
  counters["succeeded"] = result.clients.succeeded;
  counters["failed"] = result.clients.failed;
  counters["unknown"] = result.clients.unknown;
  counters["events"] = result.events;
  counters["frames"] = result.frames;
  counters["syncs"] = result.syncs;
  counters["terms"] = result.terms;
  counters["committed"] = result.committed;
  return counters;
}

py::dict fault_counts(const SimulationResult& result) {
  py::dict faults;
  for (std::size_t kind = 0; kind < sim::kFaultKinds; ++kind) {
    faults[py::str(to_string(static_cast<sim::FaultKind>(kind)))] = result.faults[kind];
  }
  return faults;
}

py::dict path_counts(const SimulationResult& result) {
  py::dict paths;
  for (std::size_t i = 0; i < sim::kPathCount; ++i) {
    paths[py::str(sim::kPathNames[i].name)] = result.coverage.count(static_cast<sim::Path>(i));
  }
  return paths;
}

}  // namespace

void register_sim(py::module_& module) {
  py::class_<SimulationResult>(module, "Result", "Result of a simulation.")
      .def_property_readonly("violation", &violation_tuple,
                             "(rule, time_us, node or 0, message), or None.")
      .def_property_readonly(
          "trace_hash", [](const SimulationResult& self) { return self.trace_hash; },
          "Hash of all events in order. Identical runs have the same hash.")
      .def_property_readonly(
          "simulated_us", [](const SimulationResult& self) { return self.simulated.count(); },
          "Simulated time, including the final recovery phase.")
      .def_property_readonly(
          "faults_generated", [](const SimulationResult& self) { return self.faults_generated; },
          "Number of faults generated from the seed. They are numbered from 0.")
      .def_property_readonly("counters", &counters_dict, "Counters by name.")
      .def_property_readonly("faults", &fault_counts, "Number of injected faults by kind.")
      .def_property_readonly("paths", &path_counts, "Hit counts of rare code paths by name.")
      .def_property_readonly(
          "profile", [](const SimulationResult& self) { return self.profile; },
          "Description of the environment generated from the seed.")
      .def_property_readonly(
          "timeline",
          [](const SimulationResult& self) {
            py::list items;
            for (const sim::TimelineItem& item : self.timeline) {
              items.append(
                  py::make_tuple(item.at.count(), item.node, item.kind, decode_escaped(item.text)));
            }
            return items;
          },
          "List of (time_us, node or 0, kind, text).")
      .def_property_readonly(
          "history",
          [](const SimulationResult& self) {
            py::list operations;
            for (const check::Operation& operation : self.history)
              operations.append(to_raw_operation(operation));
            return operations;
          },
          "Client operations in the checker's input format. Times are in microseconds.");

  module.def(
      "simulate",
      [](std::uint64_t seed, std::uint64_t time_us, const std::set<std::uint32_t>& dropped,
         bool fill_disks, bool timeline, bool history) {
        const SimulationOptions options =
            make_options(seed, time_us, dropped, fill_disks, timeline, history);
        const WithoutGil unlocked;
        return sim::simulate(options);
      },
      py::arg("seed"), py::kw_only(), py::arg("time_us"), py::arg("dropped"), py::arg("fill_disks"),
      py::arg("timeline"), py::arg("history"),
      "Runs the simulation for `seed`, skipping the faults in `dropped`.");
  module.def(
      "shrink",
      [](std::uint64_t seed, std::uint64_t time_us, const std::set<std::uint32_t>& dropped,
         bool fill_disks, std::uint32_t max_runs) {
        const SimulationOptions options =
            make_options(seed, time_us, dropped, fill_disks, false, false);
        const WithoutGil unlocked;
        if (!sim::simulate(options).violation) throw py::value_error("the run has no violation");
        return sim::replay_line(sim::shrink(options, max_runs).options);
      },
      py::arg("seed"), py::kw_only(), py::arg("time_us"), py::arg("dropped"), py::arg("fill_disks"),
      py::arg("max_runs"), "Returns the replay line of a smaller run with the same violation.");
  module.def(
      "parse_replay_line",
      [](const std::string& line) {
        const auto options = sim::parse_replay_line(line);
        if (!options) throw py::value_error(options.error().context);
        return std::make_tuple(options->seed, options->time.count(), options->dropped,
                               options->fill_disks);
      },
      py::arg("line"), "Returns (seed, time_us, dropped fault numbers, fill_disks).");
}

}  // namespace kvcluster::python
