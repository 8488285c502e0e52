#include "storage/checkpoint/lmdb_tree.hpp"

#include <fmt/format.h>
#include <lmdb.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <utility>

#include "base/codec.hpp"
#include "kv/table/table.hpp"
#include "storage/checkpoint/closed_marker.hpp"
#include "storage/checkpoint/lmdb_spill.hpp"
#include "storage/checkpoint/lmdb_view.hpp"
#include "storage/checkpoint/page_check.hpp"
#include "storage/checkpoint/record_checksum.hpp"
#include "storage/file_mode.hpp"
#include "storage/posix_disk.hpp"

namespace kvcluster::storage {
namespace {

constexpr unsigned int kMaxReaders = 64;
// Large enough for the reader table, so that LMDB does not extend the file.
constexpr std::uint64_t kLockFileBytes = 8192;
// Database names by space, followed by that of kMetaSpace. Part of the file format.
constexpr auto kDatabaseNames = [] {
  PerDatabase<const char*> names{};
  std::ranges::transform(kv::kSpaces, names.begin(), &kv::SpaceSpec::name);
  names.back() = "meta";
  return names;
}();
constexpr std::uint64_t kMinMapBytes = 16ULL << 30U;
#ifdef __SANITIZE_THREAD__
constexpr std::uint64_t kMapBytes = kMinMapBytes;
#else
constexpr std::uint64_t kMapBytes = kMaxTreeBytes;
#endif

// A map reserves address space only, so it has a fixed size. That space is scarce on ARM kernels
// with 39-bit addresses, and a process opens several trees to install or restore a snapshot.
std::uint64_t largest_map_bytes() {
  constexpr std::uint64_t kTrees = 4;
  for (std::uint64_t bytes = kMapBytes; bytes > kMinMapBytes; bytes /= 2) {
    void* range = ::mmap(nullptr, kTrees * bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (range == MAP_FAILED) continue;
    ::munmap(range, kTrees * bytes);
    return bytes;
  }
  return kMinMapBytes;
}

Error lmdb_error(const std::string& what, const std::string& path, int rc) {
  const std::string context = fmt::format("{} {}", what, path);
  switch (rc) {
    case MDB_MAP_FULL:
      return {ErrorCode::kIo, fmt::format("{}: the file has reached its maximum size", context)};
    case MDB_READERS_FULL:
      return {ErrorCode::kLimitExceeded, fmt::format("{}: too many readers", context)};
    case MDB_VERSION_MISMATCH:
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_BAD_TXN:
      return {ErrorCode::kCorruption, fmt::format("{}: {}", context, ::mdb_strerror(rc))};
    default:
      if (rc > 0) return system_error(context, rc);
      return {ErrorCode::kIo, fmt::format("{}: {}", context, ::mdb_strerror(rc))};
  }
}

Status lmdb_status(int rc, const char* what, const std::string& path) {
  if (rc == 0) return {};
  return std::unexpected(lmdb_error(what, path, rc));
}

// Runs an LMDB call that may write pages. A full file system causes a short write, which LMDB
// reports as EIO although errno is not set.
template <typename Operation>
int run_write(const Operation& operation) {
  errno = 0;
  const int rc = operation();
  return rc == EIO && errno == 0 ? ENOSPC : rc;
}

// Returns an empty key if the cursor finds no record.
BytesView key_after_move(MDB_cursor* cursor, MDB_cursor_op operation, BytesView key = {}) {
  MDB_val found = to_val(key);
  MDB_val value{};
  return ::mdb_cursor_get(cursor, &found, &value, operation) == 0 ? to_view(found) : BytesView();
}

class LmdbWriter final : public TreeWriter {
 public:
  LmdbWriter(MDB_txn* transaction, const Databases& databases, const MappedFile& file,
             const Disk& disk, std::string path)
      : transaction_(transaction),
        databases_(databases),
        file_(file),
        disk_(disk),
        path_(std::move(path)) {}
  ~LmdbWriter() override {
    if (transaction_ == nullptr) return;
    ::mdb_txn_abort(transaction_);
    free_spill_list(transaction_);
  }
  LmdbWriter(const LmdbWriter&) = delete;
  LmdbWriter& operator=(const LmdbWriter&) = delete;

  [[nodiscard]] Status begin() {
    MDB_stat stat{};
    KV_TRY(check(::mdb_env_stat(::mdb_txn_env(transaction_), &stat)));
    page_bytes_ = stat.ms_psize;
    for (std::size_t i = 0; i < cursors_.size(); ++i) {
      KV_TRY(check(::mdb_cursor_open(transaction_, databases_[i], &cursors_[i])));
    }
    MDB_val key = to_val(kChecksumSumKey);
    MDB_val stored{};
    const int rc = ::mdb_get(transaction_, databases_.back(), &key, &stored);
    if (rc == MDB_NOTFOUND) return {};
    KV_TRY(check(rc));
    const auto sum = checked_value(kMetaSpace, kChecksumSumKey, to_view(stored));
    if (!sum) return check(MDB_CORRUPTED);
    Decoder in(*sum);
    checksum_sum_ = in.u64();
    flushable_sum_ = in.u64();
    return {};
  }

  void limit_memory(std::uint64_t bytes) override { max_dirty_bytes_ = bytes; }
  Status put(std::uint8_t space, BytesView key, BytesView value, bool append) override {
    KV_TRY(spill_if_needed(space, key, value.size()));
    MDB_cursor* const cursor = cursors_[database_index(space)];
    // LMDB searches again from the cursor's new page, and a corrupt key there can mislead it. An
    // overwrite is therefore rehearsed, and an insertion must end up before its successor.
    successor_.clear();
    if (!append) {
      const auto search = subtract_old_record(space, key);
      KV_TRY(search);
      if (!search->at_or_after) {
        append = true;  // a split would leave a page partly empty that no later key fills
      } else if (!search->is_match) {
        successor_ = search->at_or_after->key;
      } else if (key_after_move(cursor, MDB_SET_KEY, key).data() !=
                 search->at_or_after->key.data()) {
        return check(MDB_CORRUPTED);
      }
    }
    MDB_val key_val = to_val(key);
    MDB_val stored{value.size() + kRecordChecksumBytes, nullptr};
    const unsigned int flags = append ? MDB_RESERVE | MDB_APPEND : MDB_RESERVE;
    KV_TRY(check(run_write([&] { return ::mdb_cursor_put(cursor, &key_val, &stored, flags); })));
    const std::uint32_t checksum = record_checksum(space, key, value);
    char* const out = static_cast<char*>(stored.mv_data);
    value.copy(out, value.size());
    std::memcpy(out + value.size(), &checksum, sizeof(checksum));
    add_to_sums(space, checksum);
    if (successor_.empty() || key_after_move(cursor, MDB_NEXT) == successor_) return {};
    return check(MDB_CORRUPTED);
  }
  Status erase(std::uint8_t space, BytesView key) override {
    KV_TRY(spill_if_needed(space, key, 0));
    const auto search = subtract_old_record(space, key);
    KV_TRY(search);
    if (!search->is_match) return {};
    return check(run_write([&] { return ::mdb_cursor_del(cursors_[database_index(space)], 0); }));
  }
  Status clear() override {
    for (const kv::SpaceSpec& spec : kv::kSpaces) {
      if (spec.survives_flush) continue;
      const MDB_dbi database = databases_[std::to_underlying(spec.space)];
      KV_TRY(check(run_write([&] { return ::mdb_drop(transaction_, database, 0); })));
    }
    checksum_sum_ -= std::exchange(flushable_sum_, 0);
    return {};
  }
  Status commit() override {
    Bytes sum;
    Encoder(sum).u64(checksum_sum_);
    Encoder(sum).u64(flushable_sum_);
    KV_TRY(put(kMetaSpace, kChecksumSumKey, sum, /*append=*/false));
    if (disk_.paces_checkpoints && portion_.has_samples()) KV_TRY(spill());
    return check(run_write([&] {
      MDB_txn* const transaction = std::exchange(transaction_, nullptr);
      const int rc = ::mdb_txn_commit(transaction);
      free_spill_list(transaction);
      return rc;
    }));
  }

 private:
  // Searches for `key`. If it exists, its checksum is subtracted, and the cursor is at its record.
  // The search is verified, because a misplaced write would hide a corrupt key from later reads.
  [[nodiscard]] Result<TreeSearch> subtract_old_record(std::uint8_t space, BytesView key) {
    const TreeSearch search = search_tree(cursors_[database_index(space)], key);
    const auto is_intact = [&](const std::optional<TreeRecord>& record) {
      if (record && record->stored.size() >= kLargeRecordBytes) file_.read_ahead(record->stored);
      return !record || checked_value(space, record->key, record->stored);
    };
    if (search.is_corrupt || !is_intact(search.before) || !is_intact(search.at_or_after)) {
      return fail(ErrorCode::kCorruption,
                  fmt::format("cannot write the checkpoint {}: corrupt record or page", path_));
    }
    if (const auto& nearest = search.before ? search.before : search.at_or_after)
      portion_.add_page_of(nearest->key.data(), page_bytes_);
    if (search.is_match && search.at_or_after)
      add_to_sums(space, -std::uint64_t{stored_checksum(search.at_or_after->stored)});
    return search;
  }
  // Must precede each change. Keys arrive in order, so a spilled page is rarely modified again, and
  // an estimate that is too high costs little.
  [[nodiscard]] Status spill_if_needed(std::uint8_t space, BytesView key, std::size_t value_bytes) {
    // A leaf, the sibling of a split or merge, and their parents. Changes share the higher levels.
    constexpr std::uint64_t kPagesPerChange = 4;
    const std::uint64_t bytes = value_bytes + kPagesPerChange * page_bytes_;
    if (dirty_bytes_ + bytes > max_dirty_bytes_ || portion_.is_full()) KV_TRY(spill());
    dirty_bytes_ += bytes;
    portion_.add_change(space, key, value_bytes);
    return {};
  }
  [[nodiscard]] Status spill() {
    KV_TRY(check(run_write([&] { return spill_dirty_pages(transaction_); })));
    const auto find = [&](const WritebackPortion::Sample& sample) {
      const TreeSearch search = search_tree(cursors_[database_index(sample.space)], sample.key);
      return search.at_or_after.value_or(TreeRecord{}).stored;
    };
    if (disk_.paces_checkpoints) {
      for (const std::uint64_t end : portion_.slice_ends(find, file_.contents()))
        if (disk_.paces_checkpoints) KV_TRY(check(start_writeback(file_.descriptor(), end)));
    }
    dirty_bytes_ = 0;
    portion_ = {};
    return check(start_writeback(file_.descriptor()));
  }
  void add_to_sums(std::uint8_t space, std::uint64_t checksum) {
    checksum_sum_ += checksum;
    if (space != kMetaSpace && !kv::kSpaces[space].survives_flush) flushable_sum_ += checksum;
  }
  [[nodiscard]] Status check(int rc) const {
    return lmdb_status(rc, "cannot write the checkpoint", path_);
  }

  MDB_txn* transaction_;
  Databases databases_;
  const MappedFile& file_;
  const Disk& disk_;
  std::string path_;
  // Keys arrive in order, so a cursor is often on the right page already. LMDB closes the cursors
  // with the transaction.
  std::array<MDB_cursor*, kDatabaseNames.size()> cursors_{};
  Bytes successor_;  // a buffer for put()
  std::uint64_t checksum_sum_ = 0;
  std::uint64_t flushable_sum_ = 0;  // the part of checksum_sum_ that clear() removes
  std::uint64_t page_bytes_ = 0;
  std::uint64_t dirty_bytes_ = 0;  // estimated, since the last spill
  std::uint64_t max_dirty_bytes_ = UINT64_MAX;
  WritebackPortion portion_;
};

class LmdbTree final : public Tree {
 public:
  LmdbTree(Disk& disk, const std::string& name)
      : disk_(disk),
        directory_(disk.path() + "/" + name),
        path_(directory_ + "/" + kDataFile),
        marker_(disk, name) {}

  [[nodiscard]] Status verify(Disk& disk, const std::string& file, OpenMode mode) {
    const bool is_trusted = mode == OpenMode::kTrustClosed && marker_.adopt();
    const auto pages = check_pages(disk, file, is_trusted ? CheckScope::kRoots : CheckScope::kAll);
    if (!pages) marker_.remove();
    KV_TRY(pages);
    if (is_trusted) check_ = TreeCheck::kRootsOnly;
    if (pages->skipped) check_ = TreeCheck::kNone;
    return {};
  }

  [[nodiscard]] Status open() {
    static const std::uint64_t kLargest = largest_map_bytes();
    struct stat file{};
    if (::stat(path_.c_str(), &file) != 0) file.st_size = 0;
    const std::uint64_t with_growth = std::bit_ceil(2 * static_cast<std::uint64_t>(file.st_size));
    std::uint64_t bytes = std::clamp(with_growth, kLargest, kMaxTreeBytes);
    int rc = ENOMEM;
    for (; rc == ENOMEM && bytes >= kMinMapBytes; bytes /= 2) rc = open_environment(bytes);
    if (rc == ENOMEM) {
      return fail(
          ErrorCode::kIo,
          fmt::format("cannot reserve {} GiB of address space for the checkpoint {}. "
                      "Remove the limit on virtual memory (ulimit -v, or LimitAS in systemd)",
                      kMinMapBytes >> 30U, path_));
    }
    if (rc == 0) rc = open_databases();
    if (rc == 0) rc = find_map();
    // The previous process may have been killed while its last commit was being synced.
    if (rc == 0) rc = ::mdb_env_sync(handle_.get(), 1);
    return lmdb_status(rc, "cannot open the checkpoint", path_);
  }

  bool shrink_deleted(std::uint64_t bytes) override {
    int file = -1;
    struct stat info{};
    if (::mdb_env_get_fd(handle_.get(), &file) != 0 || ::fstat(file, &info) != 0) return false;
    if (info.st_nlink != 0) return false;
    file_.reset();  // its threads must not touch the pages that are truncated
    return std::cmp_greater(info.st_size, bytes) &&
           ::ftruncate(file, info.st_size - static_cast<off_t>(bytes)) == 0;
  }
  Result<std::unique_ptr<TreeView>> begin_read() override {
    MDB_txn* transaction = nullptr;
    KV_TRY(lmdb_status(::mdb_txn_begin(handle_.get(), nullptr, MDB_RDONLY, &transaction),
                       "cannot read the checkpoint", path_));
    LmdbTransaction owner(transaction, ::mdb_txn_abort);
    const auto roots = load_roots(transaction);
    KV_TRY(roots);
    return make_lmdb_view(std::move(owner), databases_, *roots, *file_);
  }
  Result<std::unique_ptr<TreeWriter>> begin_write() override {
    MDB_txn* transaction = nullptr;
    KV_TRY(lmdb_status(::mdb_txn_begin(handle_.get(), nullptr, 0, &transaction),
                       "cannot write the checkpoint", path_));
    auto writer = std::make_unique<LmdbWriter>(transaction, databases_, *file_, disk_, path_);
    KV_TRY(load_roots(transaction));
    KV_TRY(writer->begin());
    return writer;
  }
  [[nodiscard]] TreeCheck check() const override { return check_; }
  Status mark(TreeState state) override { return marker_.write(state); }
  void distrust() override { marker_.remove(); }

 private:
  // LMDB looks up a database by name when a transaction first uses it. If that name is corrupt, it
  // reports every key as missing.
  [[nodiscard]] Result<PerDatabase<lmdb::Database>> load_roots(MDB_txn* transaction) const {
    PerDatabase<lmdb::Database> roots;
    for (std::size_t i = 0; i < kDatabaseNames.size(); ++i) {
      MDB_val name = to_val(kDatabaseNames[i]);
      MDB_val root{};
      MDB_stat stat{};
      if (::mdb_stat(transaction, databases_[i], &stat) != 0 ||
          ::mdb_get(transaction, main_database_, &name, &root) != 0) {
        return fail(ErrorCode::kCorruption, fmt::format("{}: corrupt list of databases", path_));
      }
      if (root.mv_size == lmdb::Database::kBytes) roots[i] = lmdb::load_database(to_view(root), 0);
    }
    return roots;
  }
  [[nodiscard]] int find_map() {
    MDB_txn* transaction = nullptr;
    if (const int rc = ::mdb_txn_begin(handle_.get(), nullptr, MDB_RDONLY, &transaction)) return rc;
    const LmdbTransaction owner(transaction, ::mdb_txn_abort);
    int descriptor = -1;
    MDB_stat stat{};
    ::mdb_env_get_fd(handle_.get(), &descriptor);
    ::mdb_env_stat(handle_.get(), &stat);
    const BytesView map = find_lmdb_map(transaction, main_database_, descriptor);
    file_ = std::make_unique<MappedFile>(descriptor, map, stat.ms_psize);
    return 0;
  }
  [[nodiscard]] int open_environment(std::uint64_t map_bytes) {
    MDB_env* handle = nullptr;
    if (const int rc = ::mdb_env_create(&handle)) return rc;
    handle_.reset(handle);
    ::mdb_env_set_maxdbs(handle, kDatabaseNames.size() + 1);  // one for spill_dirty_pages()
    ::mdb_env_set_assert(handle, on_lmdb_assertion);
    ::mdb_env_set_maxreaders(handle, kMaxReaders);
    ::mdb_env_set_mapsize(handle, map_bytes);
    return ::mdb_env_open(handle, directory_.c_str(), MDB_NOTLS | MDB_NORDAHEAD, kFileMode);
  }
  [[nodiscard]] int open_databases() {
    MDB_txn* transaction = nullptr;
    if (const int rc = ::mdb_txn_begin(handle_.get(), nullptr, 0, &transaction)) return rc;
    int rc = ::mdb_dbi_open(transaction, nullptr, 0, &main_database_);
    for (std::size_t i = 0; rc == 0 && i < kDatabaseNames.size(); ++i) {
      rc = ::mdb_dbi_open(transaction, kDatabaseNames[i], MDB_CREATE, &databases_[i]);
    }
    if (rc == 0) return run_write([&] { return ::mdb_txn_commit(transaction); });
    ::mdb_txn_abort(transaction);
    return rc;
  }

  const Disk& disk_;
  std::string directory_;
  std::string path_;  // data file path, for error messages
  ClosedMarker marker_;
  TreeCheck check_ = TreeCheck::kFull;
  std::unique_ptr<MDB_env, void (*)(MDB_env*)> handle_{nullptr, ::mdb_env_close};
  std::unique_ptr<MappedFile> file_;  // must not outlive handle_
  MDB_dbi main_database_ = 0;         // lists the others
  Databases databases_{};
};

}  // namespace

Status check_lmdb_version() {
  constexpr int kMaxPatch = 70;  // the previews of 1.0 have higher numbers, such as 0.9.90
  int major = 0;
  int minor = 0;
  int patch = 0;
  ::mdb_version(&major, &minor, &patch);
  if (major == 0 && minor == 9 && patch <= kMaxPatch) return {};
  return fail(ErrorCode::kVersionMismatch,
              fmt::format("this program has loaded LMDB {}.{}.{}, but knows only the page format "
                          "of LMDB 0.9, up to 0.9.{}. Install that version. No data was changed",
                          major, minor, patch, kMaxPatch));
}

Result<std::unique_ptr<Tree>> open_lmdb_tree(Disk& disk, const std::string& directory,
                                             OpenMode mode) {
  if (mode == OpenMode::kCreateNew) {
    // LMDB would create a sparse file and write it through a map, raising SIGBUS on a full disk.
    const auto lock = disk.open(directory + "/lock.mdb", mode);
    if (!lock) return std::unexpected(lock.error());
    KV_TRY((*lock)->fill_zero(0, kLockFileBytes));
  }
  auto tree = std::make_unique<LmdbTree>(disk, directory);
  if (mode != OpenMode::kCreateNew) KV_TRY(tree->verify(disk, directory + "/" + kDataFile, mode));
  KV_TRY(tree->open());
  return tree;
}

std::optional<std::uint8_t> space_of_database(BytesView name) {
  const auto* const it = std::ranges::find(kDatabaseNames, name);
  if (it == kDatabaseNames.end()) return std::nullopt;
  const auto index = static_cast<std::uint8_t>(it - kDatabaseNames.begin());
  return index == kv::kSpaceCount ? kMetaSpace : index;
}

}  // namespace kvcluster::storage
