#include "session/transaction.hpp"

#include <fmt/format.h>

#include "kv/command.hpp"

namespace kvcluster::session {

void Transaction::clear() {
  active_ = false;
  failed_ = false;
  selected_.reset();
  bytes_ = 0;
  commands_ = 0;
  encoded_.clear();
  local_replies_.clear();
  unwatch();
}

Status Transaction::take_room(std::size_t bytes, std::size_t commands) {
  if (commands > max_commands_ - commands_) {
    return fail(ErrorCode::kLimitExceeded,
                fmt::format("ERR a transaction holds at most {} commands, each of which counts as "
                            "often as it has keys: send several transactions",
                            max_commands_));
  }
  if (bytes > max_bytes_ - bytes_) {
    return fail(ErrorCode::kLimitExceeded,
                fmt::format("ERR a transaction holds at most {} bytes", max_bytes_));
  }
  bytes_ += bytes;
  commands_ += commands;
  return {};
}

Status Transaction::queue(Bytes encoded, std::size_t keys) {
  KV_TRY(take_room(encoded.size(), keys));
  encoded_.push_back(std::move(encoded));
  return {};
}

Status Transaction::queue_local(kv::Reply reply) {
  KV_TRY(take_room(memory_of(reply), 1));
  local_replies_.emplace_back(encoded_.size() + local_replies_.size(), std::move(reply));
  return {};
}

void Transaction::watch(kv::Watched key) {
  if (!watched_keys_.emplace(key.database, key.key).second) return;
  watched_bytes_ += 2 * (key.key.size() + sizeof(kv::Watched));
  watched_.push_back(std::move(key));
}

void Transaction::unwatch() {
  watched_.clear();
  watched_keys_.clear();
  watched_bytes_ = 0;
}

std::size_t Transaction::memory_bytes() const {
  return bytes_ + encoded_.capacity() * sizeof(Bytes) +
         local_replies_.capacity() * sizeof(LocalReplies::value_type) + watched_bytes_;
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
      break;  // fewer replies than commands: what there is keeps its place
    }
  }
  return kv::Reply::array(std::move(merged));
}

}  // namespace kvcluster::session
