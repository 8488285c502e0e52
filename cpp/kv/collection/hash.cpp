#include "kv/collection/hash.hpp"

#include "kv/collection/collection.hpp"
#include "kv/collection/item_buffer.hpp"
#include "kv/state/operation.hpp"

namespace kvcluster::kv {
namespace {

Bytes field_deadline_key(WallMillis time, BytesView name) {
  return big_endian_bytes(time).append(name);
}

}  // namespace

MutableHash::MutableHash(Keyspace& keyspace, BytesView stored, WallMillis now)
    : BasicHash(keyspace, stored, now) {
  if (deadlines_.size() == 0) return;
  // A page write for one sequence would invalidate the other's view of the record.
  fields_.copy_inline_page();
  deadlines_.copy_inline_page();
}

bool MutableHash::set(BytesView name, BytesView value, WallMillis expire_at_ms) {
  const WallMillis old_time =
      deadlines_.size() == 0 ? 0 : locate_name(fields_, name).item.expire_at_ms;
  const bool was_expired = has_passed(old_time, now_);
  if (was_expired) ++overwritten_expired_;
  const bool is_new = set_name(fields_, name, value, expire_at_ms);
  move_deadline(name, old_time, expire_at_ms);
  return is_new || was_expired;
}

void MutableHash::set_expiry(BytesView name, const Sequence::Position& pos,
                             WallMillis expire_at_ms) {
  if (pos.entry().long_value) {
    fields_.set_expiry(pos, expire_at_ms);
  } else {
    // The item may outgrow the record or its leaf.
    set_name(fields_, name, Bytes(pos.item.value), expire_at_ms);
  }
  move_deadline(name, pos.item.expire_at_ms, expire_at_ms);
}

bool MutableHash::erase(BytesView name) {
  const Sequence::Position pos = locate(name);
  if (!pos.found) return false;
  fields_.erase(pos);
  move_deadline(name, pos.item.expire_at_ms, 0);
  return true;
}

void MutableHash::assign(std::span<const Item> fields) {
  assign_names(fields_, fields);
  const auto has_ttl = [](const Item& field) { return field.expire_at_ms != 0; };
  ItemBuffer keys(fields_.keyspace().meter(),
                  static_cast<std::size_t>(std::ranges::count_if(fields, has_ttl)));
  for (const Item& field : fields) {
    if (has_ttl(field)) keys.add({field_deadline_key(field.expire_at_ms, field.key), {}});
  }
  keys.sort_by_key();
  deadlines_.assign(keys.items());
}

void MutableHash::move_deadline(BytesView name, WallMillis old_time, WallMillis new_time) {
  if (old_time == new_time) return;
  if (old_time != 0) deadlines_.erase(deadlines_.locate(field_deadline_key(old_time, name)));
  if (new_time == 0) return;
  const Bytes key = field_deadline_key(new_time, name);
  deadlines_.insert(deadlines_.locate(key), {key, {}});
}

void MutableHash::encode(Bytes& out) const {
  if (deadlines_.size() == 0) return fields_.encode(out);
  Bytes deadlines;
  deadlines_.encode(deadlines);
  Bytes fields;
  fields_.encode(fields);
  const bool all_expire = deadlines_.size() == fields_.size();
  kv::encode(HashRecord{.first_expiry_ms = deadline_at(0),
                        .last_expiry_ms = all_expire ? deadline_at(deadlines_.size() - 1) : 0,
                        .deadlines = deadlines,
                        .fields = fields},
             out);
}

void MutableHash::store(const WriteContext& context, BytesView key) {
  std::uint64_t expired = overwritten_expired_;
  if (size() == 0) {
    expired += fields_.size();
    fields_.erase(0, fields_.size());
    deadlines_.erase(0, deadlines_.size());
  }
  if (expired > 0) context.keyspace.report_expired_fields(context.find(key), expired);
  Bytes& value = scratch_buffer(context);
  encode(value);
  kv::store(context, key, RecordType::kHash, fields_.size(), value);
}

PurgedFields MutableHash::purge(Keyspace& keyspace, BytesView stored, WallMillis now,
                                std::uint64_t budget) {
  MutableHash hash(keyspace, stored, now);
  PurgedFields purged;
  for (const std::uint64_t expired = hash.expired_count();
       purged.count < expired && purged.cost < budget; ++purged.count) {
    const Sequence::Position deadline = hash.deadlines_.at(purged.count);
    const Bytes name(deadline.item.key.substr(sizeof(WallMillis)));
    // Fields are ordered by hash, so each one is likely to be in a different leaf.
    if (hash.fields_.root() != 0) purged.cost += record_cost(Sequence::kPageBytes + name.size());
    erase_name(hash.fields_, name);
  }
  hash.deadlines_.erase(0, purged.count);
  hash.encode(purged.value);
  return purged;
}

}  // namespace kvcluster::kv
