#include "kv/machine/evaluation.hpp"

#include <fmt/format.h>

#include <optional>
#include <utility>

#include "base/codec.hpp"
#include "kv/acl/users.hpp"
#include "kv/codec/request.hpp"
#include "kv/codec/script_trace.hpp"
#include "kv/error_line.hpp"
#include "kv/machine/running_request.hpp"
#include "kv/state/script_effects.hpp"

namespace kvcluster::kv {
namespace {

// Logs only the reply, for a request that changed nothing.
Reply log_reply(Reply reply, Bytes& logged, FeatureLevel level = kFirstLevel) {
  ScriptEffects().encode(reply, {}, logged, level);
  return reply;
}

// The session records the error, so that a delayed duplicate cannot succeed later.
Evaluation aborted(BytesView request, BytesView cause, LimitKind limit, FeatureLevel level) {
  Bytes logged;
  const auto once = decode_once(request);
  if (once) {
    encode_once_header(once->client, once->sequence, logged, once->user);
    request = once->request;
  }
  Reply error = log_reply(abort_error(request, cause, limit), logged, level);
  // The session has a record and an index entry, and neither is longer than the logged request.
  const auto growth =
      static_cast<std::int64_t>(once ? 2 * (DataSizes::kRecordOverhead + logged.size()) : 0);
  return {
      .request = std::move(logged), .reply = std::move(error), .aborted = true, .growth = growth};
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

// Evaluates a single request. Throws LimitExceeded.
class Evaluator {
 public:
  Evaluator(Executor& executor, ScriptEngine* scripts)
      : executor_(executor), keyspace_(executor.keyspace()), scripts_(scripts) {}

  // Runs the request, and appends the form in which it will be logged to `logged`.
  Reply evaluate(BytesView encoded, Bytes& logged);
  void check_size(BytesView logged) const;
  [[nodiscard]] bool denies_oom() const { return denies_oom_; }

 private:
  Reply evaluate_once(const OnceRequest& once, Bytes& logged);
  Reply evaluate_transaction(const TransactionRequest& transaction, Bytes& logged);
  Reply evaluate_command(BytesView encoded, Bytes& logged);

  Executor& executor_;
  Keyspace& keyspace_;
  ScriptEngine* scripts_;
  std::size_t logged_reply_bytes_ = 0;
  bool denies_oom_ = false;  // see Evaluation
};

Reply Evaluator::evaluate(BytesView encoded, Bytes& logged) {
  switch (validated(peek_operation(encoded))) {
    case Operation::kOnce:
      return evaluate_once(validated(decode_once(encoded)), logged);
    case Operation::kTransaction:
      return evaluate_transaction(validated(decode_transaction(encoded)), logged);
    default:
      return evaluate_command(encoded, logged);
  }
}

Reply Evaluator::evaluate_once(const OnceRequest& once, Bytes& logged) {
  const std::optional<Bytes> session = executor_.session_of(once);
  if (!session) return log_reply(Users::changed_error(), logged);
  encode_once_header(once.client, once.sequence, logged, once.user);
  if (auto reply = executor_.reply_to_duplicate(*session, once)) {
    log_reply(Reply::nil(), logged);  // a placeholder: every node detects the same duplicate
    return *std::move(reply);
  }
  return executor_.run_in_session(*session, once,
                                  [&](BytesView request) { return evaluate(request, logged); });
}

Reply Evaluator::evaluate_transaction(const TransactionRequest& transaction, Bytes& logged) {
  if (executor_.watched_key_changed(transaction)) return log_reply(Reply::nil_array(), logged);
  // The watched keys need not be logged. Every node applies the entry to the same state as this dry
  // run, so the WATCH check would have the same result.
  encode_transaction_header({}, transaction.requests.size(), logged);
  Bytes command;
  std::size_t trace_bytes = 0;
  return executor_.run_each(transaction, [&](BytesView request) {
    command.clear();
    const std::size_t logged_before = logged_reply_bytes_;
    Reply reply = evaluate(request, command);
    // A reply that KV.ONCE replays can have a trace, but is not logged.
    if (logged_reply_bytes_ > logged_before) trace_bytes += trace_size(reply);
    keyspace_.meter().check_logged_size(logged_reply_bytes_ - trace_bytes);
    Encoder(logged).bytes(command);
    if (command.size() > request.size()) check_size(logged);
    return reply;
  });
}

Reply Evaluator::evaluate_command(BytesView encoded, Bytes& logged) {
  const Request request = validated(decode_request(encoded));
  const bool runs_lua = find_operation(request.operation)->runs_lua;
  KV_CHECK(!runs_lua || scripts_ != nullptr, "a script requires a script engine");
  ScriptEffects effects;
  const std::uint64_t writes = keyspace_.writes();
  const Keyspace::Counters counters = keyspace_.counters();
  const auto make_context = [&] {
    WriteContext context = executor_.begin_command();
    context.scripts = scripts_;
    if (runs_lua) context.effects = &effects;
    return context;
  };
  denies_oom_ |= is_deny_oom(request.operation);
  if (request.operation == Operation::kImportApply)
    return evaluate_import_batch(make_context(), request, logged);
  Reply reply = call_handler(make_context(), request);
  denies_oom_ |= effects.denies_oom();
  if (runs_lua) keyspace_.report_lookups_since(counters);  // a script's reads are not replayed
  if (executor_.in_session() && calls_script(request.operation)) mark_script_error(reply, effects);
  if (runs_lua || (reply.is_error() && keyspace_.writes() == writes)) {
    if (logged_reply_bytes_ > kMaxTracedReplyBytes) omit_traced_commands(reply, keyspace_.meter());
    const std::size_t reply_bytes = size_of(reply, 1);  // a lower bound that needs no copy
    keyspace_.meter().check_logged_size(reply_bytes - trace_size(reply));
    logged_reply_bytes_ += reply_bytes;
    effects.encode(reply, request.user, logged, keyspace_.level());
  } else {
    logged.append(encoded);
  }
  return reply;
}

// Writes and replies are limited separately, because a script that moves data often returns it too.
void Evaluator::check_size(BytesView logged) const {
  keyspace_.meter().check_logged_size(logged.size() - logged_reply_bytes_);
  if (logged.size() <= kMaxRequestLimit) return;
  throw LimitExceeded(
      LimitKind::kScriptTotal,
      fmt::format("the script's writes and reply together exceeded the upper bound of "
                  "max-request-bytes ({}). Nothing was changed. Split the request.",
                  kMaxRequestLimit));
}

Evaluation evaluate_untagged(Executor& executor, Index index, const CommandEntry& entry,
                             const Limits& limits, ScriptEngine* scripts) {
  // The ACL check is not logged: every node applies the entry to the state that this dry run sees.
  BytesView request = entry.request;
  std::optional<Reply> refusal = executor.admit(request);
  // The client gets the reply of the applied entry, so a dry run need not copy a saved one.
  executor.begin_entry(index, entry, /*needs_reply=*/peek_operation(request) != Operation::kOnce);
  Evaluation result;
  if (refusal) {
    result.reply = log_reply(*std::move(refusal), result.request);
    executor.end_entry(entry);
    return result;
  }
  const Keyspace& keyspace = executor.keyspace();
  const DataSizes before = keyspace.sizes();
  Evaluator evaluator(executor, scripts);
  try {
    const RunningRequest::Scope running(entry.request, limits.max_execution_time);
    const Meter::Scope scope(keyspace.meter(), limits);
    result.reply = evaluator.evaluate(request, result.request);
    // The original size was checked by the node that received the request.
    if (result.request.size() > request.size()) evaluator.check_size(result.request);
  } catch (const LimitExceeded& limit) {
    return aborted(request, limit.what(), limit.kind(), keyspace.level());
  }
  // A bug in a command's parser must not put an entry into the log that no node can apply.
  if (result.request != request && !inspect_request(result.request)) {
    return aborted(request, "the script's writes or reply cannot be replicated.", LimitKind::kNone,
                   keyspace.level());
  }
  executor.end_entry(entry);
  const DataSizes& after = keyspace.sizes();
  result.key_growth = static_cast<std::int64_t>(after.keys - before.keys);
  result.growth = static_cast<std::int64_t>(after.total() - before.total());
  result.denies_oom = evaluator.denies_oom();
  return result;
}

}  // namespace

// The StreamTag is logged, so that every node saves the reply.
Evaluation evaluate_entry(Executor& executor, Index index, const CommandEntry& entry,
                          const Limits& limits, ScriptEngine* scripts) {
  Evaluation result = evaluate_untagged(executor, index, entry, limits, scripts);
  BytesView untagged = entry.request;
  if (take_stream_tag(untagged))
    result.request.insert(0, entry.request.substr(0, entry.request.size() - untagged.size()));
  return result;
}

}  // namespace kvcluster::kv
