#include "server/workers.hpp"

#include <asio/post.hpp>
#include <utility>

#include "server/export/export_thread.hpp"

namespace kvcluster::server {

Workers::Workers(asio::io_context& io, std::size_t chunk_bytes, DumpFile dump, LogCallback on_log,
                 CheckpointCallback on_checkpointer)
    : io_(io),
      chunk_bytes_(chunk_bytes),
      dump_(std::move(dump)),
      on_log_(std::move(on_log)),
      on_checkpointer_(std::move(on_checkpointer)) {}

void Workers::attach_store(storage::Store& store) {
  // The store is locked, so no other process of this node is writing a dump.
  if (!dump_.path.empty()) dump_.remove_temporary();
  const std::uint64_t generation = ++generation_;
  wal_thread_ =
      std::make_unique<WalThread>(store.wal(), [this, generation](node::LogWritten report) {
        asio::post(io_, [this, generation, report = std::move(report)] {
          if (generation == generation_) on_log_(report);
        });
      });
  checkpointer_ =
      std::make_unique<Checkpointer>(store, chunk_bytes_, [this](node::CheckpointerReport report) {
        {
          const std::scoped_lock lock(reports_mutex_);
          reports_.push_back(std::move(report));
        }
        asio::post(io_, [this] { deliver_checkpointer_report(); });
      });
}

void Workers::detach_store() {
  ++generation_;
  wal_thread_.reset();
  checkpointer_.reset();
  reports_.clear();  // no lock is needed, because the checkpointer thread has exited
}

Status Workers::write_log(storage::WriterJob job) { return wal_thread_->push(std::move(job)); }
Status Workers::submit_job(node::CheckpointerJob job) {
  return checkpointer_->push(std::move(job));
}

Result<std::unique_ptr<node::ExportWorker>> Workers::start_export(const node::ExportJob& job) {
  return start_export_thread(job, dump_, [this] { asio::post(io_, [] {}); });
}

void Workers::deliver_checkpointer_report() {
  std::unique_lock lock(reports_mutex_);
  if (reports_.empty()) return;
  node::CheckpointerReport report = std::move(reports_.front());
  reports_.pop_front();
  lock.unlock();
  on_checkpointer_(std::move(report));
}

}  // namespace kvcluster::server
