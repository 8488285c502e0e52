// Bindings for the linearizability checker (check/). Histories are passed as plain tuples, because
// creating a bound object for each of 100,000 operations would take longer than the check.
#include <cstdint>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "bindings.hpp"
#include "casters.hpp"
#include "errors.hpp"
#include "gil.hpp"
#include "testing/check/linearizability.hpp"

namespace kvcluster::python {
namespace {

using check::Action;
using check::ActionKind;
using check::History;
using check::Operation;
using check::Outcome;
using check::Verdict;

// kind, key, argument, expected, expected_revision, result, succeeded, revision
using RawAction =
    std::tuple<unsigned, py::bytes, std::optional<py::bytes>, std::optional<py::bytes>,
               std::uint64_t, std::optional<py::bytes>, bool, std::uint64_t>;
// process, invoked, returned, outcome, actions, index, connection, sequence
using RawOperation =
    std::tuple<std::uint64_t, std::int64_t, std::optional<std::int64_t>, unsigned,
               std::vector<RawAction>, std::optional<std::uint64_t>, std::uint64_t, std::uint64_t>;

template <typename Enum>
Enum to_enum(unsigned number, Enum last, const char* type_name) {
  if (number > static_cast<unsigned>(last)) {
    throw py::value_error("invalid " + std::string(type_name) + " " + std::to_string(number));
  }
  return static_cast<Enum>(number);
}

std::optional<Bytes> copy_bytes(const std::optional<py::bytes>& bytes) {
  if (!bytes) return std::nullopt;
  return Bytes(view(*bytes));
}

Action to_action(const RawAction& raw) {
  const auto& [kind, key, argument, expected, expected_revision, result, succeeded, revision] = raw;
  return {.kind = to_enum(kind, ActionKind::kWriteCollection, "action kind"),
          .key = Bytes(view(key)),
          .argument = copy_bytes(argument),
          .expected = copy_bytes(expected),
          .expected_revision = expected_revision,
          .result = copy_bytes(result),
          .succeeded = succeeded,
          .revision = revision};
}

History to_history(const std::vector<RawOperation>& operations) {
  History history;
  history.reserve(operations.size());
  for (const auto& [process, invoked, returned, outcome, actions, index, connection, sequence] :
       operations) {
    Operation operation{.process = process,
                        .invoked = invoked,
                        .returned = returned.value_or(Operation::kNever),
                        .outcome = to_enum(outcome, Outcome::kFailed, "outcome"),
                        .actions = {},
                        .index = index,
                        .connection = connection,
                        .sequence = sequence};
    for (const RawAction& action : actions) operation.actions.push_back(to_action(action));
    history.push_back(std::move(operation));
  }
  return history;
}

}  // namespace

void register_check(py::module_& module) {
  py::class_<Verdict>(module, "Verdict", "Result of checking a history.")
      .def_property_readonly(
          "finding", [](const Verdict& self) { return check::to_string(self.finding); },
          "`linearizable`, `violation` or `undecided`.")
      .def_property_readonly(
          "explanation", [](const Verdict& self) { return decode_escaped(self.explanation); },
          "Description of the violation, with a table of its operations. Empty if linearizable.")
      .def_property_readonly(
          "counterexample",
          [](const Verdict& self) { return py::tuple(py::cast(self.counterexample)); },
          "History positions of the operations that demonstrate the violation.")
      .def_property_readonly(
          "explored", [](const Verdict& self) { return self.explored; }, "Number of search steps.");

  module.def(
      "check_linearizable",
      [](const std::vector<RawOperation>& operations, std::uint64_t max_explored,
         std::uint64_t max_memory_bytes) {
        const History history = to_history(operations);
        const WithoutGil unlocked;
        return check::check_linearizable(
            history, {.max_explored = max_explored, .max_memory_bytes = max_memory_bytes});
      },
      py::arg("operations"), py::kw_only(), py::arg("max_explored") = check::Limits{}.max_explored,
      py::arg("max_memory_bytes") = check::Limits{}.max_memory_bytes,
      "Searches for a total order that is consistent with every reply and with real time.");
  module.def(
      "check_by_index",
      [](const std::vector<RawOperation>& operations) {
        const History history = to_history(operations);
        const WithoutGil unlocked;
        return check::check_by_index(history);
      },
      py::arg("operations"),
      "Checks the returned log indexes and revisions against real time and each other.");
}

}  // namespace kvcluster::python
