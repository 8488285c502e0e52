#include "kv/machine/state_machine.hpp"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <functional>
#include <limits>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "kv/acl/users.hpp"
#include "kv/codec/command_entry.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/machine/dry_run.hpp"
#include "kv/machine/executor.hpp"
#include "kv/machine/meta.hpp"
#include "kv/machine/past_read.hpp"
#include "kv/machine/saved_replies.hpp"
#include "kv/state/keyspace.hpp"
#include "kv/state/operation.hpp"
#include "kv/state/state_checksum.hpp"

namespace kvcluster::kv {
namespace {

using EntryType = HistoryChecksum::EntryType;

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
    meta.history.add(position.term, position.index, type, payload, meter);
    meta.index = position.index;
    meta.term = position.term;
    if (observer != nullptr) observer->applied(position.index);
  }

  // A session keeps its own reply, which may be long, so a duplicate is not copied for a proxy.
  Reply run_and_save(Index index, const CommandEntry& entry, const StreamTag& tag,
                     bool needs_reply) {
    BytesView request = entry.request;
    take_acl_check(request);
    const bool in_session = peek_operation(request) == Operation::kOnce;
    Reply reply;
    const Deadlines deadlines = keyspace.deadlines_set_by(
        [&] { reply = executor.run_entry(index, entry, needs_reply || !in_session); });
    if (executor.is_fenced()) {
      fenced = index;
    } else if (!tag.is_blocking || !std::holds_alternative<Nil>(reply.value)) {
      saved_replies.add(tag, index, meta.time, reply,
                        in_session ? executor.session_deadlines() : deadlines, in_session);
    }
    return reply;
  }

  Reply read(const StateMachine& state, BytesView request, const ReadTime& time,
             const Limits& limits, ScriptEngine* scripts) {
    if (const auto past = take_past_tag(request))
      return past_reads.read(past->write, request, limits, scripts);
    return executor.read(meta.index, &state, request, time, limits, scripts);
  }

  Table& table;
  Meta meta;
  StateChecksum hash{HashKey{}, kFirstLevel};
  Meter meter;
  Keyspace keyspace{table, hash, meter};
  Users users{hash, meta.users};
  Executor executor{keyspace, users, meta.time, meta.wall_offset};
  SavedReplies saved_replies;
  PastReads past_reads{table, keyspace, hash, users, meta};
  Index fenced;  // the last entry that was refused because of its epoch
  ChangeObserver* observer = nullptr;
  std::uint64_t apply_work = 0;
};

StateMachine::StateMachine(Table& table) : impl_(std::make_unique<Impl>(table)) {}

StateMachine::~StateMachine() = default;

void StateMachine::set_default_event_classes(BytesView classes) {
  impl_->keyspace.events().set_default_classes(classes);
  impl_->keyspace.events().configure(std::nullopt);
}

void StateMachine::set_observer(ChangeObserver* observer) {
  impl_->observer = observer;
  impl_->keyspace.events().set_observer(observer);
}

void StateMachine::apply_genesis(LogPosition position, const HashKey& key, BytesView payload,
                                 FeatureLevel level) {
  KV_CHECK(position.index > applied() && position.term >= applied_term(),
           "a genesis entry must follow the last applied entry");
  StateChecksum& hash = impl_->hash;
  Meta& meta = impl_->meta;
  if (position.index == Index(1)) {
    KV_CHECK(hash.count() == 0, "the first genesis entry requires an empty state");
    hash = StateChecksum(key, kFirstLevel);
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
  set_level(level);
}

void StateMachine::store_setting(BytesView name, BytesView value) {
  impl_->keyspace.named().put(Space::kSetting, name, value);
  impl_->keyspace.reconfigure();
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

void StateMachine::set_level(FeatureLevel level) {
  impl_->keyspace.set_level(level);
  StateChecksum& hash = impl_->hash;
  if (level == hash.level()) return;
  if (level >= kSecondLevel) impl_->meta.history.start_chain();
  bool keeps_sum = std::min(level, hash.level()) >= kSecondLevel;  // these share one hash function
  if (mutated(Mutant::kRaiseKeepsOldSum)) keeps_sum |= key_count() > 0;
  if (keeps_sum) {
    Bytes sum;
    hash.encode(sum);
    hash = StateChecksum(hash.key(), level);
    return hash.decode(sum);
  }
  const std::uint64_t work_before = work();
  hash = recompute_state_checksum(impl_->table, parts_of(impl_->meta), hash.key(), level,
                                  impl_->meter);
  impl_->apply_work += work() - work_before;
}

Reply StateMachine::apply(LogPosition position, BytesView payload, bool needs_reply) {
  impl_->begin(position);
  const auto entry = decode_command_entry(payload);
  KV_CHECK(entry, "a command entry must start with a timestamp");
  const std::uint64_t work_before = work();
  BytesView untagged = entry->request;
  const std::optional<StreamTag> tag = take_stream_tag(untagged);
  impl_->past_reads.begin_entry(position.index, tag.has_value());
  Reply reply = tag ? impl_->run_and_save(position.index, *entry, *tag, needs_reply)
                    : impl_->executor.run_entry(position.index, *entry, needs_reply);
  impl_->past_reads.end_entry(position.index);
  for (const Index pop : impl_->keyspace.pending_pops().take_returned()) {
    if (mutated(Mutant::kReturnedPopReplied)) break;
    impl_->saved_replies.erase(pop);
  }
  impl_->apply_work += work() - work_before;
  impl_->finish(position, EntryType::kCommand, payload);
  return reply;
}

bool StateMachine::is_fenced(Index index) const {
  return index == impl_->fenced && index != Index{};
}

const SavedReplies& StateMachine::saved_replies() const { return impl_->saved_replies; }

void StateMachine::set_saved_reply_bytes(std::size_t bytes) {
  impl_->saved_replies.set_max_bytes(bytes);
}

const OldVersions& StateMachine::old_versions() const { return impl_->past_reads.versions(); }

void StateMachine::set_old_version_bytes(std::size_t bytes) {
  impl_->past_reads.versions().set_max_bytes(bytes);
}

const Deadlines& StateMachine::session_deadlines() const {
  return impl_->executor.session_deadlines();
}

Deadlines StateMachine::deadlines_set_by(absl::FunctionRef<void()> work) {
  Deadlines deadlines = impl_->keyspace.deadlines_set_by(work);
  deadlines.index = applied();
  deadlines.set_at = cluster_time();
  return deadlines;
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
  return impl_->read(*this, encoded_request, {.estimate = now}, limits, scripts);
}

std::optional<Reply> StateMachine::try_read(BytesView encoded_request, const ReadTime& time,
                                            const Limits& limits, ScriptEngine* scripts) const {
  std::optional<Reply> reply;
  const auto run = [&] { reply = impl_->read(*this, encoded_request, time, limits, scripts); };
  if (!impl_->keyspace.try_read(time.due_by, run)) reply.reset();
  return reply;
}

bool StateMachine::may_have_due_keys(WallMillis time) const {
  return cluster_time() < time && impl_->keyspace.expiry_index().deadline(time) <= time;
}

DryRun StateMachine::dry_run(ScriptEngine* scripts) const {
  return dry_run_on(impl_->table, scripts);
}

const Table& StateMachine::table() const { return impl_->table; }

DryRun StateMachine::dry_run_on(Table& view, ScriptEngine* scripts) const {
  return {view, impl_->hash, impl_->keyspace, impl_->users, scripts, impl_->meta};
}

void StateMachine::set_progress(ProgressReporter* progress) { impl_->meter.set_progress(progress); }

std::optional<Instant> StateMachine::report_progress() const {
  return impl_->meter.report_progress();
}

Index StateMachine::applied() const { return impl_->meta.index; }

Term StateMachine::applied_term() const { return impl_->meta.term; }

FeatureLevel StateMachine::level() const { return impl_->hash.level(); }

WallMillis StateMachine::cluster_time() const { return impl_->meta.time; }

std::int64_t StateMachine::wall_offset() const { return impl_->meta.wall_offset; }

std::optional<WallMillis> StateMachine::next_expiry() const {
  return impl_->keyspace.expiry_deadline(kInfiniteFuture, cluster_time());
}

std::optional<WallMillis> StateMachine::expiry_deadline(WallMillis now) const {
  const auto expiry = impl_->keyspace.expiry_deadline(now, cluster_time());
  const WallMillis sweep = impl_->keyspace.anchors().sweep_deadline();
  if (sweep == kNoDeadline || impl_->keyspace.level() < kSixthLevel) return expiry;
  return std::min(sweep, expiry.value_or(sweep));
}

std::uint64_t StateMachine::key_count() const { return impl_->keyspace.key_count(); }

const Keyspace& StateMachine::keyspace() const { return impl_->keyspace; }

Keyspace::Counters StateMachine::counters() const { return impl_->keyspace.counters(); }

std::uint64_t StateMachine::session_count() const { return impl_->keyspace.sessions().size(); }

const std::shared_ptr<const UserMap>& StateMachine::users() const { return impl_->users.all(); }

std::uint64_t StateMachine::work() const { return impl_->meter.work(); }
std::uint64_t StateMachine::apply_work() const { return impl_->apply_work; }

Digests StateMachine::digests() const {
  return {.index = applied(),
          .history = impl_->meta.history.digest(),
          .state = impl_->hash.digest(applied().value()),
          .keys = key_count()};
}

Digest StateMachine::full_digest() const {
  return canonical_digest(impl_->table, parts_of(impl_->meta), impl_->meter);
}

Digest StateMachine::recompute_state_digest() const {
  Meter meter;  // a check must not affect the node that it observes
  return recompute_state_checksum(impl_->table, parts_of(impl_->meta), impl_->hash.key(), level(),
                                  meter)
      .digest(applied().value());
}

void StateMachine::encode_meta(Bytes& out) const {
  encode(impl_->meta, impl_->keyspace.counts(), impl_->hash, out);
}

Status StateMachine::restore(BytesView meta) {
  auto restored = decode_meta(meta);
  if (!restored) return std::unexpected(std::move(restored).error());
  auto users = Users::parse(restored->meta.users);
  if (!users) return std::unexpected(std::move(users).error());
  impl_->users.restore(*std::move(users));
  impl_->meta = std::move(restored->meta);
  impl_->hash = restored->hash;
  impl_->keyspace.restore(restored->counts);
  impl_->saved_replies.restart(impl_->meta.index);
  impl_->past_reads.restart();
  if (impl_->observer != nullptr) impl_->observer->restored(impl_->meta.index);
  return {};
}

BytesView StateMachine::genesis_payload() const { return parts_of(impl_->meta).genesis; }

BytesView StateMachine::configuration_payload() const { return parts_of(impl_->meta).membership; }

}  // namespace kvcluster::kv
