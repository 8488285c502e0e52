#include "storage/checkpoint/lmdb_view.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include <utility>

#include "base/check.hpp"
#include "storage/checkpoint/tree_pages.hpp"

namespace kvcluster::storage {
namespace {

LookupResult to_lookup_result(int rc) {
  if (rc == 0) return LookupResult::kFound;
  return rc == MDB_NOTFOUND || rc == MDB_BAD_VALSIZE ? LookupResult::kNotFound
                                                     : LookupResult::kCorrupt;
}

LookupResult move_cursor(MDB_cursor* cursor, MDB_cursor_op operation, TreeRecord& record) {
  MDB_val key = to_val(record.key);
  MDB_val value{};
  const int rc = ::mdb_cursor_get(cursor, &key, &value, operation);
  if (rc == 0) record = {to_view(key), to_view(value)};
  return to_lookup_result(rc);
}

class LmdbCursor final : public TreeCursor {
 public:
  LmdbCursor(MDB_txn* transaction, MDB_dbi database, TreePages& pages) : pages_(pages) {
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
    ready_steps_ = 0;
    if (search.at_or_after) {
      key_ = search.at_or_after->key;
      pages_.on_seek(*search.at_or_after);
    }
    return search;
  }
  LookupResult next(TreeRecord& record) override {
    const LookupResult found = move_cursor(cursor_, MDB_NEXT, record);
    if (found == LookupResult::kFound) {
      key_ = record.key;
      pages_.on_next(record, /*was_requested=*/ready_steps_ > 0);
    }
    if (ready_steps_ > 0) --ready_steps_;
    return found;
  }
  bool request_next() override {
    if (ready_steps_ == 0) ready_steps_ = pages_.request_after(key_);
    return ready_steps_ > 0;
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
  TreePages& pages_;
  BytesView key_;
  std::size_t ready_steps_ = 0;  // calls of next() that are known not to wait
};

class LmdbView final : public TreeView {
 public:
  LmdbView(LmdbTransaction transaction, const Databases& databases,
           const PerDatabase<lmdb::Database>& roots, MappedFile& file)
      : transaction_(std::move(transaction)), databases_(databases), roots_(roots), file_(file) {}

  TreeSearch find(std::uint8_t space, BytesView key) const override {
    std::optional<LmdbCursor>& cursor = cursors_[database_index(space)];
    if (!cursor)
      cursor.emplace(transaction_.get(), databases_[database_index(space)], pages(space));
    return cursor->find(key);
  }
  std::unique_ptr<TreeCursor> new_cursor(std::uint8_t space) const override {
    return std::make_unique<LmdbCursor>(transaction_.get(), databases_[database_index(space)],
                                        pages(space));
  }
  void read_ahead(BytesView stored) const override { file_.read_ahead(stored); }
  void read_ahead_keys(std::uint8_t space, std::span<const BytesView> keys) const override {
    pages(space).read_ahead_keys(keys);
  }
  bool request(std::uint8_t space, BytesView key) const override {
    return pages(space).request(key);
  }
  TreeUsage usage() const override {
    TreeUsage result;
    for (const MDB_dbi database : databases_) {
      MDB_stat stat{};
      if (::mdb_stat(transaction_.get(), database, &stat) != 0) continue;
      const std::size_t pages = stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages;
      result.used_bytes += pages * stat.ms_psize;
      // In the worst case, a commit copies one page per changed record. The page size is that of
      // the kernel that created the file, up to 32 KiB.
      result.write_overhead_bytes = stat.ms_psize;
    }
    result.file_bytes = file_.file_bytes();
    return result;
  }

 private:
  TreePages& pages(std::uint8_t space) const {
    std::optional<TreePages>& found = pages_[database_index(space)];
    return found ? *found : found.emplace(file_, roots_[database_index(space)]);
  }

  LmdbTransaction transaction_;
  Databases databases_;
  PerDatabase<lmdb::Database> roots_;
  MappedFile& file_;
  mutable PerDatabase<std::optional<TreePages>> pages_;
  mutable PerDatabase<std::optional<LmdbCursor>> cursors_;  // for find()
};

}  // namespace

void on_lmdb_assertion(MDB_env* handle, const char* message) {
  const char* directory = "";
  ::mdb_env_get_path(handle, &directory);
  throw kv::CorruptRecord(fmt::format("{}/{}: {}", directory, kDataFile, message));
}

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

// LMDB does not expose the address. It follows from the address of one record and its offset in the
// file. The list of databases has a single page, so its first record is easy to locate.
BytesView find_lmdb_map(MDB_txn* transaction, MDB_dbi main_database, int descriptor) {
  MDB_stat stat{};
  MDB_envinfo info{};
  ::mdb_env_stat(::mdb_txn_env(transaction), &stat);
  ::mdb_env_info(::mdb_txn_env(transaction), &info);
  Bytes page(stat.ms_psize, '\0');
  const auto read_page = [&](std::uint64_t number) {
    const auto offset = static_cast<off_t>(number * page.size());
    return ::pread(descriptor, page.data(), page.size(), offset) == std::ssize(page);
  };
  if (page.size() < lmdb::Meta::kBytes || !read_page(::mdb_txn_id(transaction) % 2)) return {};
  const lmdb::Meta meta = lmdb::load_meta(page);
  if (meta.version != lmdb::kVersion || meta.main.depth != 1 || !read_page(meta.main.root))
    return {};
  const std::size_t node = lmdb::node_offset(page, 0);
  MDB_val key = to_val(lmdb::key_at(page, node));
  MDB_val value{};
  if (::mdb_get(transaction, main_database, &key, &value) != 0) return {};
  const std::size_t in_page = node + lmdb::kNodeHeaderBytes + key.mv_size;
  return {to_view(value).data() - in_page - meta.main.root * page.size(), info.me_mapsize};
}

std::unique_ptr<TreeView> make_lmdb_view(LmdbTransaction transaction, const Databases& databases,
                                         const PerDatabase<lmdb::Database>& roots,
                                         MappedFile& file) {
  return std::make_unique<LmdbView>(std::move(transaction), databases, roots, file);
}

}  // namespace kvcluster::storage
