// Records that are hashed only when somebody asks for the state hash: one that changes many times
// in a moment is hashed once.
//
// Until then the record's term is zero, in the hash and in the table's note alike. So it is
// counted, replaced and erased as any other record is. Invariant: the key of each record
// with such a note is listed here.
//
// Thread-safety: none; one owner.
#pragma once

#include <array>
#include <functional>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "kv/metered_table.hpp"
#include "kv/state_hash.hpp"
#include "kv/table.hpp"

namespace kvcluster::kv {

class UnsettledRecords {
 public:
  static constexpr Table::Note kNoTerm{};

  UnsettledRecords(MeteredTable& table, StateHash& hash) : table_(table), hash_(hash) {}

  [[nodiscard]] static bool contains(const Table::Noted& stored) {
    return stored.note != nullptr && *stored.note == kNoTerm;
  }
  // For a record that is about to be put with kNoTerm. Requires: its old term is out of the hash.
  void add(Space space, BytesView key);
  // For a long value that is put with kNoTerm, whether or not the record was unsettled before.
  void weigh(Space space, BytesView key, std::size_t bytes);
  // Hashes the newest ones until weight() is at most `left`. After 0 the state hash is that of what
  // is in the table.
  void settle(std::size_t left);
  // Each of them once.
  using Visitor = std::function<void(Space space, BytesView key, BytesView stored)>;
  void visit(const Visitor& visitor) const;
  // The table has other records now, and the hash knows them.
  void forget();
  // What is to be hashed, about in KiB: a record of up to 2 KiB counts as one.
  [[nodiscard]] std::size_t weight() const { return weight_; }

 private:
  struct Listed {
    Bytes key;
    std::size_t weight;
  };
  void list(Space space, BytesView key, std::size_t weight);
  void settle(Space space, std::span<const BytesView> keys);

  MeteredTable& table_;
  StateHash& hash_;
  // By space. Some may be gone, or have a term by now.
  std::array<std::vector<Listed>, kSpaceCount> keys_;
  std::size_t weight_ = 0;
};

}  // namespace kvcluster::kv
