#include "testing/disk/flat_tree.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "kv/table/table.hpp"
#include "storage/checkpoint/current.hpp"
#include "storage/checkpoint/environment.hpp"
#include "storage/checkpoint/record_checksum.hpp"

namespace kvcluster::storage {
namespace {

constexpr std::size_t kHeaderBytes = 512;  // one sector, so a torn write affects only one header
constexpr std::size_t kFirstRecordOffset = 2 * kHeaderBytes;
constexpr std::size_t kTreeCount = kv::kSpaceCount + 1;
constexpr std::size_t kMaxExtents = 16;

struct FileExtent {
  std::uint64_t begin = 0;
  std::uint64_t bytes = 0;

  [[nodiscard]] std::uint64_t end() const { return begin + bytes; }
};

// Location of a commit's records in the file.
struct CommitLayout {
  std::uint64_t commit = 0;
  std::vector<FileExtent> extents{};  // non-empty extents in file order

  [[nodiscard]] std::uint64_t end() const {
    return extents.empty() ? kFirstRecordOffset : extents.back().end();
  }
  [[nodiscard]] std::uint64_t bytes() const {
    std::uint64_t sum = 0;
    for (const FileExtent& extent : extents) sum += extent.bytes;
    return sum;
  }
  // Maps a position in the record data to a file offset.
  [[nodiscard]] std::uint64_t offset_of(std::uint64_t position) const {
    for (const FileExtent& extent : extents) {
      if (position < extent.bytes) return extent.begin + position;
      position -= extent.bytes;
    }
    return end();
  }
  // Allocates space for the next commit, first in the gaps of this layout and then after its end.
  // Skips the smallest gap if the header cannot hold all extents.
  [[nodiscard]] CommitLayout next(std::uint64_t bytes) const {
    std::vector<FileExtent> gaps;
    std::uint64_t free_from = kFirstRecordOffset;
    for (const FileExtent& used : extents) {
      if (used.begin > free_from) gaps.push_back({free_from, used.begin - free_from});
      free_from = used.end();
    }
    if (gaps.size() == kMaxExtents)
      gaps.erase(std::ranges::min_element(gaps, {}, &FileExtent::bytes));
    gaps.push_back({free_from, bytes});
    CommitLayout next{.commit = commit + 1};
    for (const FileExtent& gap : gaps) {
      const std::uint64_t part = std::min(bytes, gap.bytes);
      if (part > 0) next.extents.push_back({gap.begin, part});
      bytes -= part;
    }
    return next;
  }
};

std::uint64_t header_offset(std::uint64_t commit) { return commit % 2 * kHeaderBytes; }

Bytes encode_commit_header(const CommitLayout& layout) {
  Bytes header;
  Encoder encoder(header);
  encoder.u64(layout.commit);
  for (std::size_t i = 0; i < kMaxExtents; ++i) {
    const FileExtent extent = i < layout.extents.size() ? layout.extents[i] : FileExtent{};
    encoder.u64(extent.begin);
    encoder.u64(extent.bytes);
  }
  encoder.u32(crc32c(header));
  return header;
}

// Returns nullopt if the header is torn or corrupt.
Result<std::optional<CommitLayout>> read_commit_header(File& file, std::uint64_t parity) {
  Bytes header(encode_commit_header({}).size(), '\0');
  const auto bytes_read = file.read_at(header_offset(parity), header);
  if (!bytes_read) return std::unexpected(bytes_read.error());
  Decoder decoder(header);
  CommitLayout layout;
  layout.commit = decoder.u64();
  for (std::size_t i = 0; i < kMaxExtents; ++i) {
    const FileExtent extent{.begin = decoder.u64(), .bytes = decoder.u64()};
    if (extent.bytes > 0) layout.extents.push_back(extent);
  }
  if (header != encode_commit_header(layout)) return std::optional<CommitLayout>();
  return std::optional(layout);
}

Result<std::optional<CommitLayout>> read_latest_header(File& file) {
  auto even = read_commit_header(file, 0);
  if (!even) return even;
  auto odd = read_commit_header(file, 1);
  if (!odd || !*even) return odd;
  return *odd && (*odd)->commit > (*even)->commit ? odd : even;
}

// The meta tree is stored first, so that it remains readable if a later record is corrupt.
std::size_t tree_of(std::uint8_t space) { return static_cast<std::uint8_t>(space + 1); }
std::uint8_t space_of(std::size_t tree) { return static_cast<std::uint8_t>(tree - 1); }

// The records of a commit, up to the first corrupt one. Must not be moved, because `trees` points
// into `raw`.
struct Records {
  Bytes raw;
  std::array<std::vector<TreeRecord>, kTreeCount> trees;
  std::size_t last_tree = 0;                  // tree of the last valid record
  std::optional<std::size_t> corrupt_offset;  // offset in `raw`

  // Returns the result of an unsuccessful lookup. Absence cannot be proven past a corrupt record.
  [[nodiscard]] LookupResult missing(std::size_t tree) const {
    return corrupt_offset && tree >= last_tree ? LookupResult::kCorrupt : LookupResult::kNotFound;
  }
};

void build_index(Records& records) {
  Decoder decoder(records.raw);
  while (!decoder.finished()) {
    const std::size_t position = records.raw.size() - decoder.remaining();
    const std::uint8_t space = decoder.u8();
    const std::uint16_t key_size = decoder.u16();
    const std::uint32_t stored_size = decoder.u32();
    const BytesView key = decoder.raw(key_size);
    const BytesView stored = decoder.raw(stored_size);
    if (!decoder.ok() || tree_of(space) >= kTreeCount || !checked_value(space, key, stored)) {
      records.corrupt_offset = position;
      return;
    }
    records.last_tree = tree_of(space);
    records.trees[records.last_tree].push_back({key, stored});
  }
}

class FlatCursor final : public TreeCursor {
 public:
  FlatCursor(const Records& records, std::size_t tree, RandomResidency& residency)
      : records_(records), tree_(tree), residency_(residency) {}

  TreeSearch seek(BytesView from) override {
    const auto& sorted = records_.trees[tree_];
    const auto first = std::ranges::lower_bound(sorted, from, {}, &TreeRecord::key);
    position_ = static_cast<std::size_t>(first - sorted.begin());
    TreeSearch search;
    if (first != sorted.end()) search.at_or_after = *first;
    search.is_match = search.at_or_after && first->key == from;
    if (!search.is_match && position_ > 0) search.before = sorted[position_ - 1];
    search.is_corrupt = !search.at_or_after && records_.missing(tree_) == LookupResult::kCorrupt;
    return search;
  }
  LookupResult next(TreeRecord& record) override {
    ++position_;
    const auto& sorted = records_.trees[tree_];
    if (position_ >= sorted.size()) return records_.missing(tree_);
    record = sorted[position_];
    return LookupResult::kFound;
  }
  bool request_next() override { return residency_.is_resident(); }

 private:
  const Records& records_;
  std::size_t tree_;
  RandomResidency& residency_;
  std::size_t position_ = 0;
};

class FlatTree final : public Tree {
 public:
  FlatTree(std::unique_ptr<File> file, std::string name, const RandomResidency& residency)
      : file_(std::move(file)), name_(std::move(name)), residency_(residency) {}

  [[nodiscard]] RandomResidency& residency() { return residency_; }

  Status recover() {
    const auto header = read_latest_header(*file_);
    if (!header) return std::unexpected(header.error());
    if (!*header) return corruption(0, "both headers are corrupt");
    current_ = **header;
    const auto records = read();
    if (!records) return std::unexpected(records.error());
    KV_TRY(check_intact(**records));
    return write_header();  // the previous process may not have synced it
  }

  // Always reads from the disk, so that injected corruption is detected and never masked by a
  // cache.
  [[nodiscard]] Result<std::shared_ptr<const Records>> read() {
    auto records = std::make_shared<Records>();
    const auto size = file_->size();
    if (!size) return std::unexpected(size.error());
    if (current_.end() > *size) return corruption(*size, "the file is truncated");
    records->raw.resize(static_cast<std::size_t>(current_.bytes()));
    std::span<char> remaining = records->raw;
    for (const FileExtent& extent : current_.extents) {
      const auto bytes_read = file_->read_at(extent.begin, remaining.first(extent.bytes));
      if (!bytes_read) return std::unexpected(bytes_read.error());
      remaining = remaining.subspan(extent.bytes);
    }
    build_index(*records);
    return records;
  }

  Status write(BytesView records) {
    // Leave the last commit intact for crash recovery.
    const CommitLayout next = current_.next(records.size());
    // Reserve the space up front. A partial write would use up the remaining disk space.
    const auto size = file_->size();
    if (!size) return std::unexpected(size.error());
    KV_TRY(file_->fill_zero(*size, next.end()));
    for (const FileExtent& extent : next.extents) {
      KV_TRY(file_->write_at(extent.begin, records.substr(0, extent.bytes)));
      records.remove_prefix(extent.bytes);
    }
    KV_TRY(file_->sync_data());
    current_ = next;
    return write_header();
  }

  Result<std::unique_ptr<TreeView>> begin_read() override;
  Result<std::unique_ptr<TreeWriter>> begin_write() override;

  [[nodiscard]] TreeCheck check() const override { return TreeCheck::kFull; }

  [[nodiscard]] TreeUsage space() const {
    return {.file_bytes = file_->size().value_or(current_.end()),
            .used_bytes = kFirstRecordOffset + current_.bytes(),
            .write_overhead_bytes = current_.bytes()};
  }

  [[nodiscard]] Status check_intact(const Records& records) const {
    if (!records.corrupt_offset) return {};
    return corruption(current_.offset_of(*records.corrupt_offset), "record checksum mismatch");
  }

 private:
  [[nodiscard]] Status write_header() {
    KV_TRY(file_->write_at(header_offset(current_.commit), encode_commit_header(current_)));
    return file_->sync_data();
  }
  [[nodiscard]] std::unexpected<Error> corruption(std::uint64_t offset,
                                                  std::string_view message) const {
    return fail(ErrorCode::kCorruption, fmt::format("{}, offset {}: {}", name_, offset, message));
  }

  std::unique_ptr<File> file_;
  std::string name_;
  RandomResidency residency_;
  CommitLayout current_;
};

class FlatView final : public TreeView {
 public:
  FlatView(FlatTree& tree, std::shared_ptr<const Records> records)
      : tree_(tree), records_(std::move(records)) {}

  TreeSearch find(std::uint8_t space, BytesView key) const override {
    return FlatCursor(*records_, tree_of(space), tree_.residency()).seek(key);
  }
  std::unique_ptr<TreeCursor> new_cursor(std::uint8_t space) const override {
    return std::make_unique<FlatCursor>(*records_, tree_of(space), tree_.residency());
  }
  bool request(std::uint8_t /*space*/, BytesView /*key*/) const override {
    return tree_.residency().is_resident();
  }
  TreeUsage usage() const override { return tree_.space(); }

 private:
  FlatTree& tree_;
  std::shared_ptr<const Records> records_;
};

class FlatChange final : public TreeWriter {
 public:
  FlatChange(FlatTree& tree, const Records& records) : tree_(tree) {
    for (std::size_t i = 0; i < kTreeCount; ++i) {
      for (const TreeRecord& record : records.trees[i]) {
        trees_[i].emplace_hint(trees_[i].end(), record.key, record.stored);
      }
    }
  }

  Status put(std::uint8_t space, BytesView key, BytesView value, bool /*append*/) override {
    Bytes& stored = trees_[tree_of(space)][Bytes(key)];
    stored = value;
    Encoder(stored).u32(record_checksum(space, key, value));
    return {};
  }
  Status erase(std::uint8_t space, BytesView key) override {
    trees_[tree_of(space)].erase(Bytes(key));
    return {};
  }
  Status clear() override {
    for (const kv::SpaceSpec& spec : kv::kSpaces) {
      if (!spec.survives_flush) trees_[tree_of(std::to_underlying(spec.space))].clear();
    }
    return {};
  }
  Status commit() override {
    Bytes raw;
    Encoder encoder(raw);
    for (std::size_t i = 0; i < kTreeCount; ++i) {
      for (const auto& [key, stored] : trees_[i]) {
        encoder.u8(space_of(i));
        encoder.u16(static_cast<std::uint16_t>(key.size()));
        encoder.u32(static_cast<std::uint32_t>(stored.size()));
        encoder.raw(key);
        encoder.raw(stored);
      }
    }
    return tree_.write(raw);
  }

 private:
  FlatTree& tree_;
  std::array<std::map<Bytes, Bytes>, kTreeCount> trees_;
};

Result<std::unique_ptr<TreeView>> FlatTree::begin_read() {
  auto records = read();
  if (!records) return std::unexpected(std::move(records).error());
  return std::make_unique<FlatView>(*this, std::move(*records));
}

Result<std::unique_ptr<TreeWriter>> FlatTree::begin_write() {
  const auto records = read();
  if (!records) return std::unexpected(records.error());
  KV_TRY(check_intact(**records));  // a commit would drop the records after the corruption
  return std::make_unique<FlatChange>(*this, **records);
}

}  // namespace

Result<std::unique_ptr<Tree>> open_flat_tree(Disk& disk, const std::string& directory,
                                             OpenMode mode, const RandomResidency& residency) {
  const std::string name = fmt::format("{}/{}", directory, kDataFile);
  auto file = disk.open(name, mode);
  if (!file) return std::unexpected(std::move(file).error());
  auto tree = std::make_unique<FlatTree>(std::move(*file), name, residency);
  KV_TRY(mode == OpenMode::kCreateNew ? tree->write({}) : tree->recover());
  return tree;
}

bool corrupt_checkpoint(MemoryDisk& disk, std::uint64_t bit_position) {
  const auto current = read_current(disk);
  if (!current) return false;
  const std::string name =
      fmt::format("{}/{}", Environment::name_of(current->environment), kDataFile);
  const auto file = disk.open(name, OpenMode::kExisting);
  if (!file) return false;
  const auto header = read_latest_header(**file);
  if (!header || !*header || (*header)->extents.empty()) return false;
  const std::uint64_t position = (*header)->offset_of(bit_position / 8 % (*header)->bytes());
  disk.flip_bit(name, position, static_cast<unsigned>(bit_position % 8));
  return true;
}

}  // namespace kvcluster::storage
