#include "storage/checkpoint/scrub.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "base/xxh3.hpp"
#include "kv/machine/meta.hpp"

namespace kvcluster::storage {

Result<Scrub::StepResult> Scrub::step(std::uint64_t bytes, std::uint64_t requests) {
  const bool was_saved = hash_.has_value();
  auto progress = advance(bytes, requests);
  if (progress && !progress->done) {
    KV_TRY(save(position_in(*store_.meta()), /*sync=*/false));
  } else if (was_saved) {
    KV_TRY(save({}, /*sync=*/false));  // also after a mismatch, which may lie in the saved hash
  }
  return progress;
}

Result<Scrub::StepResult> Scrub::advance(std::uint64_t bytes, std::uint64_t requests) {
  const auto view = ReadTransaction::begin(store_.environment());
  if (!view) return std::unexpected(view.error());
  const auto meta = read_checkpoint_meta(*view);
  if (!meta) return std::unexpected(meta.error());
  if (!*meta) return StepResult{.done = true};
  const auto state = kv::decode_meta((*meta)->state_machine);
  if (!state) return std::unexpected(state.error());
  if (!hash_ || hash_->level() != state->hash.level()) {  // a new level restarts the pass
    hash_.emplace(state->hash.key(), state->hash.level());
    space_ = 0;
    next_key_.clear();
  }

  bytes += std::exchange(written_ahead_bytes_, 0);
  auto progress = kv::catch_corruption([&] { return scan(*view, bytes, requests); });
  if (!progress || !progress->done) return progress;

  hash_->add(kv::parts_of(state->meta));
  const std::uint64_t index = state->meta.index.value();
  if (hash_->digest(index) == state->hash.digest(index)) return progress;
  return corruption(fmt::format("the records at index {} do not match the state checksum", index));
}

Result<Scrub::StepResult> Scrub::scan(const ReadTransaction& view, std::uint64_t bytes,
                                      std::uint64_t requests) {
  constexpr std::uint64_t kBytesPerCount = 4096;  // counting the requests takes a system call
  const std::uint64_t requests_before = store_.disk().read_requests();
  std::uint64_t counted_at = 0;
  StepResult progress{.resumed = resumed_};
  for (; space_ < kv::kSpaceCount; ++space_) {
    const auto space = static_cast<kv::Space>(space_);
    ReadCursor cursor(view, space);
    for (cursor.seek(next_key_); cursor.valid(); cursor.next()) {
      next_key_ = cursor.key();
      if (progress.bytes >= std::min(bytes, counted_at + kBytesPerCount)) {
        counted_at = progress.bytes;
        progress.requests = store_.disk().read_requests() - requests_before;
        if (progress.bytes >= bytes || progress.requests >= requests) return progress;
      }
      if (kv::spec_of(space).is_hashed) hash_->add(space, cursor.key(), cursor.value());
      progress.bytes += cursor.key().size() + cursor.value().size();
    }
    next_key_.clear();
  }
  progress.requests = store_.disk().read_requests() - requests_before;
  progress.done = true;
  return progress;
}

Status Scrub::before_checkpoint(const CheckpointJob& job) {
  if (!hash_ || job.environment != store_.environment()->number()) return {};
  const auto view = ReadTransaction::begin(store_.environment());
  if (!view) return std::unexpected(view.error());
  return kv::catch_corruption([&] {
    // Either checkpoint may survive a crash.
    const Bytes before = position_in(*store_.meta());
    account_for(*job.frozen, *view);
    return save(before + position_in(job.meta), /*sync=*/true);
  });
}

void Scrub::account_for(const Memtable& changes, const ReadTransaction& view) {
  if (changes.is_cleared()) hash_->clear();
  for (std::size_t i = 0; i < kv::kSpaceCount; ++i) {
    const auto space = static_cast<kv::Space>(i);
    const bool cleared = changes.hides_lower_layers(space);
    EntryReadAhead read_ahead(view, changes, space);
    for (const MemtableEntry& entry : changes.ordered(space)) {
      const bool visited = i < space_ || (i == space_ && entry.key() < next_key_);
      if (!visited) written_ahead_bytes_ += entry.key().size() + entry.value().size();
      if (!visited || !kv::spec_of(space).is_hashed) continue;
      read_ahead.advance();
      if (const auto old = cleared ? std::nullopt : view.get(space, entry.key())) {
        hash_->remove(space, entry.key(), *old);
      }
      if (!entry.is_tombstone()) hash_->add(space, entry.key(), entry.value());
    }
  }
}

// docs/internals/format.md, "scrub".
void Scrub::resume() {
  constexpr std::size_t kMaxFileBytes = 4096;
  const auto saved = read_file(store_.disk(), file_name(), kMaxFileBytes);
  if (!saved || !store_.meta()) return;
  const BytesView meta = store_.meta()->state_machine;
  const auto state = kv::decode_meta(meta);
  Decoder file(*saved);
  const BytesView positions = file.bytes();
  if (!state || file.u32() != crc32c(positions)) return;
  for (Decoder in(positions); in.ok() && in.remaining() > 0;) {
    const std::uint64_t checkpoint = in.u64();
    const FeatureLevel level = in.u8();
    const std::uint8_t space = in.u8();
    const BytesView key = in.bytes();
    const BytesView hash = in.raw(kv::StateChecksum::kEncodedSize);
    if (!in.ok() || checkpoint != xxh3(meta) || level != state->hash.level()) continue;
    hash_.emplace(state->hash).decode(hash);
    space_ = space;
    next_key_ = key;
    resumed_ = true;
  }
}

Bytes Scrub::position_in(const CheckpointMeta& meta) const {
  Bytes position;
  Encoder out(position);
  out.u64(xxh3(meta.state_machine));
  out.u8(hash_->level());
  out.u8(static_cast<std::uint8_t>(space_));
  out.bytes(next_key_);
  hash_->encode(position);
  return position;
}

// A lack of disk space or file descriptors must not stop the node. A restart then only repeats a
// part of the pass.
Status Scrub::save(BytesView positions, bool sync) const {
  Bytes contents;
  Encoder(contents).bytes(positions);
  Encoder(contents).u32(crc32c(positions));
  const auto file = open_or_create(store_.disk(), file_name());
  if (!file) return {};
  Status saved = (*file)->write_at(0, contents);
  if (saved && sync) saved = (*file)->sync_data();
  return saved || saved.error().code == ErrorCode::kDiskFull ? Status() : saved;
}

std::string Scrub::file_name() const {
  return Environment::name_of(store_.environment()->number()) + "/scrub";
}

std::unexpected<Error> Scrub::corruption(std::string_view what) const {
  return fail(ErrorCode::kCorruption, fmt::format("{}: {}", store_.environment()->path(), what));
}

}  // namespace kvcluster::storage
