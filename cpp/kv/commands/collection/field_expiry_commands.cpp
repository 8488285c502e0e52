// Commands that read or change the TTLs of hash fields.
#include <bit>

#include "base/integer.hpp"
#include "kv/collection/collection.hpp"
#include "kv/collection/hash.hpp"
#include "kv/collection/metered.hpp"
#include "kv/commands/collection/field_options.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/generic/expiry_options.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// The reply for each field.
enum FieldStatus : std::int8_t {
  kFieldMissing = -2,
  kFieldHasNoTtl = -1,
  kFieldSkipped = 0,
  kFieldUpdated = 1,
  kFieldDeleted = 2,
};

// --- HTTL, HPTTL, HEXPIRETIME, HPEXPIRETIME ---

std::int64_t field_ttl(const ReadContext& context, const Request& request,
                       const Sequence::Position& field) {
  if (!field.found) return kFieldMissing;
  if (field.item.expire_at_ms == 0) return kFieldHasNoTtl;
  const std::int64_t ms = reported_expiry_ms(request, context, field.item.expire_at_ms);
  return request.has(flag::kTtlMillis) ? ms : saturated_add(ms, 999) / 1000;
}

Reply httl(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kHash)) return wrong_type();
  const Hash fields(context.keyspace, collection_value(lookup), context.now);
  std::vector<Reply> replies = metered_reserve(context.meter(), request.args.size() - 1);
  for (const BytesView name : std::span(request.args).subspan(1))
    replies.push_back(Reply::integer(field_ttl(context, request, fields.locate(name))));
  return Reply::array(std::move(replies));
}

// --- HEXPIRE and its variants, HPERSIST, HGETEX, HGETDEL ---

struct FieldExpiry {
  std::int64_t time = 0;  // in cluster time; 0 if the request has no expiry
  bool deletes = false;   // the time is not in the future

  [[nodiscard]] BytesView event() const {
    if (deletes) return "hdel";
    return time == 0 ? "hpersist" : "hexpire";
  }
};

// The parser cannot check a relative time against the limit. `command` is used in that error.
Result<FieldExpiry> resolve_field_expiry(const WriteContext& context, const Request& request,
                                         BytesView command) {
  if (!request.has(kExpiryFlags)) return FieldExpiry{};
  const std::int64_t time = requested_expiry_ms(request, context);
  const bool deletes = time <= static_cast<std::int64_t>(context.now);
  if (!deletes && saturated_add(time, context.wall_offset) > kMaxFieldExpiryMs)
    return invalid_expire_time(command);
  return FieldExpiry{.time = time, .deletes = deletes};
}

FieldStatus change_field_expiry(MutableHash& fields, BytesView name, const Request& request,
                                const FieldExpiry& expiry) {
  const Sequence::Position field = fields.locate(name);
  if (!field.found) return kFieldMissing;
  if (request.has(flag::kPersist) && field.item.expire_at_ms == 0) return kFieldHasNoTtl;
  if (!expiry_condition_holds(request, expiry.time, field.item.expire_at_ms)) return kFieldSkipped;
  if (expiry.deletes) {
    fields.erase(name);
    return kFieldDeleted;
  }
  fields.set_expiry(name, field, static_cast<WallMillis>(expiry.time));
  return kFieldUpdated;
}

// Calls `reply_for(fields, name, change)` for each field. That function must call `change()`, which
// applies the requested expiry to the field and returns its status.
Reply change_field_expiries(const WriteContext& context, const Request& request, BytesView command,
                            const auto& reply_for) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = context.find(key);
  if (is_other_type(lookup, RecordType::kHash)) return wrong_type();
  const auto expiry = resolve_field_expiry(context, request, command);
  if (!expiry) return Reply::error(expiry.error());
  MutableHash fields(context.keyspace, collection_value(lookup), context.now);
  std::vector<Reply> replies = metered_reserve(context.meter(), request.args.size() - 1);
  bool changed = false;
  for (const BytesView name : std::span(request.args).subspan(1)) {
    replies.push_back(reply_for(fields, name, [&] {
      const FieldStatus status = change_field_expiry(fields, name, request, *expiry);
      changed |= status == kFieldUpdated || status == kFieldDeleted;
      return status;
    }));
  }
  if (changed) {
    fields.store(context, key);
    context.keyspace.events().set_extra_event('h', expiry->event());
  }
  return Reply::array(std::move(replies));
}

Reply hexpire(const WriteContext& context, const Request& request) {
  return change_field_expiries(
      context, request, request.has(flag::kInSeconds) ? "hexpire" : "hpexpire",
      [](const MutableHash&, BytesView, const auto& change) { return Reply::integer(change()); });
}

Reply hgetex(const WriteContext& context, const Request& request) {
  const auto old_value = [&](const MutableHash& fields, BytesView name, const auto& change) {
    const Sequence::Position field = fields.find(name);
    Reply value = field.found ? context.meter().bulk(field.item.value) : Reply::nil();
    change();
    return value;
  };
  return change_field_expiries(context, request, "hgetex", old_value);
}

bool is_valid_field_expiry(const Request& request) {
  constexpr std::uint8_t kChoices = kExpiryFlags | flag::kPersist;
  return is_valid_expiry(request, kChoices) && request.has(kChoices) &&
         std::popcount(static_cast<unsigned>(request.flags & kExpiryConditions)) <= 1;
}

// --- HSETEX ---

// Evaluates FNX and FXX.
bool may_set_fields(const MutableHash& fields, const Request& request) {
  if (!request.has(flag::kIfMissing | flag::kIfPresent)) return true;
  for (std::size_t i = 1; i < request.args.size(); i += 2) {
    if (fields.locate(request.args[i]).found != request.has(flag::kIfPresent)) return false;
  }
  return true;
}

Reply hsetex(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = find_for_write(context, key);
  if (is_other_type(lookup, RecordType::kHash)) return wrong_type();
  const auto expiry = resolve_field_expiry(context, request, "hsetex");
  if (!expiry) return Reply::error(expiry.error());
  MutableHash fields(context.keyspace, collection_value(lookup), context.now);
  if (!may_set_fields(fields, request)) return Reply::integer(0);
  for (std::size_t i = 1; i < request.args.size(); i += 2) {
    const BytesView name = request.args[i];
    if (expiry->deletes) {
      fields.erase(name);
    } else {
      fields.set(name, request.args[i + 1],
                 request.has(flag::kKeepTtl) ? fields.locate(name).item.expire_at_ms
                                             : static_cast<WallMillis>(expiry->time));
    }
  }
  fields.store(context, key);
  if (request.has(kExpiryFlags)) context.keyspace.events().set_extra_event('h', expiry->event());
  return Reply::integer(1);
}

bool is_valid_hsetex(const Request& request) {
  return request.args.size() % 2 == 1 && is_valid_expiry(request, kExpiryFlags | flag::kKeepTtl) &&
         !(request.has(flag::kIfMissing) && request.has(flag::kIfPresent));
}

constexpr BytesView kKeyAndFields = "key FIELDS numfields field [field ...]";

}  // namespace

constexpr CommandFamily kFieldExpiryCommands = {
    {{.code = Operation{176},
      .read = httl,
      .args = kKeyAndValues,
      .allowed_flags = flag::kTtlMillis | flag::kTtlAbsolute},
     {{"hexpiretime", kKeyAndFields, kReadonly | kFast, "hash",
       "Returns the expiry of hash fields as Unix times in seconds.", parse_key_and_fields,
       flag::kTtlAbsolute},
      {"hpexpiretime", kKeyAndFields, kReadonly | kFast, "hash",
       "Returns the expiry of hash fields as Unix times in milliseconds.", parse_key_and_fields,
       flag::kTtlAbsolute | flag::kTtlMillis},
      {"hpttl", kKeyAndFields, kReadonly | kFast, "hash",
       "Returns the time to live of hash fields in milliseconds.", parse_key_and_fields,
       flag::kTtlMillis},
      {"httl", kKeyAndFields, kReadonly | kFast, "hash",
       "Returns the time to live of hash fields in seconds.", parse_key_and_fields}}},
    {{.code = Operation{120},
      .write = hexpire,
      .write_path = direct,
      .args = kKeyAndValues,
      .number_count = 1,
      .allowed_flags = kExpiryFlags | flag::kInSeconds | kExpiryConditions,
      .validate = is_valid_field_expiry},
     {{"hexpire", "key seconds [NX|XX|GT|LT] FIELDS numfields field [field ...]",
       kWrite | kDenyOom | kFast, "hash", "Sets the time to live of hash fields in seconds.",
       parse_hexpire, flag::kRelative | flag::kInSeconds},
      {"hexpireat", "key unix-time-seconds [NX|XX|GT|LT] FIELDS numfields field [field ...]",
       kWrite | kDenyOom | kFast, "hash", "Sets hash fields to expire at a Unix time in seconds.",
       parse_hexpire, flag::kAbsolute | flag::kInSeconds},
      {"hpexpire", "key milliseconds [NX|XX|GT|LT] FIELDS numfields field [field ...]",
       kWrite | kDenyOom | kFast, "hash", "Sets the time to live of hash fields in milliseconds.",
       parse_hexpire, flag::kRelative},
      {"hpexpireat", "key unix-time-milliseconds [NX|XX|GT|LT] FIELDS numfields field [field ...]",
       kWrite | kDenyOom | kFast, "hash",
       "Sets hash fields to expire at a Unix time in milliseconds.", parse_hexpire,
       flag::kAbsolute}}},
    {{.code = Operation{121},
      .write = hgetex,
      .args = kKeyAndValues,
      .number_count = 1,
      .allowed_flags = kExpiryFlags | flag::kPersist,
      .validate = is_valid_field_expiry},
     {{"hgetex",
       "key [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT "
       "unix-time-milliseconds|PERSIST] FIELDS numfields field [field ...]",
       kWrite | kDenyOom | kFast | kReadWrite, "hash",
       "Returns the values of hash fields and optionally changes their expiry.", parse_hgetex}}},
    // These two never grow the data, so the storage quota allows them.
    {{.code = Operation{123},
      .write = hexpire,
      .write_path = direct,
      .args = kKeyAndValues,
      .allowed_flags = flag::kPersist,
      .validate = is_valid_field_expiry},
     {{"hpersist", kKeyAndFields, kWrite | kFast, "hash", "Removes the expiry of hash fields.",
       parse_key_and_fields, flag::kPersist}}},
    // Equivalent to HGETEX with PX 0.
    {{.code = Operation{124},
      .write = hgetex,
      .args = kKeyAndValues,
      .allowed_flags = flag::kRelative,
      .validate = is_valid_field_expiry},
     {{"hgetdel", kKeyAndFields, kWrite | kFast | kReadWrite | kDeletes, "hash",
       "Returns the values of hash fields and deletes the fields.", parse_key_and_fields,
       flag::kRelative}}},
    {{.code = kHashSetExCode,
      .write = hsetex,
      .write_path = direct,
      .args = {3, kAnyCount, KeyPositions::kFirst},
      .number_count = 1,
      .allowed_flags = kExpiryFlags | flag::kKeepTtl | flag::kIfMissing | flag::kIfPresent,
      .validate = is_valid_hsetex,
      .events = {'h', "hset", Events::kBeforeDel}},
     {{"hsetex",
       "key [FNX|FXX] [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT "
       "unix-time-milliseconds|KEEPTTL] FIELDS numfields field value [field value ...]",
       kWrite | kDenyOom | kFast, "hash", "Sets hash fields and optionally their expiry.",
       parse_hsetex}}},
};

}  // namespace kvcluster::kv
