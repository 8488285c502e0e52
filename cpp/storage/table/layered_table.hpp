// The state machine's table. It has three layers, from top to bottom: the active memtable, the
// frozen memtable that is being checkpointed, and the newest checkpoint (the base).
//
// Thread-safety: used only by the event loop, except that the checkpointer may read the frozen
// memtable concurrently. Views returned by get() are valid until the next non-const call.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/table/table.hpp"
#include "storage/checkpoint/environment.hpp"
#include "storage/table/empty_ranges.hpp"
#include "storage/table/memtable.hpp"

namespace kvcluster::storage {

// Layers that a table no longer uses. The caller chooses where to destroy them, because that is
// slow: closing a deleted file takes about 0.4 s per GB.
struct OldLayers {
  std::shared_ptr<const Memtable> active{};
  std::shared_ptr<const Memtable> frozen{};
  std::shared_ptr<Environment> base{};
  std::uint64_t file_bytes = 0;  // file size of `base`
};

class LayeredTable final : public kv::Table {
 public:
  // Errors: kIo.
  [[nodiscard]] static Result<std::unique_ptr<LayeredTable>> open(
      std::shared_ptr<Environment> base);

  [[nodiscard]] std::optional<BytesView> get(kv::Space space, BytesView key) const override;
  void put(kv::Space space, BytesView key, BytesView value) override;
  [[nodiscard]] bool edit(kv::Space space, BytesView key, const Edit& edit) override;
  void erase(kv::Space space, BytesView key) override;
  void scan(kv::Space space, BytesView from, const Visitor& visitor) const override;
  void prefetch(kv::Space space, std::span<const BytesView> keys) const override;
  [[nodiscard]] bool request(kv::Space space, BytesView key, Access access) const override;
  [[nodiscard]] bool try_scan(kv::Space space, BytesView from,
                              const Visitor& visitor) const override;
  void clear() override;

  // Freezes the active memtable and returns it for checkpointing.
  // Requires: no checkpoint is in progress.
  [[nodiscard]] std::shared_ptr<const Memtable> freeze();
  // Drops the frozen memtable, if any, once it has been checkpointed. Errors: kIo.
  [[nodiscard]] Status checkpoint_done();
  // Switches to another LMDB environment that contains the same records. Errors: kIo.
  [[nodiscard]] Result<OldLayers> move_base(std::shared_ptr<Environment> base);
  // Replaces all layers with an installed snapshot. Errors: kIo, which leaves the table unchanged.
  [[nodiscard]] Result<OldLayers> replace_base(std::shared_ptr<Environment> base);

  // Returns the memory usage of both memtables.
  [[nodiscard]] std::size_t memory_bytes() const;
  [[nodiscard]] std::size_t active_bytes() const { return active_->memory_bytes(); }
  // Estimates the memory that LMDB needs to write the active memtable in one transaction.
  [[nodiscard]] std::uint64_t dirty_page_bytes() const;
  // Returns true if clear() has made the checkpoint's records of `space` obsolete.
  [[nodiscard]] bool hides_base(kv::Space space) const;
  // Returns true if `key` has a live value in a layer below the active memtable.
  [[nodiscard]] bool exists_in_lower_layer(kv::Space space, BytesView key) const;
  // Returns the disk usage of the checkpoint.
  [[nodiscard]] TreeUsage usage() const { return base_.usage(); }
  // Returns an upper bound on the bytes that the next checkpoint writes, assuming that each changed
  // record rewrites a separate page.
  [[nodiscard]] std::uint64_t next_checkpoint_bytes() const;
  // Like next_checkpoint_bytes(), but includes the checkpoint in progress.
  [[nodiscard]] std::uint64_t unwritten_checkpoint_bytes() const;
  [[nodiscard]] std::uint64_t environment_number() const;
  // Increases whenever a record may have changed.
  [[nodiscard]] std::uint64_t version() const { return version_; }
  [[nodiscard]] const ReadTransaction& base() const { return base_; }

 private:
  [[nodiscard]] static std::uint64_t max_write_bytes(const Memtable& changes,
                                                     const TreeUsage& file);
  explicit LayeredTable(ReadTransaction base);

  // Unless `may_wait`, these two throw kv::ColdRecord where they would wait for the disk.
  void scan_layers(kv::Space space, BytesView from, const Visitor& visitor, bool may_wait) const;
  // Like scan(), but stops at a range that is known to be empty and returns the end of that range.
  // `tombstones` tracks the tombstones passed since the last live record.
  struct TombstoneRange;
  [[nodiscard]] std::optional<Bytes> scan_until_gap(kv::Space space, BytesView from,
                                                    const Visitor& visitor,
                                                    TombstoneRange& tombstones,
                                                    bool may_wait) const;
  // Looks up `key` in both memtables. Returns null if neither has a visible entry for it.
  [[nodiscard]] const MemtableEntry* find_entry(kv::Space space, BytesView key) const;

  std::shared_ptr<Memtable> active_;
  std::shared_ptr<const Memtable> frozen_;
  ReadTransaction base_;
  std::uint64_t version_ = 0;
  TreeUsage base_usage_;  // cached, because dirty_page_bytes() is called for each entry
  mutable std::array<EmptyRanges, kv::kSpaceCount> empty_ranges_;  // reset by freeze()
};

}  // namespace kvcluster::storage
