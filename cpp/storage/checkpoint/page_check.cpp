#include "storage/checkpoint/page_check.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <deque>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "kv/table/table.hpp"
#include "storage/checkpoint/lmdb_tree.hpp"
#include "storage/checkpoint/page_format.hpp"
#include "storage/checkpoint/record_checksum.hpp"

namespace kvcluster::storage {
namespace {

// Limit on how far a commit's last page may lie beyond the end of the file. LMDB never writes pages
// that are allocated and freed within one transaction.
constexpr std::uint64_t kMaxUnwrittenPages = 1U << 18U;
constexpr std::size_t kMinPageBytes = 512;
constexpr std::size_t kMaxPageBytes = 32768;
constexpr std::size_t kFreeListHeaderBytes = 8;
constexpr std::uint64_t kMaxReadBytes = 1U << 20U;
// A cloud disk with 3,000 requests and 125 MB per second reads about this much in a request's time.
constexpr std::uint64_t kMaxGapBytes = 48U << 10U;
// The gaps that are read may add up to the free pages plus this fraction of the file.
constexpr std::uint64_t kGapDivisor = 8;

enum class Kind : std::uint8_t { kFree, kMain, kRecords };

class PageChecker {
 public:
  PageChecker(File& file, std::string name, std::size_t queue_bytes, CheckObserver observer)
      : file_(file),
        name_(std::move(name)),
        queue_bytes_(queue_bytes),
        observer_(std::move(observer)) {}

  Result<PageCheck> run(CheckScope scope) {
    const auto size = file_.size();
    if (!size) return std::unexpected(size.error());
    file_bytes_ = *size;
    const auto first = read(0);
    if (!first) return std::unexpected(first.error());
    const lmdb::Meta header = lmdb::load_meta(*first);
    if (header.magic != lmdb::kMagic || header.version != lmdb::kVersion) {
      return PageCheck{.skipped = true};
    }
    auto meta = read_newest_meta();
    if (!meta) return std::unexpected(std::move(meta).error());
    claimed_.assign(static_cast<std::size_t>(meta->last_page) + 1, false);
    std::vector<Tree> roots{{.kind = Kind::kMain, .expected = meta->main},
                            {.kind = Kind::kFree, .expected = meta->free}};
    KV_TRY(walk(roots));
    roots_done_ = true;
    if (scope == CheckScope::kRoots) return check_;
    gap_pages_left_ = free_pages_ + claimed_.size() / kGapDivisor;
    KV_TRY(walk(databases_));
    if (checksum_sum_ != expected_sum_) {
      return corruption(meta->page, "the record checksums of this commit do not match their sum");
    }
    return check_;
  }

 private:
  struct Tree {
    Kind kind;
    std::uint8_t space = 0;
    std::uint64_t owner = 0;  // the page that refers to the root
    lmdb::Database expected;
    lmdb::Database actual{};
  };
  struct Bounds {
    std::optional<BytesView> lower;  // inclusive
    std::optional<BytesView> upper;  // exclusive
  };
  // A branch page with valid nodes. It stays in memory until its leaves have been checked.
  struct Branch {
    Tree* tree;
    Bytes raw;
    std::size_t children;
    std::optional<Bytes> lower;
    std::optional<Bytes> upper;

    [[nodiscard]] BytesView key(std::size_t child) const {
      return lmdb::key_at(raw, lmdb::load<std::uint16_t>(raw, lmdb::kPageHeaderBytes + 2 * child));
    }
    // The first node's key is ignored. Its child inherits the lower bound of this page.
    [[nodiscard]] Bounds bounds_of(std::size_t child) const {
      Bounds bounds{lower, upper};
      if (child > 0) bounds.lower = key(child);
      if (child + 1 < children) bounds.upper = key(child + 1);
      return bounds;
    }
  };
  struct QueuedLeaf {
    std::uint64_t page;
    std::uint32_t pages = 1;
    std::uint32_t child;
    std::shared_ptr<const Branch> parent;
  };
  // A value in overflow pages.
  struct QueuedValue {
    std::uint64_t page;
    std::uint64_t pages;
    Tree* tree;
    std::uint64_t leaf;
    std::uint16_t flags;
    std::size_t value_bytes;
    Bytes key;
  };
  template <typename Item>
  struct Queue {
    std::deque<Item> items;
    std::size_t bytes = 0;
  };

  [[nodiscard]] std::unexpected<Error> corruption(std::uint64_t page, std::string_view what) const {
    return fail(ErrorCode::kCorruption,
                fmt::format("{}, offset {}: page {}: {}", name_, page * page_bytes_, page, what));
  }

  [[nodiscard]] std::uint64_t pages_of(lmdb::Database Tree::* counts) const {
    std::uint64_t sum = 0;
    for (const Tree& tree : databases_)
      sum += (tree.*counts).leaf_pages + (tree.*counts).overflow_pages;
    return sum;
  }

  // Reads `count` pages starting at `page`.
  Result<Bytes> read(std::uint64_t page, std::uint64_t count = 1) {
    const std::uint64_t offset = page * page_bytes_;
    const std::uint64_t bytes = count * page_bytes_;
    if (offset > file_bytes_ || bytes > file_bytes_ - offset) {
      return corruption(page, "page is beyond the end of the file");
    }
    Bytes raw(static_cast<std::size_t>(bytes), '\0');
    const auto bytes_read = file_.read_at(offset, raw);
    if (!bytes_read) return std::unexpected(bytes_read.error());
    if (*bytes_read != raw.size()) return corruption(page, "page is beyond the end of the file");
    check_.pages += count;
    if (!roots_done_) check_.roots_checksum = crc32c(raw, check_.roots_checksum);
    return raw;
  }

  // Reads and checks the queued pages in file order. Nearby pages share one request.
  template <typename Item>
  Status drain(Queue<Item>& queue) {
    std::deque<Item> items = std::exchange(queue, {}).items;
    std::ranges::sort(items, {}, &Item::page);
    while (!items.empty()) {
      const std::uint64_t first = items.front().page;
      std::uint64_t end = first;
      for (const Item& item : items) {
        const std::uint64_t gap = item.page - end;  // claimed pages do not overlap
        if (gap > std::min(gap_pages_left_, kMaxGapBytes / page_bytes_)) break;
        gap_pages_left_ -= gap;
        end = item.page + item.pages;
        if ((end - first) * page_bytes_ >= kMaxReadBytes) break;
      }
      const auto raw = read(first, end - first);
      if (!raw) return std::unexpected(raw.error());
      for (; !items.empty() && items.front().page < end; items.pop_front()) {
        const Item& item = items.front();
        KV_TRY(check_queued(item, BytesView(*raw).substr((item.page - first) * page_bytes_,
                                                         item.pages * page_bytes_)));
      }
      if (roots_done_ && observer_) observer_(pages_of(&Tree::actual), pages_of(&Tree::expected));
    }
    return {};
  }

  // The last two commits each have a meta page. Even transaction IDs use page 0.
  Result<lmdb::Meta> read_newest_meta() {
    std::array<lmdb::Meta, 2> metas;
    for (std::uint64_t i = 0; i < metas.size(); ++i) {
      auto raw = read(i);
      if (!raw) return std::unexpected(std::move(raw).error());
      metas[i] = lmdb::load_meta(*raw);
      const lmdb::Meta& meta = metas[i];
      const std::uint32_t size = meta.free.pad;
      const bool valid = meta.page == i && meta.kind == lmdb::kMeta && meta.magic == lmdb::kMagic &&
                         meta.version == lmdb::kVersion && size >= kMinPageBytes &&
                         size <= kMaxPageBytes && (size & (size - 1)) == 0 &&
                         (i == 0 || size == metas[0].free.pad);
      if (!valid) return corruption(i, "the meta page is corrupt");
      page_bytes_ = size;
    }
    const std::size_t newest = metas[1].transaction > metas[0].transaction ? 1 : 0;
    const lmdb::Meta& meta = metas[newest];
    if (meta.transaction % 2 != newest || meta.transaction != metas[1 - newest].transaction + 1) {
      return corruption(newest, "the meta pages do not hold consecutive commits");
    }
    const bool plausible = meta.free.flags == lmdb::kIntegerKeys && meta.main.flags == 0 &&
                           meta.last_page + 1 >= lmdb::kFirstDataPage &&
                           meta.last_page <= file_bytes_ / page_bytes_ + kMaxUnwrittenPages;
    if (!plausible) return corruption(newest, "the meta page is corrupt");
    return meta;
  }

  // Marks `count` pages as referenced by the page `owner`. Fails if any is already claimed.
  Status claim_pages(std::uint64_t page, std::uint64_t count, std::uint64_t owner) {
    if (page < lmdb::kFirstDataPage || page >= claimed_.size() || count > claimed_.size() - page) {
      return corruption(owner, fmt::format("reference to page {}, which does not exist", page));
    }
    for (std::uint64_t i = page; i < page + count; ++i) {
      if (claimed_[static_cast<std::size_t>(i)]) {
        return corruption(owner, fmt::format("reference to page {}, which is in use elsewhere", i));
      }
      claimed_[static_cast<std::size_t>(i)] = true;
    }
    return {};
  }

  Status walk(std::vector<Tree>& trees) {
    for (Tree& tree : trees) KV_TRY(visit_root(tree));
    KV_TRY(drain(leaves_));
    KV_TRY(drain(values_));
    for (const Tree& tree : trees) {
      const lmdb::Database& actual = tree.actual;
      const lmdb::Database& expected = tree.expected;
      if (expected.root == lmdb::kNoPage) continue;
      if (actual.branch_pages != expected.branch_pages ||
          actual.leaf_pages != expected.leaf_pages ||
          actual.overflow_pages != expected.overflow_pages || actual.entries != expected.entries) {
        return corruption(tree.owner, "page and entry counts do not match the tree statistics");
      }
    }
    return {};
  }

  Status visit_root(Tree& tree) {
    const lmdb::Database& database = tree.expected;
    if (database.root == lmdb::kNoPage) {
      if (database.depth != 0 || database.entries != 0)
        return corruption(tree.owner, "non-empty tree has no root");
      return {};
    }
    if (database.depth == 0 || database.depth > lmdb::kMaxDepth) {
      return corruption(tree.owner, "invalid tree depth");
    }
    return visit(tree, database.root, tree.owner, 1, {});
  }

  Status visit(Tree& tree, std::uint64_t page, std::uint64_t owner, std::size_t level,
               const Bounds& bounds) {
    KV_TRY(claim_pages(page, 1, owner));
    const auto raw = read(page);
    if (!raw) return std::unexpected(raw.error());
    return check_page(tree, page, *raw, level, bounds);
  }

  Status check_queued(const QueuedLeaf& leaf, BytesView raw) {
    Tree& tree = *leaf.parent->tree;
    return check_page(tree, leaf.page, raw, tree.expected.depth,
                      leaf.parent->bounds_of(leaf.child));
  }

  Status check_page(Tree& tree, std::uint64_t page, BytesView raw, std::size_t level,
                    const Bounds& bounds) {
    const lmdb::PageHeader header = lmdb::load_header(raw);
    const bool leaf = level == tree.expected.depth;
    if (header.page != page || header.kind != (leaf ? lmdb::kLeaf : lmdb::kBranch)) {
      return corruption(page, "wrong page number or type");
    }
    const auto offsets = node_offsets(page, raw, header, leaf);
    if (!offsets) return std::unexpected(offsets.error());
    // LMDB requires at least two children per branch page, except in the free list tree.
    if (offsets->empty() || (!leaf && tree.kind != Kind::kFree && offsets->size() < 2)) {
      return corruption(page, "too few nodes");
    }
    ++(leaf ? tree.actual.leaf_pages : tree.actual.branch_pages);
    return leaf ? visit_leaf(tree, page, raw, *offsets, bounds)
                : visit_branch(tree, page, raw, *offsets, level, bounds);
  }

  // Returns the node offsets, after checking that the nodes fill the page from `header.upper` to
  // the end without gaps or overlaps.
  Result<std::vector<std::size_t>> node_offsets(std::uint64_t page, BytesView raw,
                                                const lmdb::PageHeader& header, bool leaf) {
    if (header.lower < lmdb::kPageHeaderBytes || header.lower % 2 != 0 ||
        header.lower > header.upper || header.upper > raw.size()) {
      return corruption(page, "invalid free space bounds");
    }
    std::vector<std::size_t> offsets;
    for (std::size_t offset = lmdb::kPageHeaderBytes; offset < header.lower; offset += 2) {
      offsets.push_back(lmdb::load<std::uint16_t>(raw, offset));
    }
    std::vector<std::size_t> sorted = offsets;
    std::ranges::sort(sorted);
    std::size_t end = header.upper;
    for (const std::size_t offset : sorted) {
      if (offset != end || raw.size() - offset < lmdb::kNodeHeaderBytes) {
        return corruption(page, "nodes are not contiguous");
      }
      const lmdb::Node node = lmdb::load_node(raw, offset);
      const bool big = (node.flags & lmdb::kBigData) != 0;
      const std::size_t value = !leaf ? 0 : big ? sizeof(std::uint64_t) : node.value_bytes;
      const std::size_t remaining = raw.size() - offset - lmdb::kNodeHeaderBytes;
      if (node.key_bytes > lmdb::kMaxKeyBytes || node.key_bytes > remaining ||
          value > remaining - node.key_bytes) {
        return corruption(page, "node is too large");
      }
      end = offset + lmdb::kNodeHeaderBytes + node.key_bytes + value;
      end += end % 2;
    }
    if (end != raw.size()) return corruption(page, "nodes do not fill the page");
    return offsets;
  }

  // Compares keys as LMDB does: as integers in the free list tree, and bytewise elsewhere.
  static bool less(const Tree& tree, BytesView left, BytesView right) {
    if (tree.kind != Kind::kFree) return left < right;
    if (left.size() != sizeof(std::uint64_t) || right.size() != sizeof(std::uint64_t)) return false;
    return lmdb::load<std::uint64_t>(left, 0) < lmdb::load<std::uint64_t>(right, 0);
  }

  Status visit_branch(Tree& tree, std::uint64_t page, BytesView raw,
                      const std::vector<std::size_t>& offsets, std::size_t level,
                      const Bounds& bounds) {
    const auto branch = std::make_shared<const Branch>(Branch{&tree, Bytes(raw), offsets.size(),
                                                              std::optional<Bytes>(bounds.lower),
                                                              std::optional<Bytes>(bounds.upper)});
    for (std::uint32_t i = 0; i < offsets.size(); ++i) {
      const Bounds child_bounds = branch->bounds_of(i);
      if (child_bounds.lower && child_bounds.upper &&
          !less(tree, *child_bounds.lower, *child_bounds.upper)) {
        return corruption(page, "keys are out of order");
      }
      const std::uint64_t child = lmdb::load_node(raw, offsets[i]).child;
      if (level + 1 < tree.expected.depth) {
        KV_TRY(visit(tree, child, page, level + 1, child_bounds));
        continue;
      }
      KV_TRY(claim_pages(child, 1, page));
      leaves_.items.push_back({.page = child, .child = i, .parent = branch});
    }
    leaves_.bytes += raw.size() + offsets.size() * sizeof(QueuedLeaf);
    return leaves_.bytes < queue_bytes_ ? Status() : drain(leaves_);
  }

  Status visit_leaf(Tree& tree, std::uint64_t page, BytesView raw,
                    const std::vector<std::size_t>& offsets, const Bounds& bounds) {
    BytesView previous;
    for (const std::size_t offset : offsets) {
      const lmdb::Node node = lmdb::load_node(raw, offset);
      const BytesView key = lmdb::key_at(raw, offset);
      const bool in_order = previous.empty() ? !bounds.lower || !less(tree, key, *bounds.lower)
                                             : less(tree, previous, key);
      if (key.empty() || !in_order) return corruption(page, "keys are out of order");
      previous = key;
      ++tree.actual.entries;
      const std::size_t value_offset = offset + lmdb::kNodeHeaderBytes + key.size();
      if ((node.flags & lmdb::kBigData) == 0) {
        KV_TRY(
            check_record(tree, page, node.flags, key, raw.substr(value_offset, node.value_bytes)));
        continue;
      }
      const auto first = lmdb::load<std::uint64_t>(raw, value_offset);
      const std::uint64_t needed =
          (lmdb::kPageHeaderBytes - 1 + node.value_bytes) / page_bytes_ + 1;
      KV_TRY(claim_pages(first, needed, page));
      const auto flags = static_cast<std::uint16_t>(node.flags & ~lmdb::kBigData);
      values_.items.push_back({first, needed, &tree, page, flags, node.value_bytes, Bytes(key)});
      values_.bytes += sizeof(QueuedValue) + key.size();
    }
    if (bounds.upper && !less(tree, previous, *bounds.upper)) {
      return corruption(page, "keys are out of order");
    }
    return values_.bytes < queue_bytes_ ? Status() : drain(values_);
  }

  Status check_queued(const QueuedValue& value, BytesView raw) {
    Tree& tree = *value.tree;
    const lmdb::PageHeader header = lmdb::load_header(raw);
    // A free list record can shrink while it is being written, but keeps its original overflow
    // pages.
    const std::uint64_t allocated = header.overflow_pages;
    const std::uint64_t needed = value.pages;
    const bool size_ok = tree.kind == Kind::kFree ? allocated >= needed : allocated == needed;
    if (header.page != value.page || header.kind != lmdb::kOverflow || !size_ok) {
      return corruption(value.page, "wrong page number or type");
    }
    if (allocated > needed)
      KV_TRY(claim_pages(value.page + needed, allocated - needed, value.leaf));
    tree.actual.overflow_pages += allocated;
    return check_record(tree, value.leaf, value.flags, value.key,
                        raw.substr(lmdb::kPageHeaderBytes, value.value_bytes));
  }

  Status check_record(const Tree& tree, std::uint64_t page, std::uint16_t flags, BytesView key,
                      BytesView value) {
    const std::uint16_t expected = tree.kind == Kind::kMain ? lmdb::kSubDatabase : 0;
    if (flags != expected) return corruption(page, "invalid node flags");
    switch (tree.kind) {
      case Kind::kFree:
        return check_free_list(page, value);
      case Kind::kMain:
        return check_database(page, key, value);
      case Kind::kRecords:
        break;
    }
    if (!checked_value(tree.space, key, value)) {
      return corruption(page, "record checksum mismatch");
    }
    if (tree.space == kMetaSpace && key == kChecksumSumKey) {
      expected_sum_ = Decoder(value).u64();
      return {};
    }
    checksum_sum_ += stored_checksum(value);
    ++check_.records;
    return {};
  }

  Status check_database(std::uint64_t page, BytesView name, BytesView value) {
    const auto space = space_of_database(name);
    if (!space || value.size() != lmdb::Database::kBytes) {
      return corruption(page, "unknown database");
    }
    const lmdb::Database database = lmdb::load_database(value, 0);
    if (database.flags != 0) return corruption(page, "invalid database flags");
    databases_.push_back({Kind::kRecords, *space, page, database});
    return {};
  }

  // A free list record is a count followed by page numbers in descending order.
  Status check_free_list(std::uint64_t page, BytesView value) {
    if (value.size() < kFreeListHeaderBytes) return corruption(page, "free list is truncated");
    const auto count = lmdb::load<std::uint64_t>(value, 0);
    if (count > (value.size() - kFreeListHeaderBytes) / sizeof(std::uint64_t)) {
      return corruption(page, "free list is truncated");
    }
    std::uint64_t previous = lmdb::kNoPage;
    for (std::uint64_t i = 1; i <= count; ++i) {
      const auto free =
          lmdb::load<std::uint64_t>(value, static_cast<std::size_t>(i) * sizeof(std::uint64_t));
      if (free >= previous) return corruption(page, "free list is not in descending order");
      previous = free;
      KV_TRY(claim_pages(free, 1, page));
    }
    free_pages_ += count;
    return {};
  }

  File& file_;
  std::string name_;
  std::size_t queue_bytes_;
  CheckObserver observer_;
  std::uint64_t file_bytes_ = 0;
  std::uint64_t page_bytes_ = kMinPageBytes;
  std::uint64_t checksum_sum_ = 0;
  std::uint64_t expected_sum_ = 0;
  std::vector<bool> claimed_;  // indexed by page number
  bool roots_done_ = false;
  std::uint64_t free_pages_ = 0;
  std::uint64_t gap_pages_left_ = 0;  // unneeded pages that may still be read to save requests
  std::vector<Tree> databases_;
  Queue<QueuedLeaf> leaves_;
  Queue<QueuedValue> values_;
  PageCheck check_;
};

}  // namespace

Result<PageCheck> check_pages(Disk& disk, const std::string& name, CheckScope scope,
                              std::size_t queue_bytes) {
  const auto file = disk.open(name, OpenMode::kExisting);
  if (!file) return std::unexpected(file.error());
  (*file)->disable_read_ahead();
  return PageChecker(**file, name, queue_bytes, disk.on_check_progress).run(scope);
}

}  // namespace kvcluster::storage
