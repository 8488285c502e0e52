#include "server/export/export_thread.hpp"

#include <fmt/format.h>
#include <pthread.h>

#include <condition_variable>
#include <exception>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>

#include "migrate/rdb_export.hpp"
#include "server/logging/crash_reporter.hpp"
#include "storage/checkpoint/checkpoint.hpp"
#include "storage/table/layered_table.hpp"

namespace kvcluster::server {
namespace {

// A sink can stop the exporter only by throwing.
struct SinkFailed : std::exception {};

std::string portability_warning(const migrate::ExportSummary& summary) {
  std::string warning;
  if (summary.unportable_stream) warning += "Redis 8.8 and Valkey 9.1 cannot read a stream in it. ";
  if (summary.field_ttls > 0) warning += "Its TTLs of hash fields need Redis 7.4 or later. ";
  if (!summary.valkey_libraries.empty()) warning += "Its functions need Valkey. ";
  if (warning.empty()) return warning;
  return fmt::format("the RDB file does not suit every server. {}See `kvcluster export`", warning);
}

// Releases the checkpoint before it returns.
Result<node::Exported> export_checkpoint(node::ExportJob job,
                                         absl::FunctionRef<Status(BytesView)> sink) {
  const auto table = storage::LayeredTable::open(std::move(job.checkpoint));
  if (!table) return std::unexpected(table.error());
  const auto meta = storage::read_checkpoint_meta((*table)->base());
  if (!meta) return std::unexpected(meta.error());
  if (!*meta) return fail(ErrorCode::kNotFound, "there is no checkpoint yet");
  Status written;
  try {
    kv::StateMachine state(**table);
    KV_TRY(state.restore((*meta)->state_machine));
    std::uint64_t bytes = 0;
    const auto read_ahead = [&](auto keys) {
      (*table)->base().read_ahead_keys(kv::Space::kPage, keys);
    };
    const migrate::ExportOptions options{.wall_ms = job.wall_ms, .read_ahead_pages = read_ahead};
    const auto summary = migrate::export_rdb(state, options, [&](BytesView chunk) {
      written = sink(chunk);
      if (!written) throw SinkFailed();
      bytes += chunk.size();
    });
    return node::Exported{
        .keys = summary.keys, .bytes = bytes, .warning = portability_warning(summary)};
  } catch (const SinkFailed&) {
    return std::unexpected(written.error());
  } catch (const kv::CorruptRecord& corrupt) {
    return fail(ErrorCode::kCorruption, corrupt.what());
  }
}

class ExportThread final : public node::ExportWorker {
 public:
  ExportThread(node::ExportJob job, DumpFile dump, std::function<void()> wake)
      : dump_(std::move(dump)),
        wake_(std::move(wake)),
        thread_(&ExportThread::run, this, std::move(job)) {}
  ~ExportThread() override {
    cancel({ErrorCode::kClosed, "the node is stopping"});
    thread_.join();
  }
  ExportThread(const ExportThread&) = delete;
  ExportThread& operator=(const ExportThread&) = delete;

  Bytes take_chunk() override {
    const std::scoped_lock lock(mutex_);
    if (!chunk_.empty()) changed_.notify_one();
    return std::exchange(chunk_, {});
  }
  void cancel(Error reason) override {
    const std::scoped_lock lock(mutex_);
    may_continue_ = std::unexpected(std::move(reason));
    changed_.notify_one();
  }
  std::optional<Result<node::Exported>> result() override {
    const std::scoped_lock lock(mutex_);
    return result_;
  }

 private:
  void run(node::ExportJob job) {
    static_cast<void>(::pthread_setname_np(::pthread_self(), "export"));
    const CrashReporter crash_reporter;
    const bool is_dump = job.target == node::ExportTarget::kDumpFile;
    const auto send = [this](BytesView chunk) { return hand_over(chunk); };
    auto exported = is_dump ? write_dump(std::move(job)) : export_checkpoint(std::move(job), send);
    // The storage layer advises a restart, which a failed dump does not need.
    if (is_dump && !exported && exported.error().code == ErrorCode::kDiskFull) {
      exported.error().context =
          fmt::format("not enough disk space for {}. Add disk space, or use redis-cli --rdb",
                      dump_.path.string());
    }
    {
      const std::scoped_lock lock(mutex_);
      result_ = std::move(exported);
    }
    wake_();
  }

  Result<node::Exported> write_dump(node::ExportJob job) {
    DumpWriter writer(dump_, job.min_free_bytes, job.is_paced);
    KV_TRY(writer.open());
    auto exported = export_checkpoint(std::move(job), [&](BytesView chunk) -> Status {
      KV_TRY(writer.append(chunk));
      const std::scoped_lock lock(mutex_);
      return may_continue_;
    });
    if (!exported) return exported;
    auto moved_to = writer.commit();
    if (!moved_to) return std::unexpected(std::move(moved_to).error());
    exported->moved_to = std::move(*moved_to);
    return exported;
  }

  // Waits until the event loop has taken the chunk.
  Status hand_over(BytesView chunk) {
    Bytes copy(chunk);
    std::unique_lock lock(mutex_);
    chunk_ = std::move(copy);
    wake_();
    changed_.wait(lock, [this] { return chunk_.empty() || !may_continue_; });
    return may_continue_;
  }

  DumpFile dump_;
  std::function<void()> wake_;

  std::mutex mutex_;
  std::condition_variable changed_;
  Bytes chunk_;                                   // guarded by mutex_
  Status may_continue_;                           // guarded by mutex_
  std::optional<Result<node::Exported>> result_;  // guarded by mutex_

  std::thread thread_;  // declared last, because it uses the other members
};

}  // namespace

Result<std::unique_ptr<node::ExportWorker>> start_export_thread(node::ExportJob job, DumpFile dump,
                                                                std::function<void()> wake) {
  try {
    return std::make_unique<ExportThread>(std::move(job), std::move(dump), std::move(wake));
  } catch (const std::system_error& error) {
    return fail(ErrorCode::kUnavailable, fmt::format("cannot start a thread: {}", error.what()));
  }
}

}  // namespace kvcluster::server
