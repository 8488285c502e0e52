#include "kv/machine/executor.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "kv/acl/users.hpp"
#include "kv/collection/hash.hpp"
#include "kv/machine/omitted_reply.hpp"
#include "kv/machine/running_request.hpp"
#include "kv/state/proxy_epochs.hpp"

namespace kvcluster::kv {
namespace {

// Removes the request's AclCheck. Returns false if the request must be refused.
bool passes_acl_check(const Users& users, BytesView& request) {
  const auto check = take_acl_check(request);
  return !check || users.is_unchanged(check->user.empty() ? kDefaultUser : check->user,
                                      check->revision, check->with_credentials);
}

}  // namespace

Reply abort_error(BytesView request, BytesView cause, LimitKind limit) {
  const bool is_transaction = peek_operation(request) == Operation::kTransaction;
  return Reply::error(
      fmt::format("{} {}", is_transaction ? "EXECABORT Transaction discarded because" : "ERR",
                  cause),
      limit);
}

Reply Executor::run_entry(Index index, const CommandEntry& entry, bool needs_reply) {
  begin_entry(index, entry, needs_reply);
  BytesView request = entry.request;
  std::optional<Reply> refusal = admit(request);
  Reply reply = refusal ? *std::move(refusal) : request.empty() ? Reply::ok() : apply(request);
  end_entry(entry);
  return reply;
}

// A KV.ONCE session does not save a refusal, because the request may be admitted again.
std::optional<Reply> Executor::admit(BytesView& request) {
  BytesView untagged = request;
  const std::optional<StreamTag> tag = take_stream_tag(untagged);
  is_fenced_ = tag && proxy_epoch(keyspace_.named(), tag->proxy) != tag->epoch;
  if (mutated(Mutant::kOldEpochAccepted)) is_fenced_ = false;
  bool passes = passes_acl_check(users_, request);
  if (mutated(Mutant::kWriteWithOldPermissions)) passes = true;
  if (is_fenced_) return Reply::error("TRYAGAIN the proxy has left this node. Retry the command.");
  return passes ? std::nullopt : std::optional(Users::changed_error());
}

void Executor::begin_entry(Index index, const CommandEntry& entry, bool needs_reply) {
  keyspace_.meter().tick_bytes(entry.request.size());  // decoding does not tick the meter
  index_ = index;
  position_ = 0;
  in_session_ = false;
  session_deadlines_ = {};
  needs_reply_ = needs_reply;
  time_ = std::max(time_, std::min(entry.time, kMaxTimeMs));
  write_cost_before_ = keyspace_.records().write_cost();
}

// Each entry frees twice as much as it wrote, so that no workload can outpace garbage collection.
void Executor::end_entry(const CommandEntry& entry) {
  const std::uint64_t written = keyspace_.records().write_cost() - write_cost_before_;
  keyspace_.reclaim(time_, (entry.is_purge() ? kPurgeBudget : kEntryBudget) + 2 * written,
                    MutableHash::purge);
}

Reply Executor::apply(BytesView encoded) {
  switch (validated(peek_operation(encoded))) {
    case Operation::kOnce:
      return apply_once(validated(decode_once(encoded)));
    case Operation::kTransaction:
      return apply_transaction(validated(decode_transaction(encoded)));
    default:
      return apply_command(encoded);
  }
}

Reply Executor::apply_once(const OnceRequest& once) {
  const std::optional<Bytes> session = session_of(once);
  if (!session) return Users::changed_error();
  if (auto reply = reply_to_duplicate(*session, once)) return *std::move(reply);
  return run_in_session(*session, once, [this](BytesView request) { return apply(request); });
}

Reply Executor::apply_transaction(const TransactionRequest& transaction) {
  if (watched_key_changed(transaction)) return Reply::nil_array();
  return run_each(transaction, [this](BytesView request) { return apply(request); });
}

Reply Executor::apply_command(BytesView encoded) {
  const auto request = decode_request(encoded);
  KV_CHECK(request, "a request must be validated before it runs");
  KV_CHECK(!find_operation(request->operation)->runs_lua, "a script must not run from the log");
  return call_handler(begin_command(), *request);
}

WriteContext Executor::begin_command() {
  write_draws_ = {.seed = position_};
  return {.keyspace = keyspace_,
          .now = time_,
          .wall_offset = wall_offset_,
          .users = users_,
          .scripts = nullptr,
          .index = index_,
          .draws = write_draws_,
          .needs_reply = needs_reply_ || in_session_};
}

std::optional<Bytes> Executor::session_of(const OnceRequest& once) const {
  const auto user = users_.all()->find(once.user.empty() ? kDefaultUser : once.user);
  if (user == users_.all()->end()) return std::nullopt;
  return session_key(user->second.created_at, once.client);
}

std::optional<Reply> Executor::reply_to_duplicate(BytesView session, const OnceRequest& once) {
  auto last = keyspace_.sessions().find(session);
  if (mutated(Mutant::kSessionForgotten)) last.reset();
  if (!last || once.sequence > last->sequence) return std::nullopt;
  if (once.sequence < last->sequence) {
    return Reply::error(
        fmt::format("ERR KV.ONCE sequence {} is older than the last one used by this client ({})",
                    once.sequence, last->sequence));
  }
  session_deadlines_ = last->deadlines;
  if (!needs_reply_ && last->reply.empty()) return omitted_reply(last->revision);
  return keyspace_.sessions().saved_reply(session, *last);
}

// Exactly-once semantics (dissertation, 6.3). Errors are saved like other replies, because the
// duplicate of a failed command must not succeed.
Reply Executor::run_in_session(BytesView session, const OnceRequest& once, Run run) {
  in_session_ = true;
  Reply reply;
  session_deadlines_ = keyspace_.deadlines_set_by([&] { reply = run(once.request); });
  session_deadlines_.index = index_;
  session_deadlines_.set_at = time_;
  in_session_ = false;
  const bool stores_deadlines = keyspace_.level() >= kSixthLevel;
  keyspace_.sessions().write({.key = session,
                              .sequence = once.sequence,
                              .revision = index_.value(),
                              .now = time_,
                              .reply = reply,
                              .deadlines = stores_deadlines ? session_deadlines_ : Deadlines{}});
  return reply;
}

Reply Executor::run_each(const TransactionRequest& transaction, Run run) {
  std::vector<Reply> replies;
  replies.reserve(transaction.requests.size());
  for (const BytesView request : transaction.requests) {
    ++position_;
    replies.push_back(run(request));
  }
  return Reply::array(std::move(replies));
}

bool Executor::watched_key_changed(const TransactionRequest& transaction) const {
  std::vector<RecentDeletions::MissingKey> missing;
  for (const auto& watched : transaction.watched) {
    const KeyLookup lookup = keyspace_.find(watched.database, watched.key, time_);
    const std::uint64_t revision = keyspace_.last_revision(lookup);
    if ((watched.revision & kMissingSince) != 0) {
      const std::uint64_t since = watched.revision & ~kMissingSince;
      if (lookup.live || revision > since) return true;
      missing.push_back({watched.database, watched.key, since});
    } else if (watched.revision != (lookup.live ? revision : 0) ||
               has_passed(watched.field_expiry_ms, time_)) {
      return true;
    }
  }
  return keyspace_.deletions().may_have_existed(missing);
}

Reply Executor::read(Index applied, const StateMachine* state, BytesView encoded,
                     const ReadTime& time, const Limits& limits, ScriptEngine* scripts) {
  const BytesView with_user = encoded;
  bool passes = passes_acl_check(users_, encoded);
  if (mutated(Mutant::kReadWithOldPermissions)) passes = true;
  if (!passes) return Users::changed_error();
  const auto operation = peek_operation(encoded);
  const bool is_transaction = operation == Operation::kTransaction;
  const WallMillis now = std::clamp(time.expired_by, time_, kMaxTimeMs);
  RandomDraws rehearsed{.seed = time.random_seed, .is_fixed = true};
  const ReadContext context{.keyspace = keyspace_,
                            .index = applied,
                            .now = now,
                            .ttl_now = std::max({now, time.due_by, time.estimate}),
                            .wall_offset = wall_offset_,
                            .users = users_,
                            .scripts = scripts,
                            .draws = time.random_seed != 0 ? rehearsed : read_draws_,
                            .state = is_transaction ? nullptr : state};
  // KV.HASH updates the state checksum, which must not be interrupted.
  std::optional<RunningRequest::Scope> running;
  std::optional<Meter::Scope> scope;
  if (operation != Operation::kHash && operation != Operation::kFullHash) {
    running.emplace(with_user, limits.max_execution_time);
    scope.emplace(keyspace_.meter(), limits);
  }
  try {
    if (is_transaction) return read_transaction(context, encoded);
    const auto request = decode_request(encoded);
    if (!request) return Reply::error("ERR " + request.error().context);
    return call_handler(context, *request);
  } catch (const LimitExceeded& limit) {
    return abort_error(encoded, limit.what(), limit.kind());
  }
}

Reply Executor::read_transaction(const ReadContext& context, BytesView encoded) const {
  const TransactionRequest transaction = validated(decode_transaction(encoded));
  std::vector<Reply> replies;
  replies.reserve(transaction.requests.size());
  for (const BytesView request : transaction.requests) {
    replies.push_back(call_handler(context, validated(decode_request(request))));
  }
  return Reply::array(std::move(replies));
}

}  // namespace kvcluster::kv
