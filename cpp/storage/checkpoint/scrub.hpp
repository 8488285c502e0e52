// One pass over the checkpoint that verifies every record's checksum and the state checksum.
//
// A pass runs in short steps and holds no transaction between them, so it neither blocks
// checkpoints nor keeps LMDB from reusing pages. A checkpoint may change a record that the pass has
// already hashed. The state checksum is a multiset hash, so the pass then subtracts the old record
// from its running hash and adds the new one.
//
// A pass saves its position and hash beside the checkpoint, and continues there after a restart.
//
// Thread-safety: used only by the thread that writes checkpoints.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/state/state_checksum.hpp"
#include "storage/checkpoint/checkpoint.hpp"

namespace kvcluster::storage {

class Scrub {
 public:
  struct StepResult {
    std::uint64_t bytes = 0;     // verified by this step
    std::uint64_t requests = 0;  // sent to the disk by this step
    bool done = false;
    bool resumed = false;  // an earlier process began the pass
  };

  // `store` must outlive the pass. Discard the pass after an error or a snapshot install.
  explicit Scrub(const CheckpointStore& store) : store_(store) { resume(); }

  // Verifies about `bytes` of records, plus as many bytes as checkpoints have written to the
  // unvisited key range since the last step. Stops early after about `requests` disk reads.
  // Requires: the pass is not done. Errors: kCorruption, kIo.
  [[nodiscard]] Result<StepResult> step(std::uint64_t bytes, std::uint64_t requests = UINT64_MAX);

  // Must be called before `job` is written. Errors: kCorruption, kIo.
  [[nodiscard]] Status before_checkpoint(const CheckpointJob& job);

 private:
  [[nodiscard]] Result<StepResult> advance(std::uint64_t bytes, std::uint64_t requests);
  [[nodiscard]] Result<StepResult> scan(const ReadTransaction& view, std::uint64_t bytes,
                                        std::uint64_t requests);
  // Continues from the position that was saved for the newest checkpoint, if there is one.
  void resume();
  [[nodiscard]] Bytes position_in(const CheckpointMeta& meta) const;
  [[nodiscard]] Status save(BytesView positions, bool sync) const;
  [[nodiscard]] std::string file_name() const;
  // Updates the hash for the changes to records that this pass has already visited.
  void account_for(const Memtable& changes, const ReadTransaction& view);
  [[nodiscard]] std::unexpected<Error> corruption(std::string_view what) const;

  const CheckpointStore& store_;
  // Invariant: hash_ covers the records of the newest checkpoint before (space_, next_key_).
  std::optional<kv::StateChecksum> hash_;
  std::size_t space_ = 0;
  Bytes next_key_;
  std::uint64_t written_ahead_bytes_ = 0;
  bool resumed_ = false;
};

}  // namespace kvcluster::storage
