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

// Passes the string in `slot` to `decode`. A missing key yields a default-constructed result.
template <typename T>
std::expected<T, Reply> read_sketch(const Keyspace& keyspace, const Slot& slot,
                                    Result<T> (*decode)(BytesView)) {
  if (!slot.live) return T();
  if (is_wrong_type(slot)) return std::unexpected(wrong_type());
  const Bytes stored = StringValue(keyspace, slot).read(0, HyperLogLog::kMaxValidBytes + 1);
  auto result = decode(stored);
  keyspace.meter().release(stored.size());
  if (!result) return std::unexpected(Reply::error(result.error().context));
  return *std::move(result);
}

std::expected<HyperLogLog, Reply> load_sketch(const Keyspace& keyspace, const Slot& slot) {
  keyspace.meter().tick_bytes(HyperLogLog::kRegisterBytes);
  return read_sketch(keyspace, slot, HyperLogLog::decode);
}

void put_sketch(const WriteContext& context, const Slot& slot, const HyperLogLog& sketch) {
  put_string(context, slot, sketch.encode(), slot.live ? slot.record.expire_at_ms : 0);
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

Reply pfadd(const WriteContext& context, const Request& request) {
  const Slot slot = context.find(request.args[0]);
  auto sketch = load_sketch(context.keyspace, slot);
  if (!sketch) return sketch.error();
  bool changed = !slot.live;
  for (const BytesView element : std::span(request.args).subspan(1)) {
    context.meter().tick_bytes(element.size());
    changed |= sketch->add(element);
  }
  if (changed) put_sketch(context, slot, *sketch);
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

constexpr OperationSpec kHyperLogLogOperations[] = {
    {.operation = Operation::kHllAdd,
     .write = pfadd,
     .write_path = direct_outside_multi,
     .args = kKeyAndAnyValues},
    {.operation = Operation::kHllCount, .read = pfcount, .args = kManyKeys},
    {.operation = Operation::kHllMerge, .write = pfmerge, .args = kManyKeys},
};

constexpr DataCommand kHyperLogLogCommandTable[] = {
    {"pfadd", "key [element [element ...]]", kWrite | kDenyOom | kFast, "hyperloglog",
     "Adds elements to a HyperLogLog. Returns 1 if it changed.", Operation::kHllAdd},
    {"pfcount", "key [key ...]", kReadonly, "hyperloglog",
     "Estimates the number of distinct elements in the union of HyperLogLogs.",
     Operation::kHllCount},
    with_key_finder(pfmerge_keys,
                    {"pfmerge", "key [key ...]", kWrite | kDenyOom, "hyperloglog",
                     "Merges HyperLogLogs into the first key.", Operation::kHllMerge}),
};

}  // namespace

constinit const CommandFamily kHyperLogLogCommands = {kHyperLogLogCommandTable,
                                                      kHyperLogLogOperations};

}  // namespace kvcluster::kv
