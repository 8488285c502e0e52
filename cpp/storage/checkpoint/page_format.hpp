// The parts of LMDB 0.9's 64-bit page layout that check_pages() and TreePages need.
// Source: liblmdb's mdb.c (MDB_page, MDB_node, MDB_db, MDB_meta).
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>

#include "base/bytes.hpp"

namespace kvcluster::storage::lmdb {

inline constexpr std::size_t kPageHeaderBytes = 16;
inline constexpr std::size_t kNodeHeaderBytes = 8;
inline constexpr std::size_t kMaxKeyBytes = 511;
inline constexpr std::size_t kMaxDepth = 32;
inline constexpr std::uint64_t kNoPage = UINT64_MAX;
inline constexpr std::uint64_t kFirstDataPage = 2;  // follows the two meta pages

// Page types.
inline constexpr std::uint16_t kBranch = 0x01;
inline constexpr std::uint16_t kLeaf = 0x02;
inline constexpr std::uint16_t kOverflow = 0x04;
inline constexpr std::uint16_t kMeta = 0x08;

// Leaf node flags.
inline constexpr std::uint16_t kBigData = 0x01;  // the value is in overflow pages
inline constexpr std::uint16_t kSubDatabase = 0x02;

inline constexpr std::uint16_t kIntegerKeys = 0x08;  // database flag of the free list

inline constexpr std::uint32_t kMagic = 0xBEEFC0DE;
inline constexpr std::uint32_t kVersion = 1;

template <typename T>
T load(BytesView bytes, std::size_t offset) {
  T value{};
  std::memcpy(&value, bytes.data() + offset, sizeof(value));
  return value;
}

// The root and statistics of one B-tree (MDB_db).
struct Database {
  static constexpr std::size_t kBytes = 48;
  std::uint32_t pad = 0;  // holds the page size in Meta::free
  std::uint16_t flags = 0;
  std::uint16_t depth = 0;
  std::uint64_t branch_pages = 0;
  std::uint64_t leaf_pages = 0;
  std::uint64_t overflow_pages = 0;
  std::uint64_t entries = 0;
  std::uint64_t root = kNoPage;
};

// Requires: bytes.size() >= offset + Database::kBytes.
inline Database load_database(BytesView bytes, std::size_t offset) {
  Database database;
  database.pad = load<std::uint32_t>(bytes, offset);
  database.flags = load<std::uint16_t>(bytes, offset + 4);
  database.depth = load<std::uint16_t>(bytes, offset + 6);
  database.branch_pages = load<std::uint64_t>(bytes, offset + 8);
  database.leaf_pages = load<std::uint64_t>(bytes, offset + 16);
  database.overflow_pages = load<std::uint64_t>(bytes, offset + 24);
  database.entries = load<std::uint64_t>(bytes, offset + 32);
  database.root = load<std::uint64_t>(bytes, offset + 40);
  return database;
}

struct Meta {
  static constexpr std::size_t kBytes = kPageHeaderBytes + 136;
  static constexpr std::size_t kTransactionOffset = kPageHeaderBytes + 128;
  std::uint64_t page = 0;
  std::uint16_t kind = 0;
  std::uint32_t magic = 0;
  std::uint32_t version = 0;
  Database free;
  Database main;
  std::uint64_t last_page = 0;
  std::uint64_t transaction = 0;
};

// Requires: bytes.size() >= Meta::kBytes.
inline Meta load_meta(BytesView bytes) {
  Meta meta;
  meta.page = load<std::uint64_t>(bytes, 0);
  meta.kind = load<std::uint16_t>(bytes, 10);
  meta.magic = load<std::uint32_t>(bytes, kPageHeaderBytes);
  meta.version = load<std::uint32_t>(bytes, kPageHeaderBytes + 4);
  meta.free = load_database(bytes, kPageHeaderBytes + 24);
  meta.main = load_database(bytes, kPageHeaderBytes + 24 + Database::kBytes);
  meta.last_page = load<std::uint64_t>(bytes, kPageHeaderBytes + 120);
  meta.transaction = load<std::uint64_t>(bytes, Meta::kTransactionOffset);
  return meta;
}

// The raw header of a branch, leaf or overflow page. The caller must validate all fields.
struct PageHeader {
  std::uint64_t page = 0;
  std::uint16_t kind = 0;
  std::uint16_t lower = 0;  // end of the node offsets
  std::uint16_t upper = 0;  // start of the nodes
  std::uint32_t overflow_pages = 0;
};

inline PageHeader load_header(BytesView bytes) {
  PageHeader header;
  header.page = load<std::uint64_t>(bytes, 0);
  header.kind = load<std::uint16_t>(bytes, 10);
  header.lower = load<std::uint16_t>(bytes, 12);
  header.upper = load<std::uint16_t>(bytes, 14);
  header.overflow_pages = load<std::uint32_t>(bytes, 12);
  return header;
}

struct Node {
  std::uint16_t flags = 0;      // leaf nodes only
  std::size_t value_bytes = 0;  // leaf nodes only
  std::uint64_t child = 0;      // branch nodes only
  std::size_t key_bytes = 0;
};

// Requires: page.size() >= offset + kNodeHeaderBytes.
inline Node load_node(BytesView page, std::size_t offset) {
  const std::uint64_t low = load<std::uint16_t>(page, offset);
  const std::uint64_t high = load<std::uint16_t>(page, offset + 2);
  Node node;
  node.flags = load<std::uint16_t>(page, offset + 4);
  node.key_bytes = load<std::uint16_t>(page, offset + 6);
  node.value_bytes = low | high << 16U;
  node.child = low | high << 16U | static_cast<std::uint64_t>(node.flags) << 32U;
  return node;
}

// Returns the offset of a node, limited so that its header is within the page.
// Requires: page.size() >= kPageHeaderBytes + 2 * (index + 1).
inline std::size_t node_offset(BytesView page, std::size_t index) {
  return std::min<std::size_t>(load<std::uint16_t>(page, kPageHeaderBytes + 2 * index),
                               page.size() - kNodeHeaderBytes);
}

// Returns the key of the node at `offset`, truncated at the end of the page.
// Requires: page.size() >= offset + kNodeHeaderBytes.
inline BytesView key_at(BytesView page, std::size_t offset) {
  return page.substr(offset + kNodeHeaderBytes, load_node(page, offset).key_bytes);
}

}  // namespace kvcluster::storage::lmdb
