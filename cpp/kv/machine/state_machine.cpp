// The history hash is the BLAKE2b-256 of the concatenation of all applied entries, each encoded as
//   u64 term | u64 index | u8 EntryType | u32 payload size | payload
// Integers are little-endian.
#include "kv/machine/state_machine.hpp"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <functional>
#include <limits>
#include <utility>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/mutant.hpp"
#include "kv/acl/users.hpp"
#include "kv/codec/command_entry.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/machine/dry_run.hpp"
#include "kv/machine/executor.hpp"
#include "kv/machine/meta.hpp"
#include "kv/state/keyspace.hpp"
#include "kv/state/operation.hpp"
#include "kv/state/state_hash.hpp"

namespace kvcluster::kv {
namespace {

// Mirrors the log's entry types. The values are hashed into the history, so do not change or reuse
// them.
enum class EntryType : std::uint8_t {
  kEmpty = 0,
  kCommand = 1,
  kConfiguration = 2,
  kGenesis = 3,
};

constexpr std::size_t kEntryHeaderBytes = 21;  // see the format above
constexpr std::size_t kShortPayloadBytes = 512;
constexpr std::size_t kHashChunkBytes = 1U << 20U;  // hashed between progress reports
constexpr WallMillis kInfiniteFuture = std::numeric_limits<WallMillis>::max();

void prefetch(const Table& table, const Keyspace& keyspace, std::span<const BytesView> inputs,
              const auto& extract_request) {
  absl::InlinedVector<TableKey, StateMachine::kPrefetchBatchSize> positions;
  for (const BytesView input : inputs) {
    const BytesView key = peek_key(extract_request(input));
    if (!key.empty() && !is_long_key(key))
      positions.emplace_back(keyspace.databases().partitions[0], key);
  }
  absl::InlinedVector<BytesView, StateMachine::kPrefetchBatchSize> keys;
  for (const TableKey& position : positions) keys.push_back(position.view());
  table.prefetch(Space::kData, keys);
}

}  // namespace

struct StateMachine::Impl {
  explicit Impl(Table& backing_table) : table(backing_table) {}

  void begin(LogPosition position) const {
    KV_CHECK(position.index == meta.index.next(), "entries must be applied one by one, in order");
    KV_CHECK(position.term >= meta.term, "entry terms must not decrease");
  }

  void finish(LogPosition position, EntryType type, BytesView payload) {
    // Copying a short payload is cheaper than a second call to libb2.
    const BytesView copied = payload.size() <= kShortPayloadBytes ? payload : BytesView();
    entry_header.clear();
    append_at_most(entry_header, kEntryHeaderBytes + copied.size(), [&](auto encoder) {
      encoder.u64(position.term.value());
      encoder.u64(position.index.value());
      encoder.u8(static_cast<std::uint8_t>(type));
      encoder.u32(static_cast<std::uint32_t>(payload.size()));
      encoder.raw(copied);
    });
    meta.history.update(entry_header);
    for (std::size_t done = copied.size(); done < payload.size(); done += kHashChunkBytes) {
      const BytesView part = payload.substr(done, kHashChunkBytes);
      meter.tick_bytes(part.size());
      meta.history.update(part);
    }
    meta.index = position.index;
    meta.term = position.term;
    if (observer != nullptr) observer->applied(position.index);
  }

  Table& table;
  Meta meta;
  StateHash hash{HashKey{}};
  Meter meter;
  Keyspace keyspace{table, hash, meter};
  Users users{hash, meta.users};
  Executor executor{keyspace, users, meta.time, meta.wall_offset};
  ChangeObserver* observer = nullptr;
  std::optional<Digests> last_digests;
  std::uint64_t apply_work = 0;
  Bytes entry_header;  // reused to avoid allocations
};

StateMachine::StateMachine(Table& table, std::size_t max_deferred_bytes)
    : impl_(std::make_unique<Impl>(table)), max_deferred_bytes_(max_deferred_bytes) {}

StateMachine::~StateMachine() = default;

void StateMachine::set_default_event_classes(BytesView classes) {
  impl_->keyspace.events().set_default_classes(classes);
  impl_->keyspace.events().configure(std::nullopt);
}

void StateMachine::set_observer(ChangeObserver* observer) {
  impl_->observer = observer;
  impl_->keyspace.events().set_observer(observer);
}

void StateMachine::apply_genesis(LogPosition position, const HashKey& key, BytesView payload) {
  KV_CHECK(position.index > applied() && position.term >= applied_term(),
           "a genesis entry must follow the last applied entry");
  StateHash& hash = impl_->hash;
  Meta& meta = impl_->meta;
  if (position.index == Index(1)) {
    KV_CHECK(hash.count() == 0, "the first genesis entry requires an empty state");
    hash = StateHash(key);
  } else {
    KV_CHECK(meta.genesis && hash.key() == key,
             "a later genesis entry requires an existing cluster with the same hash key");
    hash.remove(StatePart::kGenesis, *meta.genesis);
    if (meta.configuration) hash.remove(StatePart::kMembership, *meta.configuration);
    meta.configuration.reset();
  }
  hash.add(StatePart::kGenesis, payload);
  meta.genesis = Bytes(payload);
  impl_->finish(position, EntryType::kGenesis, payload);
}

void StateMachine::apply_empty(LogPosition position, BytesView payload, bool is_configuration) {
  impl_->begin(position);
  if (is_configuration) {
    auto& configuration = impl_->meta.configuration;
    if (configuration) impl_->hash.remove(StatePart::kMembership, *configuration);
    impl_->hash.add(StatePart::kMembership, payload);
    configuration = Bytes(payload);
  }
  impl_->finish(position, is_configuration ? EntryType::kConfiguration : EntryType::kEmpty,
                payload);
}

void StateMachine::set_level(FeatureLevel level) { impl_->keyspace.set_level(level); }

Reply StateMachine::apply(LogPosition position, BytesView payload, bool needs_reply) {
  impl_->begin(position);
  const auto entry = decode_command_entry(payload);
  KV_CHECK(entry, "a command entry must start with a timestamp");
  const std::uint64_t work_before = work();
  Reply reply = impl_->executor.run_entry(position.index, *entry, needs_reply);
  impl_->apply_work += work() - work_before;
  HashedTable& records = impl_->keyspace.records();
  if (records.deferred_bytes() > max_deferred_bytes_) records.hash_deferred();
  impl_->finish(position, EntryType::kCommand, payload);
  return reply;
}

void StateMachine::prefetch_entries(std::span<const BytesView> payloads) const {
  prefetch(impl_->table, impl_->keyspace, payloads, [](BytesView payload) {
    return decode_command_entry(payload).value_or(CommandEntry{}).request;
  });
}

void StateMachine::prefetch_reads(std::span<const BytesView> requests) const {
  prefetch(impl_->table, impl_->keyspace, requests, std::identity());
}

void StateMachine::encode_entry(WallMillis time, BytesView encoded_request, Bytes& out) {
  KV_CHECK(!encoded_request.empty(), "a command entry must contain a request");
  encode(CommandEntry{.time = time, .request = encoded_request}, out);
}

void StateMachine::encode_purge_entry(WallMillis time, Bytes& out) {
  encode(CommandEntry{.time = time}, out);
}

void StateMachine::encode_wall_offset_entry(WallMillis time, std::int64_t wall_offset, Bytes& out) {
  Request request;
  request.operation = Operation::kSetWallOffset;
  request.numbers[0] = wall_offset;
  Bytes encoded;
  encode(request, encoded);
  encode_entry(time, encoded, out);
}

std::optional<std::int64_t> StateMachine::decode_wall_offset_entry(BytesView payload) {
  const BytesView encoded = decode_command_entry(payload).value_or(CommandEntry{}).request;
  const auto operation = peek_operation(encoded);
  if (!operation || *operation != Operation::kSetWallOffset) return std::nullopt;
  const auto request = decode_request(encoded);
  return request ? std::optional(request->numbers[0]) : std::nullopt;
}

Reply StateMachine::read(BytesView encoded_request, WallMillis now, const Limits& limits,
                         ScriptEngine* scripts) const {
  return impl_->executor.read(*this, encoded_request, {.estimate = now}, limits, scripts);
}

std::optional<Reply> StateMachine::try_read(BytesView encoded_request, const ReadTime& time,
                                            const Limits& limits, ScriptEngine* scripts) const {
  std::optional<Reply> reply;
  const auto run = [&] {
    reply = impl_->executor.read(*this, encoded_request, time, limits, scripts);
  };
  if (!impl_->keyspace.try_read(time.due_by, run)) reply.reset();
  return reply;
}

bool StateMachine::may_have_due_keys(WallMillis time) const {
  return cluster_time() < time && impl_->keyspace.expiry_index().deadline(time) <= time;
}

DryRun StateMachine::dry_run(ScriptEngine* scripts) const {
  return {impl_->table, impl_->hash, impl_->keyspace, impl_->users, scripts, impl_->meta};
}

void StateMachine::set_progress(ProgressReporter* progress) { impl_->meter.set_progress(progress); }

std::optional<Instant> StateMachine::report_progress() const {
  return impl_->meter.report_progress();
}

Index StateMachine::applied() const { return impl_->meta.index; }

Term StateMachine::applied_term() const { return impl_->meta.term; }

FeatureLevel StateMachine::level() const {
  return impl_->meta.genesis ? impl_->keyspace.level() : kFirstLevel;
}

WallMillis StateMachine::cluster_time() const { return impl_->meta.time; }

std::int64_t StateMachine::wall_offset() const { return impl_->meta.wall_offset; }

std::optional<WallMillis> StateMachine::next_expiry() const {
  return expiry_deadline(kInfiniteFuture);
}

std::optional<WallMillis> StateMachine::expiry_deadline(WallMillis now) const {
  return impl_->keyspace.expiry_deadline(now, cluster_time());
}

std::uint64_t StateMachine::key_count() const { return impl_->keyspace.key_count(); }

const Keyspace& StateMachine::keyspace() const { return impl_->keyspace; }

Keyspace::Counters StateMachine::counters() const { return impl_->keyspace.counters(); }

std::uint64_t StateMachine::session_count() const { return impl_->keyspace.sessions().size(); }

const std::shared_ptr<const UserMap>& StateMachine::users() const { return impl_->users.all(); }

std::uint64_t StateMachine::work() const { return impl_->meter.work(); }
std::uint64_t StateMachine::apply_work() const { return impl_->apply_work; }

bool StateMachine::has_cheap_digests() const {
  return impl_->keyspace.records().deferred_bytes() <= max_deferred_bytes_ / 8;
}

Digests StateMachine::digests() const {
  impl_->keyspace.records().hash_deferred();
  impl_->last_digests = peek_digests();
  return *impl_->last_digests;
}

Digests StateMachine::peek_digests() const {
  return {.index = impl_->meta.index,
          .history = history(),
          .state = impl_->keyspace.records().peek_hash().digest(impl_->meta.index.value()),
          .keys = key_count()};
}

Digests StateMachine::recent_digests() const {
  if (has_cheap_digests() || !impl_->last_digests) return digests();
  Digests last = *impl_->last_digests;
  last.keys = key_count();
  return last;
}

Digest StateMachine::history() const { return impl_->meta.history.digest(); }

Digest StateMachine::full_digest() const {
  impl_->keyspace.records().hash_deferred();
  return canonical_digest(impl_->table, parts_of(impl_->meta), impl_->meter);
}

Digest StateMachine::recompute_state_digest() const {
  impl_->keyspace.records().hash_deferred();
  return recompute_state_hash(impl_->table, parts_of(impl_->meta), impl_->hash.key())
      .digest(impl_->meta.index.value());
}

void StateMachine::encode_meta(Bytes& out) const {
  bool hashes_first = true;
  if (mutated(Mutant::kCheckpointUnhashed)) hashes_first = false;
  if (hashes_first) impl_->keyspace.records().hash_deferred();
  encode(impl_->meta, impl_->keyspace.counts(), impl_->hash, out);
}

Status StateMachine::restore(BytesView meta) {
  auto restored = decode_meta(meta);
  if (!restored) return std::unexpected(std::move(restored).error());
  auto users = Users::parse(restored->meta.users);
  if (!users) return std::unexpected(std::move(users).error());
  impl_->users.restore(*std::move(users));
  impl_->meta = std::move(restored->meta);
  impl_->hash = std::move(restored->hash);
  impl_->keyspace.restore(restored->counts);
  impl_->last_digests.reset();
  if (impl_->observer != nullptr) impl_->observer->restored(impl_->meta.index);
  return {};
}

BytesView StateMachine::genesis_payload() const { return parts_of(impl_->meta).genesis; }

BytesView StateMachine::configuration_payload() const { return parts_of(impl_->meta).membership; }

}  // namespace kvcluster::kv
