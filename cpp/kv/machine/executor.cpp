#include "kv/machine/executor.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/mutant.hpp"
#include "kv/acl/users.hpp"
#include "kv/codec/script_trace.hpp"
#include "kv/collection/hash.hpp"
#include "kv/error_line.hpp"
#include "kv/machine/omitted_reply.hpp"
#include "kv/machine/running_request.hpp"
#include "kv/machine/state_machine.hpp"
#include "kv/state/script_effects.hpp"

namespace kvcluster::kv {
namespace {

template <typename T>
T value_or_die(Result<T> decoded) {
  KV_CHECK(decoded, "a request must be validated before it runs");
  return *std::move(decoded);
}

// Logs only the reply, for a request that changed nothing.
Reply log_reply(Reply reply, Bytes* logged, FeatureLevel level = kFirstLevel) {
  if (logged != nullptr) ScriptEffects().encode(reply, {}, *logged, level);
  return reply;
}

Reply abort_error(BytesView request, BytesView cause, LimitKind limit) {
  const bool is_transaction = peek_operation(request) == Operation::kTransaction;
  return Reply::error(
      fmt::format("{} {}", is_transaction ? "EXECABORT Transaction discarded because" : "ERR",
                  cause),
      limit);
}

// The session records the error, so that a delayed duplicate cannot succeed later.
Evaluation aborted(BytesView request, BytesView cause, LimitKind limit, FeatureLevel level) {
  Bytes logged;
  const auto once = decode_once(request);
  if (once) {
    encode_once_header(once->client, once->sequence, logged, once->user);
    request = once->request;
  }
  Reply error = log_reply(abort_error(request, cause, limit), &logged, level);
  // The session has a record and an index entry, and neither is longer than the logged request.
  const auto growth =
      static_cast<std::int64_t>(once ? 2 * (DataSizes::kRecordOverhead + logged.size()) : 0);
  return {
      .request = std::move(logged), .reply = std::move(error), .aborted = true, .growth = growth};
}

bool calls_script(Operation operation) {
  return operation == Operation::kRunScript || operation == Operation::kReadScript ||
         operation == Operation::kRunFunction || operation == Operation::kReadFunction;
}

// A failed script keeps its earlier writes and can return any error code, such as TRYAGAIN. The
// prefix gives the client the outcome, and distinguishes the error from those of the node.
void mark_script_error(Reply& reply, const ScriptEffects& effects) {
  Reply& result = reply.is_traced() ? std::get<Array>(reply.value).items[0] : reply;
  auto* const error = std::get_if<ErrorReply>(&result.value);
  if (error == nullptr || (!effects.visible() && error->text == kNoScript)) return;
  error->text = fmt::format("SCRIPTFAILED applied={:d} {}", effects.visible(), error->text);
}

// Traces do not count against max-request-bytes, because observing a script must not abort it.
// Instead, a transaction stops tracing once it has logged this many bytes of replies and traces.
constexpr std::size_t kMaxTracedReplyBytes = 1U << 20U;

// Returns the part of size_of(reply, 1) that is due to a trace.
std::size_t trace_size(const Reply& reply) {
  return reply.is_traced() ? 1 + size_of(std::get<Array>(reply.value).items[1], 1) : 0;
}

// Keeps the number of commands, from which CLIENT TRACKING learns that it has missed reads.
void omit_traced_commands(Reply& reply, Meter& meter) {
  if (!reply.is_traced()) return;
  Bytes& encoded = std::get<BulkString>(std::get<Array>(reply.value).items[1].value).bytes;
  const ScriptTrace trace(encoded);
  Bytes header;
  Encoder out(header);
  out.u8(trace.flags);
  out.varint(trace.omitted + trace.commands.size());
  meter.release(encoded.size() - header.size());
  encoded.swap(header);  // an assignment would keep the capacity
}

// Removes the request's AclCheck. Returns false if the request must be refused.
bool passes_acl_check(const Users& users, BytesView& request) {
  const auto check = take_acl_check(request);
  return !check || users.is_unchanged(check->user.empty() ? kDefaultUser : check->user,
                                      check->revision, check->with_credentials);
}

// A KV.ONCE session does not save an ACL refusal, because the request may be admitted again.
bool may_write(const Users& users, BytesView& request) {
  bool passes = passes_acl_check(users, request);
  if (mutated(Mutant::kWriteWithOldPermissions)) passes = true;
  return passes;
}

}  // namespace

Reply Executor::run_entry(Index index, const CommandEntry& entry, bool needs_reply) {
  begin_entry(index, entry);
  needs_reply_ = needs_reply;
  BytesView request = entry.request;
  Reply reply = !may_write(users_, request) ? Users::changed_error()
                : request.empty()           ? Reply::ok()
                                            : dispatch(request, nullptr);
  end_entry(entry);
  return reply;
}

Evaluation Executor::evaluate_entry(Index index, const CommandEntry& entry, const Limits& limits) {
  begin_entry(index, entry);
  logged_reply_bytes_ = 0;
  denies_oom_ = false;
  const DataSizes before = keyspace_.sizes();
  Evaluation result;
  // The ACL check is not logged: every node applies the entry to the state that this dry run sees.
  BytesView request = entry.request;
  if (!may_write(users_, request)) {
    result.reply = log_reply(Users::changed_error(), &result.request);
    end_entry(entry);
    return result;
  }
  // The client gets the reply of the applied entry, so a dry run need not copy a saved one.
  needs_reply_ = peek_operation(request) != Operation::kOnce;
  try {
    const RunningRequest::Scope running(entry.request, limits.max_execution_time);
    const Meter::Scope scope(keyspace_.meter(), limits);
    result.reply = dispatch(request, &result.request);
    // The original size was checked by the node that received the request.
    if (result.request.size() > request.size()) check_size(result.request);
  } catch (const LimitExceeded& limit) {
    return aborted(request, limit.what(), limit.kind(), keyspace_.level());
  }
  // A bug in a command's parser must not put an entry into the log that no node can apply.
  if (result.request != request && !inspect_request(result.request)) {
    return aborted(request, "the script's writes or reply cannot be replicated.", LimitKind::kNone,
                   keyspace_.level());
  }
  end_entry(entry);
  const DataSizes& after = keyspace_.sizes();
  result.key_growth = static_cast<std::int64_t>(after.keys - before.keys);
  result.growth = static_cast<std::int64_t>(after.total() - before.total());
  result.denies_oom = denies_oom_;
  return result;
}

// Writes and replies are limited separately, because a script that moves data often returns it too.
void Executor::check_size(BytesView logged) const {
  keyspace_.meter().check_logged_size(logged.size() - logged_reply_bytes_);
  if (logged.size() <= kMaxRequestLimit) return;
  throw LimitExceeded(
      LimitKind::kScriptTotal,
      fmt::format("the script's writes and reply together exceeded the upper bound of "
                  "max-request-bytes ({}). Nothing was changed. Split the request.",
                  kMaxRequestLimit));
}

void Executor::begin_entry(Index index, const CommandEntry& entry) {
  keyspace_.meter().tick_bytes(entry.request.size());  // decoding does not tick the meter
  index_ = index;
  position_ = 0;
  in_session_ = false;
  time_ = std::max(time_, std::min(entry.time, kMaxTimeMs));
  write_cost_before_ = keyspace_.records().write_cost();
}

// Each entry frees twice as much as it wrote, so that no workload can outpace garbage collection.
void Executor::end_entry(const CommandEntry& entry) {
  const std::uint64_t written = keyspace_.records().write_cost() - write_cost_before_;
  keyspace_.reclaim(time_, (entry.is_purge() ? kPurgeBudget : kEntryBudget) + 2 * written,
                    MutableHash::purge);
}

Reply Executor::dispatch(BytesView encoded, Bytes* logged) {
  switch (value_or_die(peek_operation(encoded))) {
    case Operation::kOnce:
      return run_once(encoded, logged);
    case Operation::kTransaction:
      return run_transaction(encoded, logged);
    default:
      return run_command(encoded, logged);
  }
}

// Exactly-once semantics (dissertation, 6.3). Errors are saved like other replies, because the
// duplicate of a failed command must not succeed.
Reply Executor::run_once(BytesView encoded, Bytes* logged) {
  const OnceRequest once = value_or_die(decode_once(encoded));
  const auto user = users_.all()->find(once.user.empty() ? kDefaultUser : once.user);
  if (user == users_.all()->end()) return log_reply(Users::changed_error(), logged);
  const Bytes key = session_key(user->second.created_at, once.client);
  if (logged != nullptr) encode_once_header(once.client, once.sequence, *logged, once.user);
  auto last = keyspace_.sessions().find(key);
  if (mutated(Mutant::kSessionForgotten)) last.reset();
  if (last && once.sequence <= last->sequence) {
    log_reply(Reply::nil(), logged);  // a placeholder: every node detects the same duplicate
    if (once.sequence < last->sequence) {
      return Reply::error(
          fmt::format("ERR KV.ONCE sequence {} is older than the last one used by this client ({})",
                      once.sequence, last->sequence));
    }
    if (!needs_reply_ && last->reply.empty()) return omitted_reply(last->revision);
    return keyspace_.sessions().saved_reply(key, *last);
  }
  in_session_ = true;
  Reply reply = dispatch(once.request, logged);
  in_session_ = false;
  keyspace_.sessions().write({.key = key,
                              .sequence = once.sequence,
                              .revision = index_.value(),
                              .now = time_,
                              .reply = reply});
  return reply;
}

Reply Executor::run_transaction(BytesView encoded, Bytes* logged) {
  const TransactionRequest transaction = value_or_die(decode_transaction(encoded));
  if (watched_key_changed(transaction)) return log_reply(Reply::nil_array(), logged);
  // The watched keys need not be logged. Every node applies the entry to the same state as this dry
  // run, so the WATCH check would have the same result.
  if (logged != nullptr) encode_transaction_header({}, transaction.requests.size(), *logged);
  std::vector<Reply> replies;
  replies.reserve(transaction.requests.size());
  Bytes command;
  std::size_t trace_bytes = 0;
  for (const BytesView request : transaction.requests) {
    ++position_;
    command.clear();
    replies.push_back(dispatch(request, logged != nullptr ? &command : nullptr));
    if (logged == nullptr) continue;
    trace_bytes += trace_size(replies.back());
    keyspace_.meter().check_logged_size(logged_reply_bytes_ - trace_bytes);
    Encoder(*logged).bytes(command);
    if (command.size() > request.size()) check_size(*logged);
  }
  return Reply::array(std::move(replies));
}

Reply Executor::run_command(BytesView encoded, Bytes* logged) {
  const auto request = decode_request(encoded);
  KV_CHECK(request, "a request must be validated before it runs");
  const bool runs_lua = find_operation(request->operation)->runs_lua;
  KV_CHECK(!runs_lua || (logged != nullptr && scripts_ != nullptr),
           "a script must run in a dry run with a script engine, never from the log");
  RandomDraws draws{.seed = position_};
  ScriptEffects effects;
  const std::uint64_t writes = keyspace_.writes();
  const Keyspace::Counters counters = keyspace_.counters();
  const auto make_context = [&] {
    return WriteContext{keyspace_,
                        time_,
                        wall_offset_,
                        users_,
                        scripts_,
                        index_,
                        draws,
                        runs_lua ? &effects : nullptr,
                        needs_reply_ || in_session_};
  };
  if (logged != nullptr) denies_oom_ |= is_deny_oom(request->operation);
  if (logged != nullptr && request->operation == Operation::kImportApply)
    return evaluate_import_batch(make_context(), *request, *logged);
  Reply reply = call_handler(make_context(), *request);
  if (logged == nullptr) return reply;
  denies_oom_ |= effects.denies_oom();
  if (runs_lua) keyspace_.report_lookups_since(counters);  // a script's reads are not replayed
  if (in_session_ && calls_script(request->operation)) mark_script_error(reply, effects);
  if (runs_lua || (reply.is_error() && keyspace_.writes() == writes)) {
    if (logged_reply_bytes_ > kMaxTracedReplyBytes) omit_traced_commands(reply, keyspace_.meter());
    const std::size_t reply_bytes = size_of(reply, 1);  // a lower bound that needs no copy
    keyspace_.meter().check_logged_size(reply_bytes - trace_size(reply));
    logged_reply_bytes_ += reply_bytes;
    effects.encode(reply, request->user, *logged, keyspace_.level());
  } else {
    logged->append(encoded);
  }
  return reply;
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

Reply Executor::read(const StateMachine& state, BytesView encoded, const ReadTime& time,
                     const Limits& limits, ScriptEngine* scripts) {
  const BytesView with_user = encoded;
  bool passes = passes_acl_check(users_, encoded);
  if (mutated(Mutant::kReadWithOldPermissions)) passes = true;
  if (!passes) return Users::changed_error();
  const auto operation = peek_operation(encoded);
  const bool is_transaction = operation == Operation::kTransaction;
  const WallMillis now = std::clamp(time.expired_by, time_, kMaxTimeMs);
  const ReadContext context{.keyspace = keyspace_,
                            .index = state.applied(),
                            .now = now,
                            .ttl_now = std::max({now, time.due_by, time.estimate}),
                            .wall_offset = wall_offset_,
                            .users = users_,
                            .scripts = scripts,
                            .draws = read_draws_,
                            .state = is_transaction ? nullptr : &state};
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
  const TransactionRequest transaction = value_or_die(decode_transaction(encoded));
  std::vector<Reply> replies;
  replies.reserve(transaction.requests.size());
  for (const BytesView request : transaction.requests) {
    replies.push_back(call_handler(context, value_or_die(decode_request(request))));
  }
  return Reply::array(std::move(replies));
}

}  // namespace kvcluster::kv
