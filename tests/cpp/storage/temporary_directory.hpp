// A temporary directory that is removed recursively on destruction.
#pragma once

#include <gtest/gtest.h>
#include <stdlib.h>
#include <unistd.h>

#include <filesystem>
#include <string>

namespace kvcluster::storage::testing {

// Prefers a file system in memory, because a sync on a busy disk can take a second. In containers,
// /dev/shm is often too small.
inline std::filesystem::path fast_temporary_root() {
  std::error_code error;
  const bool has_room = std::filesystem::space("/dev/shm", error).available >= (2U << 30U);
  if (!error && has_room && ::access("/dev/shm", W_OK) == 0) return "/dev/shm";
  return std::filesystem::temp_directory_path();
}

class TemporaryDirectory {
 public:
  TemporaryDirectory() : TemporaryDirectory(fast_temporary_root()) {}
  explicit TemporaryDirectory(const std::filesystem::path& root) {
    path_ = (root / "kv-storage-XXXXXX").string();
    EXPECT_NE(::mkdtemp(path_.data()), nullptr);
  }
  ~TemporaryDirectory() {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }
  TemporaryDirectory(const TemporaryDirectory&) = delete;
  TemporaryDirectory& operator=(const TemporaryDirectory&) = delete;

  [[nodiscard]] const std::string& path() const { return path_; }
  [[nodiscard]] std::string file(const std::string& name) const { return path_ + "/" + name; }

 private:
  std::string path_;
};

}  // namespace kvcluster::storage::testing
