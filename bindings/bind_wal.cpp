// Bindings for the write-ahead log (storage/wal/wal.hpp).
#include "bindings.hpp"
#include "casters.hpp"
#include "checked_wal.hpp"
#include "errors.hpp"
#include "gil.hpp"
#include "storage/directory/identity.hpp"
#include "storage/posix_disk.hpp"
#include "storage/wal/wal.hpp"
#include "value_class.hpp"

namespace kvcluster::python {

using storage::WalIdentity;
using storage::WalOptions;
using storage::WalPosition;

namespace {

void register_values(py::module_& module) {
  value_class(
      module, "WalOptions", "Write-ahead log settings.",
      optional("segment_bytes", &WalOptions::segment_bytes, "Segment size; 64 MiB by default."),
      optional("grow_bytes", &WalOptions::grow_bytes,
               "Increment by which a segment is zero-extended if it was not preallocated."),
      optional("spare_segments", &WalOptions::spare_segments, "Number of preallocated segments."),
      optional("write_buffer_bytes", &WalOptions::write_buffer_bytes,
               "Buffer size above which data is written out before the sync."),
      optional("max_batch_bytes", &WalOptions::max_batch_bytes, "Larger batches are rejected."),
      optional("retained_bytes", &WalOptions::retained_bytes,
               "Size of the checkpointed entries that are still loaded at startup."));
  value_class(module, "WalIdentity", "Owner of a log, recorded in every segment.",
              required("node", &WalIdentity::node, "Node ID."),
              optional("incarnation", &WalIdentity::incarnation, "Data directory ID, 16 bytes."));
  record_class(module, "WalPosition", "A position in the log.",
               required("sequence", &WalPosition::sequence, "Segment sequence number."),
               required("offset", &WalPosition::offset, "Byte offset in the segment."));
  record_class(module, "WalRecovered", "State recovered when a log is opened.",
               required("hard_state", &WalContents::hard_state, "Term, vote and commit index."),
               required("log_base", &WalContents::log_base, "The entry just before `entries`."),
               required("entries", &WalContents::entries, "Entries after `log_base`."),
               required("torn_bytes", &WalContents::torn_bytes,
                        "Size of the discarded torn tail, which was never acknowledged."));
}

WalIdentity identity_of(const std::string& directory) {
  const std::unique_ptr<storage::Disk> disk = value_or_throw(storage::open_posix_disk(directory));
  const Bytes bytes =
      value_or_throw(storage::read_file(*disk, "identity", storage::kIdentityBytes));
  const storage::Identity identity = value_or_throw(storage::decode_identity(bytes));
  return {identity.node, identity.incarnation};
}

}  // namespace

void register_wal(py::module_& module) {
  register_values(module);
  module.def("identity_of", &identity_of, py::arg("directory"),
             "Reads the log identity from a node's data directory.");
  // Getters also release the GIL, because a slow sync may be holding the mutex.
  const auto without_gil = [](auto getter) { return py::cpp_function(getter, ReleaseGil()); };
  py::class_<CheckedWal>(
      module, "Wal",
      "A thread-safe write-ahead log. After a write or sync fails, every call raises that error. "
      "Methods raise StorageError for I/O errors, Corruption for corrupt data, and ValueError for "
      "a batch that is inconsistent with the log.")
      .def_static("create", &CheckedWal::create, py::arg("directory"), py::arg("options"),
                  py::arg("identity"), ReleaseGil(),
                  "Creates and syncs the \"wal\" subdirectory with one empty segment.")
      .def(py::init<const std::string&, const WalOptions&, const WalIdentity&>(),
           py::arg("directory"), py::arg("options"), py::arg("identity"), ReleaseGil(),
           "Reads the log, truncates any torn tail and syncs the remainder.")
      .def_property_readonly("recovered", &CheckedWal::recovered, "State recovered on open.")
      .def("append", &CheckedWal::append, py::arg("batch"), ReleaseGil(),
           "Appends a batch, which becomes durable at the next sync().")
      .def("sync", &CheckedWal::sync, ReleaseGil(), "Makes all appended batches durable.")
      .def("write_mark", &CheckedWal::write_mark, ReleaseGil(),
           "Records the durable position in the log, without syncing.")
      .def("reset", &CheckedWal::reset, py::arg("base"), py::arg("hard_state"), ReleaseGil(),
           "Restarts the log after `base`, which a snapshot must cover. Durable on return.")
      .def("compact", &CheckedWal::compact, py::arg("through"), ReleaseGil(),
           "Drops the oldest segments that contain no entry after `through`.")
      .def("close", &CheckedWal::close, ReleaseGil(),
           "Closes the files without syncing. Later calls raise ValueError.")
      .def_property_readonly("durable_position", without_gil(&CheckedWal::durable_position),
                             "End of the synced data.")
      .def_property_readonly("appended_position", without_gil(&CheckedWal::appended_position),
                             "End of the appended data.")
      .def_property_readonly("base", without_gil(&CheckedWal::base),
                             "ID of the entry before the first retained entry.")
      .def_property_readonly("last", without_gil(&CheckedWal::last), "ID of the last entry.")
      .def_property_readonly("hard_state", without_gil(&CheckedWal::hard_state),
                             "Most recently appended hard state.")
      .def_property_readonly("segment_count", without_gil(&CheckedWal::segment_count),
                             "Number of segment files.");
}

}  // namespace kvcluster::python
