// PFADD, PFCOUNT and PFMERGE. PFCOUNT does not cache its estimate in the string, so it is
// read-only.
#include <algorithm>
#include <expected>

#include "kv/acl/user.hpp"
#include "kv/collection/string_value.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/hyperloglog/hyperloglog.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// Passes the string in `lookup` to `decode`. A missing key yields a default-constructed result.
template <typename T>
std::expected<T, Reply> read_sketch(const Keyspace& keyspace, const KeyLookup& lookup,
                                    Result<T> (*decode)(BytesView)) {
  if (!lookup.live) return T();
  if (is_wrong_type(lookup)) return std::unexpected(wrong_type());
  const StringValue string(keyspace, lookup);
  const auto in_record = string.inline_bytes();
  const Bytes copy = in_record ? Bytes() : string.read(0, HyperLogLog::kMaxValidBytes + 1);
  auto result = decode(in_record.value_or(copy));
  keyspace.meter().release(copy.size());
  if (!result) return std::unexpected(Reply::error(result.error()));
  return *std::move(result);
}

std::expected<HyperLogLog, Reply> load_sketch(const Keyspace& keyspace, const KeyLookup& lookup) {
  keyspace.meter().tick_bytes(HyperLogLog::kRegisterBytes);
  return read_sketch(keyspace, lookup, HyperLogLog::decode);
}

void put_sketch(const WriteContext& context, const KeyLookup& lookup, const HyperLogLog& sketch) {
  put_string(context, lookup, sketch.encode(), lookup.live ? lookup.record.expire_at_ms : 0);
}

std::expected<HyperLogLog, Reply> union_of_sketches(const ReadContext& context, Arguments keys) {
  auto merged = load_sketch(context.keyspace, context.find(keys.front()));
  if (!merged) return merged;
  for (const BytesView key : keys.subspan(1)) {
    auto next = load_sketch(context.keyspace, context.find(key));
    if (!next) return next;
    merged->merge(*next);
  }
  return merged;
}

// Returns nullopt, and changes nothing, if the sketch must be expanded.
std::optional<bool> add_without_expanding(const WriteContext& context, const KeyLookup& lookup,
                                          Arguments elements) {
  // Each element takes one pass over the string. Expanding the string costs about 8 passes.
  constexpr std::size_t kMaxElements = 8;
  if (!lookup.live || lookup.record.type != RecordType::kString || elements.empty() ||
      elements.size() > kMaxElements || lookup.record.value.size() >= HyperLogLog::kDenseBytes)
    return std::nullopt;
  Bytes stored(lookup.record.value);
  bool changed = false;
  for (const BytesView element : elements) {
    context.meter().tick_bytes(element.size());
    const auto added = HyperLogLog::add_to_sparse(stored, element);
    if (!added) return std::nullopt;
    changed |= *added;
  }
  if (changed) put_string(context, lookup, stored, lookup.record.expire_at_ms);
  return changed;
}

Reply pfadd(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  const Arguments elements = std::span(request.args).subspan(1);
  if (const auto added = add_without_expanding(context, lookup, elements))
    return Reply::integer(*added ? 1 : 0);
  auto sketch = load_sketch(context.keyspace, lookup);
  if (!sketch) return sketch.error();
  bool changed = !lookup.live;
  for (const BytesView element : elements) {
    context.meter().tick_bytes(element.size());
    changed |= sketch->add(element);
  }
  if (changed) put_sketch(context, lookup, *sketch);
  return Reply::integer(changed ? 1 : 0);
}

Reply pfcount(const ReadContext& context, const Request& request) {
  if (request.args.size() == 1) {
    const auto count = read_sketch<std::int64_t>(context.keyspace, context.find(request.args[0]),
                                                 HyperLogLog::estimate);
    return count ? Reply::integer(*count) : count.error();
  }
  const auto merged = union_of_sketches(context, request.args);
  return merged ? Reply::integer(merged->estimate()) : merged.error();
}

Reply pfmerge(const WriteContext& context, const Request& request) {
  const auto merged = union_of_sketches(context.read_context(), request.args);
  if (!merged) return merged.error();
  put_sketch(context, context.find(request.args[0]), *merged);
  return Reply::ok();
}

std::vector<KeyAccess> pfmerge_keys(Arguments args) {
  std::vector<KeyAccess> accesses = {{args[1], access::kReadWrite}};
  for (const BytesView key : args.subspan(2)) accesses.push_back({key, access::kRead});
  return accesses;
}

}  // namespace

constexpr CommandFamily kHyperLogLogCommands = {
    {{.code = Operation{90},
      .write = pfadd,
      .write_path = direct_outside_multi,
      .args = kKeyAndAnyValues,
      .events = {'$', "pfadd"}},
     {{"pfadd", "key [element [element ...]]", kWrite | kDenyOom | kFast | kInserts, "hyperloglog",
       "Adds elements to a HyperLogLog. Returns 1 if it changed."}}},
    {{.code = Operation{148}, .read = pfcount, .args = kManyKeys},
     {{"pfcount", "key [key ...]", kReadonly, "hyperloglog",
       "Estimates the number of distinct elements in the union of HyperLogLogs."}}},
    {{.code = Operation{91}, .write = pfmerge, .args = kManyKeys, .events = {'$', "pfadd"}},
     {with_key_finder(pfmerge_keys, {"pfmerge", "key [key ...]", kWrite | kDenyOom | kInserts,
                                     "hyperloglog", "Merges HyperLogLogs into the first key."})}},
};

}  // namespace kvcluster::kv
