// A Disk wrapper that simulates a process kill by failing every mutation from a chosen operation
// onward.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "storage/checkpoint/lmdb_tree.hpp"
#include "storage/disk.hpp"
#include "testing/disk/flat_tree.hpp"

namespace kvcluster::storage::testing {

class StoppingDisk final : public Disk {
 public:
  explicit StoppingDisk(Disk& target, ErrorCode code = ErrorCode::kIo)
      : target_(target), code_(code) {}

  void stop_at(std::uint64_t operation) { stop_at_ = operation; }
  [[nodiscard]] std::uint64_t operations() const { return operations_; }
  [[nodiscard]] bool stopped() const { return operations_ > stop_at_; }

  [[nodiscard]] std::string path() const override { return target_.path(); }
  Result<std::unique_ptr<File>> open(const std::string& name, OpenMode mode) override {
    if (mode == OpenMode::kCreateNew) KV_TRY(count_operation());
    auto file = target_.open(name, mode);
    if (!file) return file;
    return std::make_unique<StoppingFile>(*this, std::move(*file));
  }
  Result<std::unique_ptr<Tree>> open_tree(const std::string& directory, OpenMode mode) override {
    return path().empty() ? open_flat_tree(*this, directory, mode, {0, Random(0)})
                          : open_lmdb_tree(*this, directory, mode);
  }
  Status rename(const std::string& from, const std::string& to) override {
    KV_TRY(count_operation());
    return target_.rename(from, to);
  }
  Status remove(const std::string& name) override {
    KV_TRY(count_operation());
    return target_.remove(name);
  }
  Result<std::vector<std::string>> list(const std::string& directory) override {
    return target_.list(directory);
  }
  Status sync_directory(const std::string& directory) override {
    KV_TRY(count_operation());
    return target_.sync_directory(directory);
  }
  Status make_directory(const std::string& name) override {
    KV_TRY(count_operation());
    return target_.make_directory(name);
  }
  Result<bool> exists(const std::string& name) override { return target_.exists(name); }

 private:
  class StoppingFile final : public File {
   public:
    StoppingFile(StoppingDisk& disk, std::unique_ptr<File> file)
        : disk_(disk), file_(std::move(file)) {}
    Result<std::size_t> read_at(std::uint64_t offset, std::span<char> out) override {
      return file_->read_at(offset, out);
    }
    Status write_at(std::uint64_t offset, BytesView bytes) override {
      KV_TRY(disk_.count_operation());
      return file_->write_at(offset, bytes);
    }
    Status sync_data() override {
      KV_TRY(disk_.count_operation());
      return file_->sync_data();
    }
    Result<std::uint64_t> size() const override { return file_->size(); }
    Status fill_zero(std::uint64_t from, std::uint64_t to) override {
      KV_TRY(disk_.count_operation());
      return file_->fill_zero(from, to);
    }

   private:
    StoppingDisk& disk_;
    std::unique_ptr<File> file_;
  };

  Status count_operation() {
    if (operations_++ >= stop_at_) return fail(code_, "stopped");
    return {};
  }

  Disk& target_;
  ErrorCode code_;
  std::uint64_t stop_at_ = UINT64_MAX;
  std::uint64_t operations_ = 0;
};

}  // namespace kvcluster::storage::testing
