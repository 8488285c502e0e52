// Owns the background storage threads and delivers their reports to the event loop.
//
// Thread-safety: use only on the event loop.
#pragma once

#include <asio/io_context.hpp>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "node/ports.hpp"
#include "server/checkpointer.hpp"
#include "server/export/dump_file.hpp"
#include "server/wal_thread.hpp"

namespace kvcluster::server {

class Workers final : public node::Workers {
 public:
  using LogCallback = std::function<void(const node::LogWritten&)>;
  using CheckpointCallback = std::function<void(node::CheckpointerReport)>;

  // The callbacks run on `io`, which must outlive this object.
  Workers(asio::io_context& io, std::size_t chunk_bytes, DumpFile dump, LogCallback on_log,
          CheckpointCallback on_checkpointer);

  void attach_store(storage::Store& store) override;
  void detach_store() override;
  [[nodiscard]] Status write_log(storage::WriterJob job) override;
  [[nodiscard]] Status submit_job(node::CheckpointerJob job) override;
  [[nodiscard]] Result<std::unique_ptr<node::ExportWorker>> start_export(
      const node::ExportJob& job) override;
  [[nodiscard]] std::optional<WallMillis> dump_time() const override { return dump_.written_at(); }
  [[nodiscard]] bool has_foreign_dump() const override { return dump_.is_foreign(); }
  [[nodiscard]] Status link_dump() override { return dump_.create_link(); }
  [[nodiscard]] const DumpFile& dump() const { return dump_; }
  void before_log_write(const std::vector<raft::PersistBatch>& /*batches*/) override {
    checkpointer_->cancel_preallocation();
  }

 private:
  void deliver_checkpointer_report();

  asio::io_context& io_;
  std::size_t chunk_bytes_;
  DumpFile dump_;  // its path is empty if the node writes no dumps
  LogCallback on_log_;
  CheckpointCallback on_checkpointer_;
  std::uint64_t generation_ = 0;  // used to ignore reports for a previous store
  std::unique_ptr<WalThread> wal_thread_;
  // Undelivered reports are kept here so that detach_store() can destroy them. A report may hold an
  // open LMDB environment (database file), which must be closed before the store reopens it.
  std::mutex reports_mutex_;
  std::deque<node::CheckpointerReport> reports_;  // guarded by reports_mutex_
  std::unique_ptr<Checkpointer> checkpointer_;
};

}  // namespace kvcluster::server
