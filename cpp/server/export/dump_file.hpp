// Replaces the dump file (--dump-file) atomically.
//
// The file `dumps` in the data directory identifies the dumps that this node wrote
// (docs/internals/format.md). The Redis entry point takes any other dump as an attempt to restore.
// Invariant: no crash leaves a dump of this node that `dumps` does not list.
// Invariant: the link (--dump-link) exists only while it has every acknowledged write.
//
// Thread-safety: at most one DumpWriter may exist for a path.
#pragma once

#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/result.hpp"
#include "base/time.hpp"
#include "storage/disk.hpp"

namespace kvcluster::server {

struct DumpFile {
  // Returns nullopt unless the file exists and this node wrote it.
  [[nodiscard]] std::optional<WallMillis> written_at() const;
  // Returns true if the file exists and this node did not write it.
  [[nodiscard]] bool is_foreign() const;
  // Returns true if Redis has saved the file at or after `loaded_at`.
  [[nodiscard]] bool is_newer_than_load() const;
  // Identifies the file's contents. Returns an empty string if the file cannot be read.
  [[nodiscard]] std::string size_and_checksum() const;
  // Removes an unfinished dump. A failure is left for the next dump to report.
  void remove_temporary() const;
  // Returns true if Redis has replaced the manifest beside `link`. Errors: kIo, kNotFound.
  [[nodiscard]] Result<bool> has_foreign_manifest() const;
  // These two are durable, and do nothing if `link` is empty.
  [[nodiscard]] Status create_link() const;
  [[nodiscard]] Status remove_link() const;

  std::filesystem::path path;  // absolute
  std::filesystem::path data_directory;
  std::filesystem::path link;
  std::optional<std::uint64_t> loaded_at{};  // Unix seconds; set in the run that follows a load
};

// Errors: kDiskFull, kIo, kNotFound. None of them is fatal for the node.
class DumpWriter {
 public:
  // The dump fails before it leaves less than `min_free_bytes` on the data directory's disk.
  DumpWriter(DumpFile dump, std::uint64_t min_free_bytes, bool is_paced)
      : dump_(std::move(dump)), min_free_bytes_(min_free_bytes), is_paced_(is_paced) {}
  ~DumpWriter() { dump_.remove_temporary(); }
  DumpWriter(const DumpWriter&) = delete;
  DumpWriter& operator=(const DumpWriter&) = delete;

  [[nodiscard]] Status open();
  [[nodiscard]] Status append(BytesView chunk);
  // Durably replaces the dump. If this node did not write the previous file, returns the path to
  // which that file was moved. Fails instead if that file is newer than the load.
  [[nodiscard]] Result<std::string> commit();

 private:
  [[nodiscard]] Result<std::string> move_aside();

  DumpFile dump_;
  std::uint64_t min_free_bytes_;
  bool is_paced_;
  std::unique_ptr<storage::Disk> directory_;
  std::unique_ptr<storage::File> file_;
  std::uint64_t size_ = 0;
};

}  // namespace kvcluster::server
