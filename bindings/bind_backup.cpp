// Bindings for backups (storage/): verifying a snapshot stream, restoring a data directory from it,
// and reading the data directory of a stopped node.
#include <memory>
#include <string>
#include <utility>

#include "bindings.hpp"
#include "casters.hpp"
#include "errors.hpp"
#include "gil.hpp"
#include "kv/state/cluster_settings.hpp"
#include "migrate/rdb_export.hpp"
#include "node/directory_state.hpp"
#include "server/logging/crash_reporter.hpp"
#include "storage/directory/restored_directory.hpp"
#include "storage/directory/temporary_data.hpp"
#include "storage/snapshot/snapshot_check.hpp"
#include "value_class.hpp"

namespace kvcluster::python {

using migrate::ExportSummary;
using node::DirectoryState;
using storage::RestoredDirectory;
using storage::SnapshotCheck;
using storage::SnapshotSummary;

namespace {

class CheckedRestore {
 public:
  CheckedRestore(const std::string& directory, NodeId node, const raft::Incarnation& incarnation,
                 Index min_revision) {
    require(node != kNoNode, "node ID must be at least 1");
    restore_ = value_or_throw(RestoredDirectory::begin(directory, node, incarnation, min_revision));
  }

  void feed(BytesView data) {
    require(restore_ != nullptr, "the restore is already finished or abandoned");
    value_or_throw(restore_->feed(data));
  }
  void resume_ttls(WallMillis time) {
    require(restore_ != nullptr, "the restore is already finished or abandoned");
    value_or_throw(restore_->resume_ttls(time));
  }
  void keep_settings(const std::string& text) {
    require(restore_ != nullptr, "the restore is already finished or abandoned");
    if (!text.empty()) value_or_throw(restore_->keep_settings(text));
  }
  void finish() {
    require(restore_ != nullptr, "the restore is already finished or abandoned");
    value_or_throw(restore_->finish());
    restore_.reset();
  }
  void abandon() { restore_.reset(); }

 private:
  std::unique_ptr<RestoredDirectory> restore_;
};

// An entry that crashed the node also crashes this process, with the same crash report.
void apply_directory_log(DirectoryState& self) {
  settings::NodeOptions options;
  options.id = self.summary().identity.node;
  const auto log = value_or_throw(server::NodeLog::open(options));
  const server::CrashReporter crash_reporter(*log);
  // An exception must abort while the reporter is installed.
  value_or_throw([&self]() noexcept { return self.apply_log(); }());
}

// Streams the state to `sink` in chunks, because it may not fit in memory.
void write_directory(DirectoryState& self, const py::function& sink) {
  value_or_throw(self.write_to([&sink](BytesView chunk) {
    call_python(sink, py::bytes(chunk.data(), chunk.size()));
    return Status();
  }));
}

ExportSummary write_directory_rdb(const DirectoryState& self, WallMillis wall_ms,
                                  bool new_listpacks, const py::function& sink,
                                  bool drop_field_ttls) {
  const WithoutGil unlocked;
  return migrate::export_rdb(*value_or_throw(self.state()),
                             {wall_ms, new_listpacks, drop_field_ttls}, [&](BytesView chunk) {
                               const WithGil locked(unlocked);
                               call_python(sink, py::bytes(chunk.data(), chunk.size()));
                             });
}

py::dict stored_users(const DirectoryState& self) {
  py::dict rules;
  for (const auto& [name, user] : *value_or_throw(self.state())->users()) {
    if (name != kv::kDefaultUser || kv::describe(user) != kv::describe(kv::default_user()))
      rules[py::bytes(name)] = py::bytes(kv::describe(user));
  }
  return rules;
}

py::dict stored_settings(const DirectoryState& self) {
  py::dict values;
  const kv::Keyspace& keyspace = value_or_throw(self.state())->keyspace();
  for (const kv::ClusterSetting& setting : kv::cluster_settings()) {
    if (setting.is_report()) continue;
    if (const auto value = keyspace.named().get(kv::Space::kSetting, setting.name))
      values[py::str(setting.name)] = py::str(*value);
  }
  return values;
}

// Reading `data` without the GIL is safe: it is immutable, and the caller holds a reference.
template <typename Consumer>
void feed_without_gil(Consumer& consumer, const py::bytes& data) {
  const BytesView bytes = view(data);
  const WithoutGil unlocked;
  if constexpr (std::is_same_v<Consumer, SnapshotCheck>) {
    value_or_throw(consumer.feed(bytes));
  } else {
    consumer.feed(bytes);
  }
}

}  // namespace

void register_backup(py::module_& module) {
  record_class(
      module, "Summary", "Summary of a verified snapshot stream.",
      required("cluster_id", &SnapshotSummary::cluster, "Cluster ID, 16 bytes."),
      required("applied", &SnapshotSummary::applied, "Last entry in the snapshot."),
      required("configuration", &SnapshotSummary::configuration, "Membership at that entry."),
      required("time_ms", &SnapshotSummary::time, "Cluster time at that entry."),
      required("wall_ms", &SnapshotSummary::wall, "Wall-clock time at that entry."),
      required("keys", &SnapshotSummary::keys, "Number of keys."),
      required("sessions", &SnapshotSummary::sessions, "Number of client sessions."),
      required("size", &SnapshotSummary::bytes, "Length of the stream in bytes."),
      required("history", &SnapshotSummary::history, "Checksum of all entries so far."),
      required("state", &SnapshotSummary::state, "State checksum recorded by the cluster."),
      required("records", &SnapshotSummary::records,
               "Checksum of the records only. A restore to the same feature level preserves it."));
  record_class(
      module, "ExportSummary", "What an RDB file contains and what it omits.",
      required("keys", &ExportSummary::keys, "Keys written."),
      required("libraries", &ExportSummary::libraries, "Function libraries written."),
      required("valkey_libraries", &ExportSummary::valkey_libraries, "Those that need Valkey."),
      required("unportable_stream", &ExportSummary::unportable_stream,
               "A stream whose encoding depends on `new_listpacks`."),
      required("expired_keys", &ExportSummary::expired_keys, "Keys expired since the snapshot."),
      required("field_ttls", &ExportSummary::field_ttls, "Fields with a TTL, kept or dropped."),
      required("hashes", &ExportSummary::hashes, "Hashes with such fields."),
      required("first_hashes", &ExportSummary::first_hashes, "(database, key) of the first ten."),
      required("users", &ExportSummary::users, "ACL users omitted."));
  module.def(
      "delete_if_temporary",
      [](const std::string& path) { value_or_throw(storage::delete_if_temporary(path)); },
      py::arg("path"),
      "Empties the directory of a node without persistence. Raises Unavailable if it runs.");
  py::class_<SnapshotCheck>(module, "Check", "Incremental verifier for a snapshot stream.")
      .def(py::init<>())
      .def("feed", &feed_without_gil<SnapshotCheck>, py::arg("data"),
           "Verifies the next chunk. Raises Corruption, or StorageError if the format is too new.")
      .def_property_readonly("complete", &SnapshotCheck::complete, "True at the end of the stream.")
      .def(
          "finish", [](const SnapshotCheck& self) { return value_or_throw(self.finish()); },
          "Returns the summary. Raises Corruption if the stream is truncated or the records do not "
          "match the state checksum.");
  py::class_<DirectoryState>(
      module, "Directory",
      "Read-only view of a stopped node's data directory, including its entire log.")
      .def(py::init([](const std::string& path, bool salvage) {
             const WithoutGil unlocked;
             return value_or_throw(salvage ? DirectoryState::salvage(path)
                                           : DirectoryState::open(path));
           }),
           py::arg("path"), py::arg("salvage") = false,
           "Raises StorageError if the directory does not exist, Unavailable if its node is "
           "running, and Corruption if it is corrupt. With `salvage`, only the checkpoint must be "
           "intact, and the log ends before the first lost entry.")
      .def_property_readonly(
          "corruption", [](const DirectoryState& self) { return self.summary().corruption; },
          "The corruption that `salvage` has tolerated, or an empty string.")
      .def_property_readonly(
          "written", [](const DirectoryState& self) { return self.summary().written; },
          "Index of the last entry that the node wrote, or None if it is unknown.")
      .def_property_readonly(
          "node", [](const DirectoryState& self) { return self.summary().identity.node; },
          "Node ID.")
      .def_property_readonly(
          "cluster_id", [](const DirectoryState& self) { return self.summary().identity.cluster; },
          "Cluster ID, 16 bytes.")
      .def_property_readonly(
          "term", [](const DirectoryState& self) { return self.summary().term; },
          "Latest term seen by the node.")
      .def_property_readonly(
          "last", [](const DirectoryState& self) { return self.summary().last; },
          "ID of the last log entry.")
      .def_property_readonly(
          "committed", [](const DirectoryState& self) { return self.summary().committed; },
          "Highest index known to be committed. Later entries may also be committed.")
      .def_property_readonly(
          "members", [](const DirectoryState& self) { return self.summary().members; },
          "Latest configuration seen by the node.")
      .def_property_readonly("applied", &DirectoryState::applied, "Last applied index.")
      .def_property_readonly(
          "key_count",
          [](const DirectoryState& self) { return value_or_throw(self.state())->key_count(); },
          "Number of keys at the applied index.")
      .def_property_readonly(
          "data_bytes",
          [](const DirectoryState& self) {
            return value_or_throw(self.state())->keyspace().sizes().total();
          },
          "Size of the data at the applied index, as the quota counts it.")
      .def_property_readonly("users", &stored_users,
                             "Rules of each ACL user, except for an unchanged default user.")
      .def_property_readonly("settings", &stored_settings,
                             "Values that CONFIG SET has stored, without the times of backups.")
      .def(
          "replay",
          [](DirectoryState& self, const py::bytes& frames, Index index, WallMillis wall_ms) {
            const BytesView bytes = view(frames);
            const WithoutGil unlocked;
            return value_or_throw(self.replay(bytes, {.index = index, .wall = wall_ms}));
          },
          py::arg("frames"), py::arg("until_index"), py::arg("until_wall_ms"),
          "Applies archived entries up to the given index and time. Returns false once a limit is "
          "reached. Use only on a directory created for the replay. Raises Corruption or "
          "StorageError.")
      .def(
          "describe",
          [](const DirectoryState& self, Index index) {
            const auto [command, user] = value_or_throw(self.describe(index));
            return std::pair(std::string(command), py::bytes(user.data(), user.size()));
          },
          py::arg("index"), "Returns (command, user) of an unapplied entry. Raises ValueError.")
      .def(
          "skip", [](DirectoryState& self, Index index) { value_or_throw(self.skip(index)); },
          py::arg("index"), "Replaces an unapplied entry with a no-op. Raises ValueError.")
      .def("apply_log", &apply_directory_log, ReleaseGil(),
           "Applies the log in memory. If an entry causes a crash, it is reported on stderr.")
      .def("write_rdb", &write_directory_rdb, py::arg("wall_ms"), py::arg("new_listpacks"),
           py::arg("sink"), py::arg("drop_field_ttls") = false,
           "Encodes the applied state as an RDB file, without the data that has expired by "
           "`wall_ms`. Calls `sink` with each chunk.")
      .def("write_to", &write_directory, py::arg("sink"),
           "Passes a snapshot of the state to `sink` in chunks. Call at most once.");
  py::class_<CheckedRestore>(module, "Restore",
                             "Creates a data directory from a snapshot stream. A node cannot start "
                             "on the directory until finish() has returned.")
      .def(py::init<const std::string&, NodeId, const raft::Incarnation&, Index>(),
           py::arg("directory"), py::arg("node"), py::arg("incarnation"), py::arg("min_revision"),
           "`incarnation` is 16 random bytes. Raises ValueError if the directory is not empty.")
      .def("feed", &feed_without_gil<CheckedRestore>, py::arg("data"),
           "Writes the next chunk. Raises Corruption or StorageError.")
      .def("resume_ttls", &CheckedRestore::resume_ttls, py::arg("wall_ms"),
           "Makes the TTLs continue from `wall_ms` when the new cluster forms.")
      .def("keep_settings", &CheckedRestore::keep_settings, py::arg("text"),
           "Keeps the eviction limits and the need for a password that the backup has recorded.")
      .def("finish", &CheckedRestore::finish, ReleaseGil(),
           "Syncs the directory. Raises StorageError, or Corruption if the stream is truncated.")
      .def("abandon", &CheckedRestore::abandon, ReleaseGil(),
           "Deletes the partially restored files.");
}

}  // namespace kvcluster::python
