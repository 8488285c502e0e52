// A hash is a dictionary whose items may have an expiry time. A second sequence, the deadlines,
// lists those items in expiry order. Its keys are: u64 time, big-endian | field name.
//
// An expired field is hidden at once, and stays stored until Keyspace::reclaim() frees it. The
// second sequence gives the number of such fields in O(log n), so commands need not free them.
//
// Thread-safety: none; one owner.
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <tuple>

#include "kv/big_endian.hpp"
#include "kv/collection/dictionary.hpp"
#include "kv/record/hash_record.hpp"

namespace kvcluster::kv {

struct WriteContext;

// The live fields of a hash at the cluster time `now`.
template <typename Items>
class BasicHash {
 public:
  // `stored` is the record's value, or empty for an empty hash.
  BasicHash(auto& keyspace, BytesView stored, WallMillis now)
      : BasicHash(keyspace, decode_hash(stored), now) {}

  [[nodiscard]] std::uint64_t size() const { return fields_.size() - expired_count(); }
  // See locate_name() and find_name().
  [[nodiscard]] Sequence::Position locate(BytesView name) const {
    Sequence::Position pos = locate_name(fields_, name);
    if (has_expired(pos.item.expire_at_ms)) {
      pos.found = false;
      pos.item = {};
    }
    return pos;
  }
  [[nodiscard]] Sequence::Position find(BytesView name) const {
    Sequence::Position pos = locate(name);
    pos.item = fields_.load(pos);
    return pos;
  }
  // Calls `action` with an Item for each field. Its key is the field name.
  void for_each(const auto& action) const {
    fields_.visit(Direction::kForward, 0, [&](const Item& item) {
      if (!has_expired(item.expire_at_ms))
        action(Item{name_of(fields_, item), item.value, item.expire_at_ms});
      return true;
    });
  }
  // Returns the earliest expiry time of a live field, or 0 if none has a TTL.
  [[nodiscard]] WallMillis next_expiry() const {
    const std::uint64_t expired = expired_count();
    return expired < deadlines_.size() ? deadline_at(expired) : 0;
  }
  [[nodiscard]] bool has_expired(WallMillis deadline) const {
    return fields_.keyspace().has_expired(deadline, now_);
  }
  // Includes the expired fields.
  [[nodiscard]] const Sequence& stored_fields() const { return fields_; }

 protected:
  [[nodiscard]] std::uint64_t expired_count() const {
    if (deadlines_.size() == 0) return 0;
    const std::uint64_t count = deadlines_.rank_of(big_endian_bytes(now_ + 1));
    // The count also depends on the first live field, so the keyspace must see its deadline.
    if (count < deadlines_.size()) std::ignore = has_expired(deadline_at(count));
    return count;
  }
  [[nodiscard]] WallMillis deadline_at(std::uint64_t rank) const {
    return read_big_endian(deadlines_.locate_rank(rank).item.key.substr(0, sizeof(WallMillis)));
  }

  Items fields_;
  Items deadlines_;
  WallMillis now_;

 private:
  BasicHash(auto& keyspace, const HashRecord& record, WallMillis now)
      : fields_(keyspace, record.fields), deadlines_(keyspace, record.deadlines), now_(now) {}
};

using Hash = BasicHash<Sequence>;

// Arguments must not be views into the keyspace. An expiry time of 0 means no TTL.
class MutableHash : public BasicHash<MutableSequence> {
 public:
  MutableHash(Keyspace& keyspace, BytesView stored, WallMillis now);

  // Returns true if the field is new.
  bool set(BytesView name, BytesView value, WallMillis expire_at_ms = 0);
  // The cost does not depend on the size of the value. Requires: `pos` is the result of
  // locate(name), and the field was found.
  void set_expiry(BytesView name, const Sequence::Position& pos, WallMillis expire_at_ms);
  // Returns true if the field existed.
  bool erase(BytesView name);
  // Fills an empty hash. Requires: distinct names.
  void assign(std::span<const Item> fields);

  // Appends the record value to `out`.
  void encode(Bytes& out) const;
  // Writes the key's record, or deletes the key if no live field remains.
  void store(const WriteContext& context, BytesView key);

  // A Keyspace::FieldPurger.
  static PurgedFields purge(Keyspace& keyspace, BytesView stored, WallMillis now,
                            std::uint64_t budget);

 private:
  void move_deadline(BytesView name, WallMillis old_time, WallMillis new_time);

  std::uint64_t overwritten_expired_ = 0;
};

}  // namespace kvcluster::kv
