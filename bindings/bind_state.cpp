// Bindings for command encoding, an in-memory state machine (kv/) and the genesis entry (replica/).
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "bindings.hpp"
#include "casters.hpp"
#include "errors.hpp"
#include "kv/codec/command_entry.hpp"
#include "kv/codec/request.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/machine/dry_run.hpp"
#include "kv/machine/state_machine.hpp"
#include "kv/table/map_table.hpp"
#include "replica/apply/apply_entry.hpp"
#include "replica/genesis.hpp"
#include "script/lua_engine.hpp"
#include "server/clock.hpp"
#include "setting_class.hpp"

namespace kvcluster::python {

using kv::Array;
using kv::BulkString;
using kv::Digests;
using kv::encode_request;
using kv::encode_transaction;
using kv::ErrorReply;
using kv::inspect_request;
using kv::Limits;
using kv::Map;
using kv::MapTable;
using kv::Nil;
using kv::Reply;
using kv::SimpleString;
using kv::StateMachine;
using kv::Watched;

namespace {

py::object to_python(const Reply& reply);

struct ToPython {
  py::object operator()(const Nil&) const { return py::none(); }
  py::object operator()(const SimpleString& simple) const { return decode_escaped(simple.text); }
  py::object operator()(const ErrorReply& error) const { return command_error(error.text); }
  py::object operator()(std::int64_t number) const { return py::int_(number); }
  py::object operator()(bool value) const { return py::bool_(value); }
  py::object operator()(double number) const { return py::float_(number); }
  py::object operator()(const kv::DecimalNumber& number) const {
    return py::float_(py::str(number.text));
  }
  py::object operator()(const BulkString& bulk) const { return py::bytes(bulk.bytes); }
  py::object operator()(const Array& array) const {
    py::list items;
    for (const Reply& item : array.items) items.append(to_python(item));
    return items;
  }
  py::object operator()(const Map& map) const {
    py::dict items;
    for (const auto& [key, value] : map.items) items[to_python(key)] = to_python(value);
    return items;
  }
};

py::object to_python(const Reply& reply) { return std::visit(ToPython{}, reply.value); }

template <typename T>
T value_or_reject(Result<T> result) {
  if (!result) throw InvalidCommand(std::move(result).error().context);
  return *std::move(result);
}

py::bytes encode_command(const std::vector<py::bytes>& args, const Limits& limits) {
  if (args.empty()) throw InvalidCommand("ERR empty command");
  const std::vector<BytesView> views(args.begin(), args.end());
  Bytes out;
  value_or_reject(encode_request(views, limits, out));
  return out;
}

py::bytes encode_commands(const std::vector<std::pair<py::bytes, std::uint64_t>>& watched,
                          const std::vector<py::bytes>& requests, const Limits& limits) {
  std::vector<Watched> watched_keys;
  watched_keys.reserve(watched.size());
  for (const auto& [key, revision] : watched) watched_keys.push_back({Bytes(view(key)), revision});
  std::vector<Bytes> encoded;
  encoded.reserve(requests.size());
  for (const py::bytes& request : requests) {
    value_or_throw(inspect_request(view(request)));
    encoded.emplace_back(view(request));
  }
  Bytes out;
  value_or_reject(encode_transaction(watched_keys, encoded, limits, out));
  return out;
}

void check_command(BytesView payload) {
  const auto entry = kv::decode_command_entry(payload);
  if (!entry) throw py::value_error("a command entry must start with an 8-byte timestamp");
  if (!entry->request.empty() && value_or_throw(inspect_request(entry->request)).is_scripting) {
    throw py::value_error("scripts are logged as their effects: use prepare_entry()");
  }
}

void check_level(const raft::Configuration& configuration) {
  value_or_throw(kSupportedLevels.check(configuration.level, "the entry"));
}

// A state machine and its backing table. Calls that would violate an invariant raise ValueError.
class MemoryState final : kv::ProgressReporter {
 public:
  MemoryState() { state_.set_progress(this); }

  [[nodiscard]] const StateMachine& state() const { return state_; }

  py::object apply_entry(const raft::Entry& entry) {
    if (entry.index != next_position(entry.term).index) {
      throw py::value_error("entry " + std::to_string(entry.index.value()) + " does not follow " +
                            std::to_string(state_.applied().value()));
    }
    const BytesView payload = entry.payload.view();
    if (entry.kind == raft::EntryKind::kCommand) {
      check_command(payload);
    } else if (entry.kind == raft::EntryKind::kConfiguration) {
      check_level(value_or_throw(raft::decode_configuration(payload)));
    } else if (entry.kind == raft::EntryKind::kGenesis) {
      if (entry.index != Index(1)) throw py::value_error("the genesis must be the first entry");
      check_level(value_or_throw(replica::decode_genesis(payload)).configuration);
    }
    return to_python(replica::apply_entry(state_, entry));
  }

  py::object apply(Term term, const py::bytes& payload) {
    const BytesView bytes = view(payload);
    check_command(bytes);
    return to_python(state_.apply(next_position(term), bytes));
  }

  [[nodiscard]] py::bytes prepare_entry(WallMillis time_ms, const py::bytes& request,
                                        const Limits& limits) const {
    value_or_throw(inspect_request(view(request)));
    return kv::prepare_entry(state_, time_ms, view(request), limits, &scripts_);
  }

  [[nodiscard]] py::object read(const py::bytes& request, WallMillis now_ms,
                                const Limits& limits) const {
    if (value_or_throw(inspect_request(view(request))).is_write) {
      throw py::value_error("read() cannot execute a write: use apply()");
    }
    return to_python(state_.read(view(request), now_ms, limits, &scripts_));
  }

 private:
  Instant report_progress() override { return server::monotonic_now(); }

  [[nodiscard]] StateMachine::LogPosition next_position(Term term) const {
    if (term < state_.applied_term()) throw py::value_error("terms must not decrease");
    return {state_.applied().next(), term};
  }

  MapTable table_;
  StateMachine state_{table_};
  mutable script::LuaEngine scripts_;  // holds only caches
};

void register_genesis(py::module_& module) {
  using replica::Genesis;
  using replica::Predecessor;
  value_class(module, "Predecessor", "The cluster from whose backup a new cluster was restored.",
              required("cluster_id", &Predecessor::cluster_id, "Cluster ID, 16 bytes."),
              required("last", &Predecessor::last, "Last entry in the restored state."),
              optional("min_index", &Predecessor::min_index,
                       "Lower bound for the index of the new genesis."));
  value_class(module, "Genesis",
              "The first log entry, which identifies the cluster and its members.",
              required("cluster_id", &Genesis::cluster_id, "16 random bytes."),
              required("hash_key", &Genesis::hash_key, "32 random bytes, for the state checksum."),
              required("configuration", &Genesis::configuration, "Initial membership."),
              optional("predecessor", &Genesis::predecessor,
                       "Source of the restored backup, or None if the cluster started empty."))
      .def(
          "encode",
          [](const Genesis& self) {
            if (self.configuration.members.size() > raft::kMaxMembers) {
              throw py::value_error("too many members");
            }
            Bytes out;
            replica::encode(self, out);
            return py::bytes(out);
          },
          "Returns the entry payload.")
      .def_static(
          "decode",
          [](const py::bytes& payload) {
            return value_or_throw(replica::decode_genesis(view(payload)));
          },
          py::arg("payload"), "Inverse of encode(). Raises Corruption if `payload` is malformed.");
}

void register_encoding(py::module_& module) {
  setting_class<Limits>(module, "Limits", "Resource limits for one command.");
  module.def("encode_command", encode_command, py::arg("args"), py::arg("limits"),
             "Validates a command and returns its log encoding. Raises CommandError with the error "
             "that a node would return.");
  module.def("encode_transaction", encode_commands, py::arg("watched"), py::arg("requests"),
             py::arg("limits"),
             "Combines encoded commands into a request that executes only if every watched (key, "
             "revision) is unchanged. A missing key has revision 0. Raises CommandError.");
  module.def(
      "is_write",
      [](const py::bytes& request) {
        return value_or_throw(inspect_request(view(request))).is_write;
      },
      py::arg("request"), "Returns true if an encoded command is a write. Raises Corruption.");
  module.def(
      "encode_entry",
      [](WallMillis time_ms, const py::bytes& request) {
        Bytes out;
        if (view(request).empty()) {
          StateMachine::encode_purge_entry(time_ms, out);
        } else {
          StateMachine::encode_entry(time_ms, view(request), out);
        }
        return py::bytes(out);
      },
      py::arg("time_ms"), py::arg("request"),
      "Returns the payload of a command entry: the leader's Unix time in milliseconds, followed by "
      "the encoded command. An empty request only advances the time.");
}

}  // namespace

void register_state(py::module_& module) {
  register_genesis(module);
  register_encoding(module);
  record_class(module, "Digests", "History and state checksums at a log index.",
               required("index", &Digests::index, "Last applied index."),
               required("history", &Digests::history, "Checksum of all entries so far, 32 bytes."),
               required("state", &Digests::state, "Checksum of all records, 32 bytes."),
               required("keys", &Digests::keys, "Number of keys."));
  const auto getter = [](auto member) {
    return [member](const MemoryState& self) { return (self.state().*member)(); };
  };
  py::class_<MemoryState>(module, "StateMachine",
                          "The replicated state machine, backed by an in-memory table. Entries are "
                          "applied at consecutive indexes, and terms must not decrease.")
      .def(py::init<>())
      .def("apply_entry", &MemoryState::apply_entry, py::arg("entry"),
           "Applies the next log entry as a node does, and returns a command's reply or None.")
      .def("apply", &MemoryState::apply, py::arg("term"), py::arg("payload"),
           "Applies a payload from encode_entry() and returns the reply. Raises ValueError or "
           "Corruption if the payload is malformed.")
      .def("prepare_entry", &MemoryState::prepare_entry, py::arg("time_ms"), py::arg("request"),
           py::arg("limits"),
           "Returns the payload that a leader would log next for a write, after a dry run if it "
           "needs one.")
      .def("read", &MemoryState::read, py::arg("request"), py::arg("now_ms"), py::arg("limits"),
           "Executes a read against the current state. Raises ValueError for a write.")
      .def_property_readonly("applied", getter(&StateMachine::applied), "Last applied index.")
      .def_property_readonly("applied_term", getter(&StateMachine::applied_term),
                             "Last applied term.")
      .def_property_readonly(
          "level", [](const MemoryState& self) { return self.state().keyspace().level(); },
          "Feature level at which entries are applied.")
      .def_property_readonly("cluster_time_ms", getter(&StateMachine::cluster_time),
                             "Latest timestamp in the log, since the Unix epoch.")
      .def_property_readonly("next_expiry_ms", getter(&StateMachine::next_expiry),
                             "Earliest expiry time of any record, or None.")
      .def_property_readonly("key_count", getter(&StateMachine::key_count), "Number of keys.")
      .def_property_readonly("session_count", getter(&StateMachine::session_count),
                             "Number of client sessions.")
      .def("digests", getter(&StateMachine::digests), "Returns the checksums at the applied index.")
      .def("full_digest", getter(&StateMachine::full_digest),
           "Returns the state hash, the BLAKE2b-256 of the sorted records. O(state).")
      .def("recompute_state_digest", getter(&StateMachine::recompute_state_digest),
           "Recomputes digests().state from scratch. O(state).");
}

}  // namespace kvcluster::python
