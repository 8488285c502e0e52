#include "kv/commands/queue/redelivery.hpp"

#include <algorithm>
#include <ranges>
#include <vector>

#include "kv/big_endian.hpp"
#include "kv/collection/collection.hpp"
#include "kv/collection/score.hpp"
#include "kv/commands/collection/collection_options.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::kv {
namespace {

// Each pop is encoded as a big-endian u64: twice its index, plus 1 if it is to be undone.
constexpr std::size_t kPopBytes = sizeof(std::uint64_t);
// Bounds the time to apply one settlement to a few milliseconds.
constexpr std::size_t kMaxSettledBytes = 1U << 20U;

// From feature level 2, this tag and the key's deadline, if any, precede the push of a pending pop.
constexpr char kDeadlineTag = 0;  // never the first byte of a request

// Returns false if the elements are dropped, because the key has expired or has another type.
bool undo_pop(const WriteContext& context, BytesView encoded) {
  WallMillis deadline = 0;
  if (encoded.starts_with(kDeadlineTag) && encoded.size() > sizeof(deadline)) {
    deadline = read_big_endian(encoded.substr(1, sizeof(deadline)));
    encoded.remove_prefix(1 + sizeof(deadline));
  }
  const auto push = decode_request(encoded);
  if (!push) return false;
  const auto find = [&] {
    return context.keyspace.find(push->database, push->args[0], context.now);
  };
  if (deadline != 0 && find().live) deadline = 0;
  if (has_passed(deadline, context.now) || call_handler(WriteContext(context), *push).is_error())
    return false;
  if (deadline == 0) return true;
  const KeyLookup created = find();
  Record record = created.record;
  record.expire_at_ms = deadline;
  context.keyspace.replace_record(created, record, /*is_new_collection=*/false);
  return true;
}

Reply settle_pops(const WriteContext& context, const Request& request) {
  PendingPops& pending = context.keyspace.pending_pops();
  const NodeId owner(static_cast<std::uint64_t>(request.numbers[0]));
  const BytesView pops = request.args[0];
  std::size_t count = 0;
  for (std::size_t bytes = 0; count < pops.size() / kPopBytes && bytes < kMaxSettledBytes;
       ++count) {
    const std::uint64_t pop = read_big_endian(pops.substr(count * kPopBytes, kPopBytes));
    const std::optional<Bytes> encoded = pending.take(owner, Index(pop / 2));
    if (!encoded) continue;
    bytes += encoded->size();
    if (pop % 2 == 1 && undo_pop(context, *encoded)) pending.on_returned(Index(pop / 2));
  }
  return Reply::integer(static_cast<std::int64_t>(count));
}

bool is_valid_settlement(const Request& request) {
  return request.args[0].size() % kPopBytes == 0 &&
         request.args[0].size() <= kMaxSettledPops * kPopBytes;
}

}  // namespace

constexpr CommandFamily kRedeliveryCommands = {
    // number: the owner; args: the pops
    {{.code = Operation::kSettlePops,
      .write = settle_pops,
      .write_path = exempt,
      .args = {1, 1, KeyPositions::kNone},
      .number_count = 1,
      .validate = is_valid_settlement,
      .writes_user_data = false}},
};

void keep_pending(const WriteContext& context, const Request& pop, BytesView key,
                  WallMillis deadline, std::span<const Reply> popped) {
  if (!pop.has(flag::kHasOwner) || popped.empty() || !context.keyspace.redelivers_pops()) return;
  // A member that was re-added in the meantime keeps its newer score.
  Request push{.operation = Operation::kZsetAdd,
               .flags = flag::kIfMissing,
               .args = {key},
               .database = pop.database};
  if (find_operation(pop.operation)->pop_type == RecordType::kList) {
    push.operation = Operation::kListPush;
    push.flags = pop.flags & flag::kAtEnd;
  }
  std::vector<Bytes> scores;
  scores.reserve(popped.size());  // reallocation would invalidate the views in push.args
  for (const Reply& item : std::views::reverse(popped)) {
    context.meter().charge(memory_of(item));
    if (const auto* const score = std::get_if<double>(&item.value)) {
      push.args.push_back(scores.emplace_back(score_key(*score)));
    } else if (const auto* const text = std::get_if<BulkString>(&item.value)) {
      push.args.push_back(text->bytes);
    }
  }
  Bytes encoded;
  if (deadline != 0 && context.keyspace.level() >= kSecondLevel)
    encoded = kDeadlineTag + big_endian_bytes(deadline);
  encode(push, encoded);
  context.keyspace.pending_pops().add(pop.owner, context.index, pop.database, encoded);
}

void encode_settlement(NodeId owner, std::span<const SettledPop> pops, Bytes& out) {
  Bytes encoded;
  for (const SettledPop& pop : pops)
    append_big_endian(2 * pop.index.value() + (pop.is_returned ? 1 : 0), kPopBytes, encoded);
  encode({.operation = Operation::kSettlePops,
          .numbers = {static_cast<std::int64_t>(owner.value())},
          .args = {encoded}},
         out);
}

void encode_redelivery(const PendingPops& pending, NodeId owner, Bytes& out) {
  std::vector<SettledPop> pops;
  pending.scan(owner, Index{}, [&pops](Index index, BytesView /*push*/) {
    pops.push_back({index, true});
    return true;
  });
  std::ranges::reverse(pops);
  encode_settlement(owner, std::span(pops).first(std::min(pops.size(), kMaxSettledPops)), out);
}

}  // namespace kvcluster::kv
