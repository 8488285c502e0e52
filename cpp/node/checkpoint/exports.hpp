// Exports checkpoints in Redis's RDB format, for the dump file and for `redis-cli --rdb`.
//
// An export waits for a checkpoint, and then reads it on a thread of its own. Like a backup, it
// keeps the disk space of that checkpoint in use, and is aborted when the node needs the space.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <vector>

#include "base/ids.hpp"
#include "node/checkpoint/export_job.hpp"

namespace kvcluster::node {

struct JobContext;

// The progress of one export. Its owner cancels the export by destroying this object.
struct Export {
  Bytes chunk;                             // for a client; refilled once the owner has emptied it
  std::optional<Result<Exported>> result;  // no further chunk follows
};

class Exports {
 public:
  // Each export to a client takes a thread and four chunks of memory.
  static constexpr std::ptrdiff_t kMaxClients = 4;

  // `node` must outlive this object.
  explicit Exports(const JobContext& node) : node_(node) {}
  ~Exports();
  Exports(const Exports&) = delete;
  Exports& operator=(const Exports&) = delete;

  // Begins an export that includes all entries applied so far.
  [[nodiscard]] std::shared_ptr<Export> begin(ExportTarget target);
  // Call it once per iteration, with the index of the newest checkpoint. Throws kv::CorruptRecord
  // if an export has read one.
  void process(Index checkpoint);
  void abort_for_space();
  // Applies to the exports that have not started to write.
  void stop_pacing() { is_paced_ = false; }

  [[nodiscard]] bool needs_checkpoint() const;
  [[nodiscard]] bool any_active() const;

 private:
  struct Job {
    ExportTarget target;
    Index min_index;
    std::weak_ptr<Export> progress;
    std::unique_ptr<ExportWorker> worker{};  // null until a checkpoint includes `min_index`
  };

  // Returns true if the job has ended.
  [[nodiscard]] bool advance(Job& job, Index checkpoint);

  const JobContext& node_;
  std::vector<Job> jobs_;
  bool is_paced_ = true;
};

}  // namespace kvcluster::node
