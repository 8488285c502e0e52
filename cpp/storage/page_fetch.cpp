#include "storage/page_fetch.hpp"

#include <sys/mman.h>

#include <algorithm>
#include <array>
#include <ranges>
#include <span>

#include "storage/page_format.hpp"

namespace kvcluster::storage {
namespace {

// A branch or a leaf. However damaged it is, nothing outside of it is read.
class Nodes {
 public:
  explicit Nodes(BytesView page) : page_(page), header_(lmdb::load_header(page)) {}

  [[nodiscard]] bool is_leaf() const { return (header_.kind & lmdb::kLeaf) != 0; }
  [[nodiscard]] std::size_t size() const {
    const auto end = std::clamp<std::size_t>(header_.lower, lmdb::kPageHeaderBytes, page_.size());
    return (end - lmdb::kPageHeaderBytes) / sizeof(std::uint16_t);
  }
  [[nodiscard]] lmdb::Node node(std::size_t at) const { return lmdb::load_node(page_, offset(at)); }
  // Of a node with lmdb::kBigData.
  [[nodiscard]] std::uint64_t first_page_of_value(std::size_t at) const {
    const std::size_t place = offset(at) + lmdb::kNodeHeaderBytes + node(at).key_bytes;
    return lmdb::load<std::uint64_t>(page_, std::min(place, page_.size() - sizeof(std::uint64_t)));
  }
  // In a leaf the first node whose key is not smaller; in a branch the child that the key belongs
  // to. There the first key does not count.
  [[nodiscard]] std::size_t search(BytesView wanted) const {
    const auto is_passed = [&](std::size_t at) {
      return is_leaf() ? key(at) < wanted : at + 1 < size() && key(at + 1) <= wanted;
    };
    const auto all = std::views::iota(std::size_t{0}, size());
    return static_cast<std::size_t>(std::ranges::partition_point(all, is_passed) - all.begin());
  }

 private:
  [[nodiscard]] std::size_t offset(std::size_t at) const {
    const auto stored =
        lmdb::load<std::uint16_t>(page_, lmdb::kPageHeaderBytes + at * sizeof(std::uint16_t));
    return std::min<std::size_t>(stored, page_.size() - lmdb::kNodeHeaderBytes);
  }
  [[nodiscard]] BytesView key(std::size_t at) const { return lmdb::key_at(page_, offset(at)); }

  BytesView page_;
  lmdb::PageHeader header_;
};

}  // namespace

void PageFetch::add(std::uint64_t root, BytesView from, std::size_t records) {
  follow(root, from, records, 0);
}

std::size_t PageFetch::follow(std::uint64_t page, BytesView from, std::size_t records,
                              std::size_t depth) {
  if (has_enough() || depth == lmdb::kMaxDepth) return 0;
  if (!bring(page, 1)) return records - 1;  // it has one at least
  const Nodes nodes(file_.substr(page * page_bytes_, page_bytes_));
  for (std::size_t at = nodes.search(from); at < nodes.size() && records > 0; ++at) {
    const lmdb::Node node = nodes.node(at);
    if (!nodes.is_leaf()) {
      records = follow(node.child, from, records, depth + 1);
      continue;
    }
    if ((node.flags & lmdb::kBigData) != 0) {
      add_long_value(nodes.first_page_of_value(at), node.value_bytes);
    }
    --records;
  }
  return records;
}

void PageFetch::add_long_value(std::uint64_t first, std::size_t bytes) {
  const std::size_t pages = (lmdb::kPageHeaderBytes + bytes + page_bytes_ - 1) / page_bytes_;
  for (std::size_t at = 0; at < pages && !has_enough(); at += kPagesOfARequest) {
    bring(first + at, std::min(pages - at, kPagesOfARequest));
  }
}

bool PageFetch::has_enough() const { return requests_ >= kMostRequests || pages_ >= kMostPages; }

bool PageFetch::bring(std::uint64_t first, std::size_t pages) {
  const std::uint64_t all = file_.size() / page_bytes_;
  if (first >= all || pages > all - first) return false;
  const auto [known, is_new] = brought_.try_emplace(first, false);
  if (!is_new) return known->second;
  pages_ += pages;
  // Neither call changes what is there.
  char* const begin = const_cast<char*>(file_.data()) + first * page_bytes_;
  std::array<unsigned char, kPagesOfARequest> states{};
  if (::mincore(begin, pages * page_bytes_, states.data()) != 0) return false;
  const auto is_in_memory = [](unsigned char state) { return (state & 1U) != 0; };
  known->second = std::ranges::all_of(std::span(states).first(pages), is_in_memory);
  if (!known->second && ::madvise(begin, pages * page_bytes_, MADV_WILLNEED) == 0) ++requests_;
  return known->second;
}

}  // namespace kvcluster::storage
