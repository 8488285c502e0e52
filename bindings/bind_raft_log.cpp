// Bindings for log entries, hard state and cluster configurations.
#include <pybind11/native_enum.h>

#include "bindings.hpp"
#include "casters.hpp"
#include "errors.hpp"
#include "raft/configuration.hpp"
#include "raft/log_entry.hpp"
#include "value_class.hpp"

namespace kvcluster::python {

using raft::Configuration;
using raft::decode_configuration;
using raft::Entry;
using raft::EntryId;
using raft::EntryKind;
using raft::HardState;
using raft::kMaxMembers;
using raft::Member;
using raft::MemberRole;

namespace {

void register_configuration(py::module_& module) {
  py::native_enum<MemberRole>(module, "MemberRole", "enum.Enum",
                              "Voter or non-voting learner (4.2.1). During joint consensus (4.3), "
                              "INCOMING and OUTGOING members vote in only one configuration.")
      .value("VOTER", MemberRole::kVoter)
      .value("LEARNER", MemberRole::kLearner)
      .value("INCOMING", MemberRole::kIncoming)
      .value("OUTGOING", MemberRole::kOutgoing)
      .finalize();
  value_class(module, "ConfigurationMember", "One member of a Configuration.",
              required("id", &Member::id, "Node ID, at least 1."),
              optional("role", &Member::role, "VOTER by default."),
              optional("incarnation", &Member::incarnation,
                       "Random 16-byte ID of the member's data directory. All zero if unknown."),
              optional("address", &Member::address, "Peer address, as host:port."),
              optional("replaces", &Member::replaces,
                       "ID of the voter that this learner will replace, or 0."));
  value_class(module, "Configuration",
              "Cluster membership, as stored in the log (dissertation, chapter 4).",
              required("members", &Configuration::members, "At most 31 members, sorted by ID."),
              optional("level", &Configuration::level, "Feature level of subsequent entries."))
      .def_property_readonly("quorum", &Configuration::quorum, "Size of a majority of the voters.")
      .def_property_readonly("voter_count", &Configuration::voter_count, "Number of voters.")
      .def(
          "encode",
          [](const Configuration& self) {
            if (self.members.size() > kMaxMembers) throw py::value_error("too many members");
            Bytes out;
            encode(self, out);
            return py::bytes(out);
          },
          "Returns the payload of a configuration entry.")
      .def_static(
          "decode",
          [](const py::bytes& payload) {
            return value_or_throw(decode_configuration(view(payload)));
          },
          py::arg("payload"), "Inverse of encode(). Raises Corruption if `payload` is malformed.");
}

}  // namespace

void register_raft_log(py::module_& module) {
  py::native_enum<EntryKind>(module, "EntryKind", "enum.Enum", "Kind of a log entry.")
      .value("NOOP", EntryKind::kNoop)
      .value("COMMAND", EntryKind::kCommand)
      .value("CONFIGURATION", EntryKind::kConfiguration)
      .value("GENESIS", EntryKind::kGenesis)
      .finalize();
  value_class(module, "EntryId", "Uniquely identifies an entry (Log Matching; dissertation, 3.5).",
              required("term", &EntryId::term, "Term in which the entry was created."),
              required("index", &EntryId::index, "Log index, starting at 1."))
      .def("__lt__", [](const EntryId& self, const EntryId& other) { return self < other; })
      .def("__le__", [](const EntryId& self, const EntryId& other) { return self <= other; })
      .def("__gt__", [](const EntryId& self, const EntryId& other) { return self > other; })
      .def("__ge__", [](const EntryId& self, const EntryId& other) { return self >= other; });
  value_class(module, "Entry", "A log entry.",
              required("term", &Entry::term, "Term in which the entry was created."),
              required("index", &Entry::index, "Log index, starting at 1."),
              optional("kind", &Entry::kind, "NOOP by default."),
              optional("payload", &Entry::payload, "Opaque bytes for the state machine."))
      .def_property_readonly("id", &Entry::id, "Term and index of the entry.");
  value_class(
      module, "HardState",
      "State that a server persists in addition to its log (dissertation, figure 3.1).",
      optional("current_term", &HardState::current_term, "Latest term seen."),
      optional("voted_for", &HardState::voted_for, "Candidate voted for in that term, or 0."),
      optional("commit_index", &HardState::commit_index,
               "A hint that saves work after a restart; it may lag."));
  register_configuration(module);
}

}  // namespace kvcluster::python
