#include "storage/checkpoint/lmdb_tree.hpp"

#include <fmt/format.h>
#include <lmdb.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <utility>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/table/table.hpp"
#include "storage/checkpoint/closed_marker.hpp"
#include "storage/checkpoint/lmdb_spill.hpp"
#include "storage/checkpoint/page_check.hpp"
#include "storage/checkpoint/read_ahead.hpp"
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
  std::array<const char*, kv::kSpaceCount + 1> names{};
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

constexpr std::size_t database_index(std::uint8_t space) {
  return space == kMetaSpace ? kv::kSpaceCount : space;
}

using Databases = std::array<MDB_dbi, kDatabaseNames.size()>;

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

// LMDB reports some damage, such as a zeroed leaf under a cursor, by a failed assertion. It would
// abort the process if this function returned.
[[noreturn]] void on_lmdb_assertion(MDB_env* handle, const char* message) {
  const char* directory = "";
  ::mdb_env_get_path(handle, &directory);
  throw kv::CorruptRecord(fmt::format("{}/{}: {}", directory, kDataFile, message));
}

// Runs an LMDB call that may write pages. A full file system causes a short write, which LMDB
// reports as EIO although errno is not set.
template <typename Operation>
int run_write(const Operation& operation) {
  errno = 0;
  const int rc = operation();
  return rc == EIO && errno == 0 ? ENOSPC : rc;
}

MDB_val to_val(BytesView bytes) {
  // LMDB does not modify input keys and values, so the cast is safe.
  return {bytes.size(), const_cast<char*>(bytes.data())};
}

BytesView to_view(const MDB_val& val) {
  return {static_cast<const char*>(val.mv_data), val.mv_size};
}

LookupResult to_lookup_result(int rc) {
  if (rc == 0) return LookupResult::kFound;
  return rc == MDB_NOTFOUND || rc == MDB_BAD_VALSIZE ? LookupResult::kNotFound
                                                     : LookupResult::kCorrupt;
}

// Starts reading a range of the map. The range may extend beyond the end of the file.
void prefetch_range(const char* begin, std::size_t bytes) {
  if (bytes == 0) return;
  const auto page_bytes = static_cast<std::size_t>(::getpagesize());
  const std::size_t offset = std::bit_cast<std::uintptr_t>(begin) % page_bytes;
  // Linux truncates each request to the device's read-ahead size, by default 128 KiB.
  constexpr std::size_t kRequestBytes = 128U << 10U;
  char* const first_page = const_cast<char*>(begin) - offset;
  for (std::size_t pos = 0; pos < offset + bytes; pos += kRequestBytes) {
    ::madvise(first_page + pos, std::min(kRequestBytes, offset + bytes - pos), MADV_WILLNEED);
  }
}

LookupResult move_cursor(MDB_cursor* cursor, MDB_cursor_op operation, TreeRecord& record) {
  MDB_val key = to_val(record.key);
  MDB_val value{};
  const int rc = ::mdb_cursor_get(cursor, &key, &value, operation);
  if (rc == 0) record = {to_view(key), to_view(value)};
  return to_lookup_result(rc);
}

// Leaves the cursor at the first of the records that it returns.
TreeSearch search_tree(MDB_cursor* cursor, BytesView key) {
  TreeSearch search;
  TreeRecord record{key, {}};
  LookupResult found = move_cursor(cursor, key.empty() ? MDB_FIRST : MDB_SET_RANGE, record);
  if (found == LookupResult::kFound) search.at_or_after = record;
  const int order = search.at_or_after ? record.key.compare(key) : 1;
  search.is_match = order == 0;
  search.is_corrupt = found == LookupResult::kCorrupt || order < 0;
  if (search.is_match || search.is_corrupt) return search;
  found = move_cursor(cursor, search.at_or_after ? MDB_PREV : MDB_LAST, record);
  if (found == LookupResult::kFound) search.before = record;
  search.is_corrupt = found == LookupResult::kCorrupt || (search.before && record.key >= key);
  return search;
}

class LmdbCursor final : public TreeCursor {
 public:
  LmdbCursor(MDB_txn* transaction, MDB_dbi database) {
    const int rc = ::mdb_cursor_open(transaction, database, &cursor_);
    if (rc == MDB_BAD_TXN) on_lmdb_assertion(::mdb_txn_env(transaction), "a page is corrupt");
    KV_CHECK(rc == 0, "mdb_cursor_open failed");
  }
  ~LmdbCursor() override { ::mdb_cursor_close(cursor_); }
  LmdbCursor(const LmdbCursor&) = delete;
  LmdbCursor& operator=(const LmdbCursor&) = delete;

  TreeSearch seek(BytesView from) override {
    TreeSearch search = find(from);
    if (search.before && search.at_or_after) {
      TreeRecord record;
      search.is_corrupt |= move_cursor(cursor_, MDB_NEXT, record) != LookupResult::kFound;
    }
    return search;
  }
  LookupResult next(TreeRecord& record) override {
    const LookupResult found = move_cursor(cursor_, MDB_NEXT, record);
    if (found == LookupResult::kFound) {
      prefetch_range(record.stored.data() + record.stored.size(),
                     read_ahead_.advance(record.stored));
    }
    return found;
  }
  TreeSearch find(BytesView key) {
    // Start at the root, because LMDB does not check the page of the previous search again.
    const int rc = ::mdb_cursor_renew(::mdb_cursor_txn(cursor_), cursor_);
    TreeSearch search = rc == 0 ? search_tree(cursor_, key) : TreeSearch{};
    search.is_corrupt |= rc != 0;
    return search;
  }

 private:
  MDB_cursor* cursor_ = nullptr;
  ReadAhead read_ahead_;
};

class LmdbView final : public TreeView {
 public:
  LmdbView(MDB_txn* transaction, const Databases& databases)
      : transaction_(transaction), databases_(databases) {}
  ~LmdbView() override { ::mdb_txn_abort(transaction_); }
  LmdbView(const LmdbView&) = delete;
  LmdbView& operator=(const LmdbView&) = delete;

  TreeSearch find(std::uint8_t space, BytesView key) const override {
    std::optional<LmdbCursor>& cursor = cursors_[database_index(space)];
    if (!cursor) cursor.emplace(transaction_, databases_[database_index(space)]);
    return cursor->find(key);
  }
  std::unique_ptr<TreeCursor> new_cursor(std::uint8_t space) const override {
    return std::make_unique<LmdbCursor>(transaction_, databases_[database_index(space)]);
  }
  void prefetch(BytesView stored) const override { prefetch_range(stored.data(), stored.size()); }
  TreeUsage usage() const override {
    TreeUsage result;
    for (const MDB_dbi database : databases_) {
      MDB_stat stat{};
      if (::mdb_stat(transaction_, database, &stat) != 0) continue;
      const std::size_t pages = stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages;
      result.used_bytes += pages * stat.ms_psize;
      // In the worst case, a commit copies one page per changed record. The page size is that of
      // the kernel that created the file, up to 32 KiB.
      result.write_overhead_bytes = stat.ms_psize;
    }
    int file = -1;
    struct stat info{};
    if (::mdb_env_get_fd(::mdb_txn_env(transaction_), &file) == 0 && ::fstat(file, &info) == 0) {
      result.file_bytes = static_cast<std::uint64_t>(info.st_size);
    }
    return result;
  }

 private:
  MDB_txn* transaction_;
  Databases databases_;
  // For find(). A cursor of a read transaction may be closed after the transaction.
  mutable std::array<std::optional<LmdbCursor>, kDatabaseNames.size()> cursors_;
};

class LmdbWriter final : public TreeWriter {
 public:
  LmdbWriter(MDB_txn* transaction, const Databases& databases, std::string path)
      : transaction_(transaction), databases_(databases), path_(std::move(path)) {}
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
    KV_TRY(spill_if_needed(value.size()));
    if (!append) KV_TRY(subtract_old_record(space, key));
    MDB_val key_val = to_val(key);
    MDB_val stored{value.size() + kRecordChecksumBytes, nullptr};
    MDB_cursor* const cursor = cursors_[database_index(space)];
    const unsigned int flags = append ? MDB_RESERVE | MDB_APPEND : MDB_RESERVE;
    KV_TRY(check(run_write([&] { return ::mdb_cursor_put(cursor, &key_val, &stored, flags); })));
    const std::uint32_t checksum = record_checksum(space, key, value);
    char* const out = static_cast<char*>(stored.mv_data);
    value.copy(out, value.size());
    std::memcpy(out + value.size(), &checksum, sizeof(checksum));
    add_to_sums(space, checksum);
    return {};
  }
  Status erase(std::uint8_t space, BytesView key) override {
    KV_TRY(spill_if_needed(0));
    const auto exists = subtract_old_record(space, key);
    KV_TRY(exists);
    if (!*exists) return {};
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
    return check(run_write([&] {
      MDB_txn* const transaction = std::exchange(transaction_, nullptr);
      const int rc = ::mdb_txn_commit(transaction);
      free_spill_list(transaction);
      return rc;
    }));
  }

 private:
  // Returns true if `key` exists. Its checksum is then subtracted, and the cursor is at its record.
  // The search is verified, because a misplaced write would hide a corrupt key from later reads.
  [[nodiscard]] Result<bool> subtract_old_record(std::uint8_t space, BytesView key) {
    const TreeSearch search = search_tree(cursors_[database_index(space)], key);
    const auto is_intact = [space](const std::optional<TreeRecord>& record) {
      return !record || checked_value(space, record->key, record->stored);
    };
    if (search.is_corrupt || !is_intact(search.before) || !is_intact(search.at_or_after)) {
      return fail(ErrorCode::kCorruption,
                  fmt::format("cannot write the checkpoint {}: corrupt record or page", path_));
    }
    if (const auto& nearest = search.before ? search.before : search.at_or_after)
      portion_.add_change_near(nearest->key.data(), page_bytes_);
    if (!search.is_match || !search.at_or_after) return false;
    add_to_sums(space, -std::uint64_t{stored_checksum(search.at_or_after->stored)});
    return true;
  }
  // Must precede each change. Keys arrive in order, so a spilled page is rarely modified again, and
  // an estimate that is too high costs little.
  [[nodiscard]] Status spill_if_needed(std::size_t value_bytes) {
    // A leaf, the sibling of a split or merge, and their parents. Changes share the higher levels.
    constexpr std::uint64_t kPagesPerChange = 4;
    const std::uint64_t bytes = value_bytes + kPagesPerChange * page_bytes_;
    dirty_bytes_ += bytes;
    portion_.add_bytes(value_bytes);
    if (dirty_bytes_ <= max_dirty_bytes_ && !portion_.is_full()) return {};
    dirty_bytes_ = bytes;
    portion_ = {};
    KV_TRY(check(run_write([&] { return spill_dirty_pages(transaction_); })));
    return check(start_writeback(transaction_));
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
  std::string path_;
  // Keys arrive in order, so a cursor is often on the right page already. LMDB closes the cursors
  // with the transaction.
  std::array<MDB_cursor*, kDatabaseNames.size()> cursors_{};
  std::uint64_t checksum_sum_ = 0;
  std::uint64_t flushable_sum_ = 0;  // the part of checksum_sum_ that clear() removes
  std::uint64_t page_bytes_ = 0;
  std::uint64_t dirty_bytes_ = 0;  // estimated, since the last spill
  std::uint64_t max_dirty_bytes_ = UINT64_MAX;
  WritebackPortion portion_;
};

class LmdbTree final : public Tree {
 public:
  LmdbTree(Disk& disk, const std::string& name, TreeCheck check)
      : disk_(disk),
        name_(name),
        directory_(disk.path() + "/" + name),
        path_(directory_ + "/" + kDataFile),
        check_(check) {}

  [[nodiscard]] Status open() {
    static const std::uint64_t kLargest = largest_map_bytes();
    struct stat file{};
    if (::stat(path_.c_str(), &file) != 0) file.st_size = 0;
    const std::uint64_t with_growth = std::bit_ceil(2 * static_cast<std::uint64_t>(file.st_size));
    std::uint64_t bytes = std::clamp(with_growth, kLargest, kMaxTreeBytes);
    int rc = ENOMEM;
    for (; rc == ENOMEM && bytes >= kMinMapBytes; bytes /= 2) rc = open_environment(bytes);
    if (rc == 0) rc = open_databases();
    // The previous process may have been killed while its last commit was being synced.
    if (rc == 0) rc = ::mdb_env_sync(handle_.get(), 1);
    return lmdb_status(rc, "cannot open the checkpoint", path_);
  }

  bool shrink_deleted(std::uint64_t bytes) override {
    int file = -1;
    struct stat info{};
    return ::mdb_env_get_fd(handle_.get(), &file) == 0 && ::fstat(file, &info) == 0 &&
           info.st_nlink == 0 && std::cmp_greater(info.st_size, bytes) &&
           ::ftruncate(file, info.st_size - static_cast<off_t>(bytes)) == 0;
  }
  Result<std::unique_ptr<TreeView>> begin_read() override {
    MDB_txn* transaction = nullptr;
    KV_TRY(lmdb_status(::mdb_txn_begin(handle_.get(), nullptr, MDB_RDONLY, &transaction),
                       "cannot read the checkpoint", path_));
    auto view = std::make_unique<LmdbView>(transaction, databases_);
    KV_TRY(load_roots(transaction));
    return view;
  }
  Result<std::unique_ptr<TreeWriter>> begin_write() override {
    MDB_txn* transaction = nullptr;
    KV_TRY(lmdb_status(::mdb_txn_begin(handle_.get(), nullptr, 0, &transaction),
                       "cannot write the checkpoint", path_));
    auto writer = std::make_unique<LmdbWriter>(transaction, databases_, path_);
    KV_TRY(load_roots(transaction));
    KV_TRY(writer->begin());
    return writer;
  }
  [[nodiscard]] TreeCheck check() const override { return check_; }
  Status mark_closed() override { return write_closed_marker(disk_, name_); }

 private:
  // LMDB looks up a database by name when a transaction first uses it. If that name is corrupt, it
  // reports every key as missing.
  [[nodiscard]] Status load_roots(MDB_txn* transaction) const {
    for (std::size_t i = 0; i < kDatabaseNames.size(); ++i) {
      MDB_val name = to_val(kDatabaseNames[i]);
      MDB_val root{};
      MDB_stat stat{};
      if (::mdb_stat(transaction, databases_[i], &stat) != 0 ||
          ::mdb_get(transaction, main_database_, &name, &root) != 0) {
        return fail(ErrorCode::kCorruption, fmt::format("{}: corrupt list of databases", path_));
      }
    }
    return {};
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

  Disk& disk_;
  std::string name_;  // of the directory, relative to the disk
  std::string directory_;
  std::string path_;  // data file path, for error messages
  TreeCheck check_;
  std::unique_ptr<MDB_env, void (*)(MDB_env*)> handle_{nullptr, ::mdb_env_close};
  MDB_dbi main_database_ = 0;  // lists the others
  Databases databases_{};
};

Result<TreeCheck> check_tree(Disk& disk, const std::string& directory, OpenMode mode) {
  if (mode == OpenMode::kCreateNew) return TreeCheck::kFull;
  if (mode == OpenMode::kTrustClosed) {
    const auto unchanged = take_closed_marker(disk, directory);
    KV_TRY(unchanged);
    if (*unchanged) return TreeCheck::kRootsOnly;
  }
  const auto check = check_pages(disk, directory + "/" + kDataFile);
  KV_TRY(check);
  return check->skipped ? TreeCheck::kNone : TreeCheck::kFull;
}

}  // namespace

Result<std::unique_ptr<Tree>> open_lmdb_tree(Disk& disk, const std::string& directory,
                                             OpenMode mode) {
  if (mode == OpenMode::kCreateNew) {
    // LMDB would create a sparse file and write it through a map, raising SIGBUS on a full disk.
    const auto lock = disk.open(directory + "/lock.mdb", mode);
    if (!lock) return std::unexpected(lock.error());
    KV_TRY((*lock)->fill_zero(0, kLockFileBytes));
  }
  const auto check = check_tree(disk, directory, mode);
  KV_TRY(check);
  auto tree = std::make_unique<LmdbTree>(disk, directory, *check);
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
