#include "frontend/state/transaction.hpp"

#include "base/mutant.hpp"
#include "kv/commands/command.hpp"
#include "kv/state/script_effects.hpp"

namespace kvcluster::frontend {

void Transaction::mark_failed() {
  if (!active_) return;
  failed_ = true;
  bytes_ = 0;
  encoded_.clear();
  local_replies_.clear();
  keys_to_track_ = std::vector<Bytes>();
}

void Transaction::queue(Bytes encoded) {
  if (failed_) return;
  bytes_ += encoded.size();
  encoded_.push_back(std::move(encoded));
}

void Transaction::queue_local(kv::Reply reply) {
  if (failed_) return;
  bytes_ += memory_of(reply);
  local_replies_.emplace_back(size(), std::move(reply));
}

Duration Transaction::add_local_time(Duration elapsed) {
  local_time_ += elapsed;
  return failed_ ? Duration{} : local_time_;
}

void Transaction::track_at_exec(BytesView key) {
  if (failed_) return;
  bytes_ += sizeof(Bytes) + key.size();
  keys_to_track_.emplace_back(key);
}

void Transaction::add_receiver_count(ReceiverCount count) {
  if (failed_) return;
  count.position = size() - 1;
  receiver_count_bytes_ += sizeof(count) + count.channel.size();
  receiver_counts_.push_back(std::move(count));
}

void Transaction::encode_local_replies(BytesView user, FeatureLevel level) {
  if (local_replies_.empty()) return;
  std::vector<Bytes> merged(size());
  for (const auto& [position, reply] : local_replies_) {
    kv::ScriptEffects().encode(reply, user, merged[position], level);
  }
  for (auto next = encoded_.begin(); Bytes & command : merged) {
    if (command.empty()) command = std::move(*next++);
  }
  encoded_ = std::move(merged);
  local_replies_.clear();
}

void Transaction::on_command(BytesView name) {
  // As in Redis, WATCH inside MULTI is an error that does not affect the transaction.
  if (!active_ && kv::equals_ignoring_case(name, "watch")) ++incomplete_watches_;
}

void Transaction::watch(std::vector<kv::Watched> keys) {
  --incomplete_watches_;
  for (kv::Watched& key : keys) {
    if (!watched_keys_.emplace(key.database, key.key).second) continue;
    watched_bytes_ += 2 * (key.key.size() + sizeof(kv::Watched));
    watched_.push_back(std::move(key));
  }
}

void Transaction::unwatch() {
  watched_ = std::vector<kv::Watched>();  // clear() would keep the memory
  watched_keys_.clear();
  watched_bytes_ = 0;
  incomplete_watches_ = 0;
}

bool Transaction::has_failed_watch() const {
  if (mutated(Mutant::kFailedWatchIgnored)) return false;
  return incomplete_watches_ > 0;
}

std::size_t Transaction::queued_bytes() const {
  return bytes_ + encoded_.capacity() * sizeof(Bytes) +
         local_replies_.capacity() * sizeof(LocalReplies::value_type) + receiver_count_bytes_;
}

bool is_exec_in_session(std::span<const BytesView> args) {
  return args.size() == 4 && kv::equals_ignoring_case(args[0], "kv.once") &&
         kv::equals_ignoring_case(args[3], "exec");
}

kv::Reply merge_replies(kv::Reply applied, LocalReplies local) {
  auto* array = std::get_if<kv::Array>(&applied.value);
  if (array == nullptr || local.empty()) return applied;
  std::vector<kv::Reply> merged;
  merged.reserve(array->items.size() + local.size());
  auto next_local = local.begin();
  auto next_applied = array->items.begin();
  while (next_local != local.end() || next_applied != array->items.end()) {
    if (next_local != local.end() && next_local->first == merged.size()) {
      merged.push_back(std::move((next_local++)->second));
    } else if (next_applied != array->items.end()) {
      merged.push_back(std::move(*next_applied++));
    } else {
      break;  // fewer replies than commands; do not shift the remaining ones
    }
  }
  return kv::Reply::array(std::move(merged));
}

kv::Reply with_receiver_counts(kv::Reply reply, std::span<const ReceiverCount> counts) {
  auto* const array = std::get_if<kv::Array>(&reply.value);
  if (array == nullptr) return reply;
  for (const ReceiverCount& count : counts) {
    // A session can return the saved reply of a different transaction.
    if (count.position < array->items.size() &&
        array->items[count.position] == kv::Reply::integer(0))
      array->items[count.position] = kv::Reply::integer(count.receivers);
  }
  return reply;
}

}  // namespace kvcluster::frontend
