// Bindings for the conversion of RDB files to commands (migrate/).
#include <map>
#include <optional>

#include "bindings.hpp"
#include "casters.hpp"
#include "errors.hpp"
#include "gil.hpp"
#include "migrate/rdb_import.hpp"

namespace kvcluster::python {
namespace {

template <auto kField>
py::list omission_rows(const migrate::ImportReport& report) {
  py::list rows;
  for (const auto& [reason, omission] : report.*kField) {
    py::list examples;
    for (const Bytes& key : omission.examples) examples.append(py::bytes(key));
    rows.append(py::make_tuple(decode_escaped(reason), omission.count, py::tuple(examples)));
  }
  return rows;
}

template <auto kField>
py::dict binary_dict(const migrate::ImportReport& report) {
  py::dict fields;
  for (const auto& [name, value] : report.*kField) fields[py::bytes(name)] = py::bytes(value);
  return fields;
}

migrate::ImportReport convert_rdb_file(const py::function& read, std::uint64_t size,
                                       const std::optional<py::function>& sink,
                                       std::size_t max_request_bytes, bool overwrite,
                                       std::optional<std::int64_t> now_ms,
                                       const std::map<std::uint64_t, std::uint64_t>& databases) {
  py::bytes chunk;
  const WithoutGil unlocked;
  const auto next_chunk = [&]() -> Result<BytesView> {
    const WithGil locked(unlocked);
    chunk = call_python(read);
    return view(chunk);
  };
  const auto write_batch = [&](BytesView commands, std::uint64_t keys) {
    if (!sink) return;
    const WithGil locked(unlocked);
    call_python(*sink, py::bytes(commands.data(), commands.size()), keys);
  };
  return value_or_throw(migrate::convert_rdb(next_chunk, size,
                                             {.max_request_bytes = max_request_bytes,
                                              .overwrite = overwrite,
                                              .now_ms = now_ms,
                                              .databases = databases},
                                             write_batch));
}

}  // namespace

void register_migrate(py::module_& module) {
  using migrate::ImportReport;
  module.attr("DEFAULT_MAX_REQUEST_BYTES") = migrate::ImportOptions().max_request_bytes;
  py::class_<ImportReport>(module, "Report", "The contents of an RDB file.")
      .def_readonly("size", &ImportReport::size, "Size of the snapshot in bytes.")
      .def_readonly("keys", &ImportReport::keys, "Number of converted keys.")
      .def_readonly("expired_keys", &ImportReport::expired_keys, "Number of expired keys.")
      .def_readonly("libraries", &ImportReport::libraries, "Number of function libraries.")
      .def_readonly("keys_by_database", &ImportReport::keys_by_database,
                    "Number of converted keys in each database.")
      .def_property_readonly("aux_fields", &binary_dict<&ImportReport::aux_fields>,
                             "Properties of the file.")
      .def_property_readonly(
          "unsupported", &omission_rows<&ImportReport::unsupported>,
          "(reason, count, example keys) for the keys that a cluster cannot hold.")
      .def_property_readonly(
          "skipped_metadata", &omission_rows<&ImportReport::skipped_metadata>,
          "(reason, count, example keys) for skipped data that is not the content of a key.");
  module.def("convert_rdb", &convert_rdb_file, py::arg("read"), py::arg("size"), py::arg("sink"),
             py::kw_only(), py::arg("max_request_bytes"), py::arg("overwrite"), py::arg("now_ms"),
             py::arg("databases"),
             "Converts the `size` bytes that `read()` returns in chunks. Calls `sink(commands, "
             "complete_keys)` for each batch. Raises Corruption, or StorageError for an unknown "
             "encoding.");
}

}  // namespace kvcluster::python
