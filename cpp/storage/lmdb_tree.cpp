#include "storage/lmdb_tree.hpp"

#include <fcntl.h>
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
#include <utility>

#include "base/check.hpp"
#include "kv/table.hpp"
#include "storage/file_mode.hpp"
#include "storage/page_check.hpp"
#include "storage/page_fetch.hpp"
#include "storage/page_format.hpp"
#include "storage/posix_disk.hpp"
#include "storage/read_ahead.hpp"
#include "storage/record_checksum.hpp"

namespace kvcluster::storage {
namespace {

constexpr unsigned int kMaxReaders = 64;
// At least 64 for each reader and 192 before them (lmdb's mdb.c, MDB_txninfo).
constexpr std::uint64_t kLockFileBytes = 8192;
// By space, and at last the one of the meta record. Written to disk: never renamed.
constexpr auto kNames = [] {
  std::array<const char*, kv::kSpaceCount + 1> names{};
  std::ranges::transform(kv::kSpaces, names.begin(), &kv::SpaceSpec::name);
  names.back() = "meta";
  return names;
}();
// The disk is busy with it for about as long as with a few records of the log.
constexpr std::uint64_t kSyncPart = 256U << 10U;
constexpr off_t kFreedPart = 2U << 20U;

constexpr std::size_t position(std::uint8_t space) {
  return space == kMetaSpace ? kv::kSpaceCount : space;
}

using Databases = std::array<MDB_dbi, kNames.size()>;

Error lmdb_error(const std::string& what, const std::string& path, int number) {
  const std::string where = fmt::format("{} {}", what, path);
  switch (number) {
    case MDB_MAP_FULL:
      return {ErrorCode::kLimitExceeded, fmt::format("{}: the map is full", where)};
    case MDB_READERS_FULL:
      return {ErrorCode::kLimitExceeded, fmt::format("{}: too many readers", where)};
    case MDB_VERSION_MISMATCH:
      return {ErrorCode::kVersionMismatch, fmt::format("{}: {}", where, ::mdb_strerror(number))};
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_BAD_TXN:
      return {ErrorCode::kCorruption, fmt::format("{}: {}", where, ::mdb_strerror(number))};
    default:
      if (number > 0) return system_error(where, number);
      return {ErrorCode::kIo, fmt::format("{}: {}", where, ::mdb_strerror(number))};
  }
}

Status checked(int failed, const char* what, const std::string& path) {
  if (failed == 0) return {};
  return std::unexpected(lmdb_error(what, path, failed));
}

// Calls LMDB to change something: a large transaction writes pages long before its commit. It says
// EIO of a write that stored only a part, as happens when a file system gets full in the middle of
// it; no call has failed then, and errno knows.
template <typename Change>
int changed(const Change& change) {
  errno = 0;
  const int failed = change();
  return failed == EIO && errno == 0 ? ENOSPC : failed;
}

MDB_val to_val(BytesView bytes) {
  // LMDB only reads keys and values that are given to it.
  return {bytes.size(), const_cast<char*>(bytes.data())};
}

BytesView to_view(const MDB_val& val) {
  return {static_cast<const char*>(val.mv_data), val.mv_size};
}

Found found(int failed) {
  if (failed == 0) return Found::kYes;
  return failed == MDB_NOTFOUND || failed == MDB_BAD_VALSIZE ? Found::kNone : Found::kDamaged;
}

// A hint: what lies behind the end of the file does no harm.
void bring(BytesView part) {
  if (!part.empty()) ::madvise(const_cast<char*>(part.data()), part.size(), MADV_WILLNEED);
}

class LmdbCursor final : public TreeCursor {
 public:
  LmdbCursor(MDB_txn* transaction, MDB_dbi database) {
    const int failed = ::mdb_cursor_open(transaction, database, &cursor_);
    KV_CHECK(failed == 0, "a cursor can be opened in an open transaction");
  }
  ~LmdbCursor() override { ::mdb_cursor_close(cursor_); }
  LmdbCursor(const LmdbCursor&) = delete;
  LmdbCursor& operator=(const LmdbCursor&) = delete;

  Found seek(BytesView from, TreeRecord& record) override {
    return move(from.empty() ? MDB_FIRST : MDB_SET_RANGE, from, record);
  }
  Found next(TreeRecord& record) override {
    const Found found = move(MDB_NEXT, {}, record);
    if (found == Found::kYes) bring(ahead_.stepped_to(record.stored.data()));
    return found;
  }

 private:
  Found move(MDB_cursor_op operation, BytesView from, TreeRecord& record) {
    MDB_val key = to_val(from);
    MDB_val value{};
    const int failed = ::mdb_cursor_get(cursor_, &key, &value, operation);
    if (failed == 0) record = {to_view(key), to_view(value)};
    return found(failed);
  }

  MDB_cursor* cursor_ = nullptr;
  ReadAhead ahead_;
};

class LmdbView final : public TreeView {
 public:
  LmdbView(MDB_txn* transaction, MDB_dbi main, const Databases& databases, std::string path)
      : transaction_(transaction), main_(main), databases_(databases), path_(std::move(path)) {}
  ~LmdbView() override { ::mdb_txn_abort(transaction_); }
  LmdbView(const LmdbView&) = delete;
  LmdbView& operator=(const LmdbView&) = delete;

  Found find(std::uint8_t space, BytesView key, BytesView& stored) const override {
    MDB_val key_val = to_val(key);
    MDB_val value{};
    const int failed = ::mdb_get(transaction_, databases_[position(space)], &key_val, &value);
    if (failed != 0) return found(failed);
    stored = to_view(value);
    bring(ahead_.looked_up(stored.data()));
    return Found::kYes;
  }
  std::unique_ptr<TreeCursor> walk(std::uint8_t space) const override {
    return std::make_unique<LmdbCursor>(transaction_, databases_[position(space)]);
  }
  bool fetch(std::uint8_t space, std::span<const BytesView> keys,
             std::size_t records) const override {
    // LMDB tells neither where a tree begins nor where the file is mapped. The tree's own record
    // has the first, and the number of the page in which that stands gives the second.
    MDB_val name = to_val(kNames[position(space)]);
    MDB_val record{};
    MDB_stat stat{};
    MDB_envinfo info{};
    if (::mdb_get(transaction_, main_, &name, &record) != 0 ||
        ::mdb_stat(transaction_, main_, &stat) != 0 ||
        ::mdb_env_info(::mdb_txn_env(transaction_), &info) != 0 ||
        record.mv_size != lmdb::Database::kBytes ||
        std::cmp_not_equal(stat.ms_psize, ::getpagesize())) {
      return true;
    }
    const std::size_t page_bytes = stat.ms_psize;
    const char* const inside = to_view(record).data();
    const BytesView page(inside - std::bit_cast<std::uintptr_t>(inside) % page_bytes, page_bytes);
    const std::uint64_t number = lmdb::load_header(page).page;
    if (number > info.me_last_pgno) return true;  // damaged
    PageFetch pages({page.data() - number * page_bytes, (info.me_last_pgno + 1) * page_bytes},
                    page_bytes);
    const std::uint64_t root = lmdb::load_database(to_view(record), 0).root;
    for (const BytesView key : keys) pages.add(root, key, records);
    return pages.is_at_hand();
  }
  TreeSpace space() const override {
    // Each record may be in another page, of which a commit makes a new one.
    TreeSpace space{.change_bytes = lmdb::kUsualPageBytes};
    for (const MDB_dbi database : databases_) {
      MDB_stat stat{};
      if (::mdb_stat(transaction_, database, &stat) != 0) continue;
      const std::size_t pages = stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages;
      space.used_bytes += pages * stat.ms_psize;
    }
    int file = -1;
    struct stat figures{};
    if (::mdb_env_get_fd(::mdb_txn_env(transaction_), &file) == 0 && ::fstat(file, &figures) == 0) {
      space.file_bytes = static_cast<std::uint64_t>(figures.st_size);
    }
    return space;
  }
  void release() override { ::mdb_txn_reset(transaction_); }
  Status renew() override {
    return checked(::mdb_txn_renew(transaction_), "cannot read the checkpoint", path_);
  }

 private:
  MDB_txn* transaction_;
  MDB_dbi main_;
  Databases databases_;
  std::string path_;
  mutable ReadAhead ahead_;
};

class LmdbChange final : public TreeChange {
 public:
  LmdbChange(MDB_txn* transaction, const Databases& databases, std::string path)
      : transaction_(transaction),
        environment_(::mdb_txn_env(transaction)),
        databases_(databases),
        path_(std::move(path)) {}
  ~LmdbChange() override {
    if (transaction_ != nullptr) ::mdb_txn_abort(transaction_);
    if (found_no_room_) cut_off_unfinished();
  }
  LmdbChange(const LmdbChange&) = delete;
  LmdbChange& operator=(const LmdbChange&) = delete;

  Result<char*> place(std::uint8_t space, BytesView key, std::size_t bytes, bool last) override {
    const std::size_t at = position(space);
    MDB_cursor*& cursor = cursors_[at];
    if (cursor == nullptr) {
      KV_TRY(check(::mdb_cursor_open(transaction_, databases_[at], &cursor)));
    }
    MDB_val key_val = to_val(key);
    MDB_val value{bytes, nullptr};
    const unsigned int flags = MDB_RESERVE | (last ? MDB_APPEND : 0U);
    KV_TRY(check(changed([&] { return ::mdb_cursor_put(cursor, &key_val, &value, flags); })));
    return static_cast<char*>(value.mv_data);
  }
  Status erase(std::uint8_t space, BytesView key) override {
    MDB_val key_val = to_val(key);
    const MDB_dbi database = databases_[position(space)];
    const int failed =
        changed([&] { return ::mdb_del(transaction_, database, &key_val, nullptr); });
    return check(failed == MDB_NOTFOUND ? 0 : failed);
  }
  Status clear(std::uint8_t space) override {
    return check(changed([&] { return ::mdb_drop(transaction_, databases_[position(space)], 0); }));
  }
  Status commit() override {
    return check(changed([&] { return ::mdb_txn_commit(std::exchange(transaction_, nullptr)); }));
  }

 private:
  [[nodiscard]] Status check(int failed) {
    found_no_room_ |= failed == ENOSPC || failed == EDQUOT;
    return checked(failed, "cannot write the checkpoint", path_);
  }
  // Pages behind the last one of a commit, which nobody looks at: the log and the name of a
  // checkpoint need the room.
  void cut_off_unfinished() const {
    int file = -1;
    MDB_envinfo info{};
    MDB_stat stat{};
    struct stat figures{};
    if (::mdb_env_get_fd(environment_, &file) != 0 || ::mdb_env_info(environment_, &info) != 0 ||
        ::mdb_env_stat(environment_, &stat) != 0 || ::fstat(file, &figures) != 0) {
      return;
    }
    const auto end = static_cast<off_t>((info.me_last_pgno + 1) * stat.ms_psize);
    if (end < figures.st_size) static_cast<void>(::ftruncate(file, end));
  }

  MDB_txn* transaction_;
  MDB_env* environment_;
  bool found_no_room_ = false;
  Databases databases_;
  std::string path_;
  // One a tree: the next key in order is mostly in the page of the last one. They end with the
  // transaction.
  std::array<MDB_cursor*, kNames.size()> cursors_{};
};

class LmdbTree final : public Tree {
 public:
  LmdbTree(std::string path, MDB_env* handle) : path_(std::move(path)), handle_(handle) {}
  ~LmdbTree() override { ::mdb_env_close(handle_); }
  LmdbTree(const LmdbTree&) = delete;
  LmdbTree& operator=(const LmdbTree&) = delete;

  [[nodiscard]] static Result<std::unique_ptr<Tree>> open(const std::string& path,
                                                          std::uint64_t map_bytes) {
    MDB_env* handle = nullptr;
    KV_TRY(checked(::mdb_env_create(&handle), "cannot prepare", path));
    auto tree = std::make_unique<LmdbTree>(path, handle);
    ::mdb_env_set_maxdbs(handle, kNames.size());
    ::mdb_env_set_maxreaders(handle, kMaxReaders);
    KV_TRY(tree->set_map_bytes(map_bytes));
    // LMDB's own sync would give all pages of a commit to the disk at once.
    KV_TRY(checked(
        ::mdb_env_open(handle, path.c_str(), MDB_NOTLS | MDB_NOSYNC | MDB_NORDAHEAD, kFileMode),
        kCannotOpen, path));
    KV_TRY(tree->open_databases());
    KV_TRY(tree->sync({}));
    return tree;
  }

  Result<std::unique_ptr<TreeView>> view() override {
    MDB_txn* transaction = nullptr;
    KV_TRY(checked(::mdb_txn_begin(handle_, nullptr, MDB_RDONLY, &transaction),
                   "cannot read the checkpoint", path_));
    return std::make_unique<LmdbView>(transaction, main_, databases_, path_);
  }
  Result<std::unique_ptr<TreeChange>> change() override {
    MDB_txn* transaction = nullptr;
    KV_TRY(checked(::mdb_txn_begin(handle_, nullptr, 0, &transaction),
                   "cannot write the checkpoint", path_));
    return std::make_unique<LmdbChange>(transaction, databases_, path_);
  }

  [[nodiscard]] std::uint64_t commits() const override { return info().me_last_txnid; }

  Status sync(const Rest& rest) override {
    const auto failed = [this] {
      return std::unexpected(system_error("cannot sync " + path_, errno));
    };
    int file = -1;
    ::mdb_env_get_fd(handle_, &file);
    const std::uint64_t end = used_bytes();
    for (std::uint64_t at = 0; rest && at < end; at += kSyncPart) {
      constexpr unsigned int kWriteAndWait =
          SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
      if (::sync_file_range(file, static_cast<off64_t>(at), kSyncPart, kWriteAndWait) != 0) {
        return failed();
      }
      rest();
    }
    if (::fdatasync(file) != 0) return failed();
    return {};
  }

  void shrink_away(const Rest& rest) override {
    int file = -1;
    ::mdb_env_get_fd(handle_, &file);
    struct stat about{};
    if (::fstat(file, &about) != 0 || about.st_nlink != 0) return;
    for (off_t left = about.st_size - kFreedPart; left >= kFreedPart; left -= kFreedPart) {
      if (::ftruncate(file, left) != 0) return;  // closing frees it, too
      rest();
    }
  }

  [[nodiscard]] std::uint64_t map_bytes() const override { return info().me_mapsize; }
  Status set_map_bytes(std::uint64_t bytes) override {
    return checked(::mdb_env_set_mapsize(handle_, bytes), "cannot size the map of", path_);
  }

 private:
  static constexpr const char* kCannotOpen = "cannot open the checkpoint";

  // Of the file, up to its last page.
  [[nodiscard]] std::uint64_t used_bytes() const {
    MDB_stat stat{};
    ::mdb_env_stat(handle_, &stat);
    return (info().me_last_pgno + 1) * static_cast<std::uint64_t>(stat.ms_psize);
  }
  [[nodiscard]] MDB_envinfo info() const {
    MDB_envinfo info{};
    ::mdb_env_info(handle_, &info);
    return info;
  }
  [[nodiscard]] Status open_databases() {
    MDB_txn* transaction = nullptr;
    KV_TRY(checked(::mdb_txn_begin(handle_, nullptr, 0, &transaction), kCannotOpen, path_));
    int failed = ::mdb_dbi_open(transaction, nullptr, 0, &main_);
    for (std::size_t i = 0; i < kNames.size() && failed == 0; ++i) {
      failed = ::mdb_dbi_open(transaction, kNames[i], MDB_CREATE, &databases_[i]);
    }
    if (failed != 0) {
      ::mdb_txn_abort(transaction);
    } else {
      failed = changed([&] { return ::mdb_txn_commit(transaction); });
    }
    return checked(failed, kCannotOpen, path_);
  }

  std::string path_;
  MDB_env* handle_;
  MDB_dbi main_ = 0;  // has a record for each of the others
  Databases databases_{};
};

// LMDB takes the commit with the higher number: a later one, of which only a part may have reached
// the disk, gets the lowest.
Status undo_commit(Disk& disk, const std::string& pages, std::uint64_t number_at) {
  const auto file = disk.open(pages, OpenMode::kExisting);
  if (!file) return std::unexpected(file.error());
  KV_TRY((*file)->write_at(number_at, Bytes(sizeof(std::uint64_t), '\0')));
  return (*file)->sync_data();
}

}  // namespace

Result<std::unique_ptr<Tree>> make_lmdb_tree(Disk& disk, const std::string& directory,
                                             std::uint64_t map_bytes) {
  {
    // LMDB would make this file, which it writes through a map, as a hole: on a full disk the first
    // write would end the process (SIGBUS).
    const auto lock = disk.open(directory + "/lock.mdb", OpenMode::kCreateNew);
    if (!lock) return std::unexpected(lock.error());
    KV_TRY((*lock)->fill_zero(0, kLockFileBytes));
  }
  return LmdbTree::open(disk.path() + "/" + directory, map_bytes);
}

Result<std::unique_ptr<Tree>> open_lmdb_tree(Disk& disk, const std::string& directory,
                                             std::uint64_t commit, std::uint64_t map_bytes) {
  const std::string pages = fmt::format("{}/{}", directory, kPagesFile);
  // Before LMDB follows the first pointer.
  const auto whole = check_pages(disk, pages, commit);
  if (!whole) return std::unexpected(whole.error());
  if (whole->later_commit_at) KV_TRY(undo_commit(disk, pages, *whole->later_commit_at));
  return LmdbTree::open(disk.path() + "/" + directory, map_bytes);
}

std::optional<std::uint8_t> space_of_database(BytesView name) {
  const auto* const found_at = std::ranges::find(kNames, name);
  if (found_at == kNames.end()) return std::nullopt;
  const auto at = static_cast<std::uint8_t>(found_at - kNames.begin());
  return at == kv::kSpaceCount ? kMetaSpace : at;
}

}  // namespace kvcluster::storage
