#include "frontend/commands/transaction_commands.hpp"

#include <utility>

#include "base/mutant.hpp"
#include "frontend/admin/peer_queries.hpp"
#include "frontend/commands/data_commands.hpp"
#include "frontend/commands/handlers.hpp"
#include "frontend/commands/tracking.hpp"
#include "frontend/local_limits.hpp"
#include "frontend/request/routing.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/commands/parse_command.hpp"

namespace kvcluster::frontend {
namespace {

// Returns the reply to the command that was just queued.
kv::Reply queued_status(Transaction& transaction, const kv::Limits& limits) {
  if (transaction.request_bytes() <= limits.max_request_bytes) return kv::Reply::simple("QUEUED");
  transaction.mark_failed();
  return kv::Reply::error(kv::request_too_large(limits), LimitKind::kRequestSize);
}

void confirm_queued(const CommandCall& call) {
  call.send(queued_status(call.client.transaction, call.options.limits));
}

void queue_peer_query(const CommandCall& call, PeerQuery query, Presence& presence) {
  query.finish = [&transaction = call.client.transaction, &limits = call.options.limits,
                  finish = std::move(query.finish)](kv::Reply answers) {
    transaction.queue_local(finish(std::move(answers)));
    return queued_status(transaction, limits);
  };
  submit_peer_query(call, std::move(query), presence);
}

void queue_reply(const CommandCall& call, kv::Reply result) {
  call.client.transaction.queue_local(std::move(result));
  confirm_queued(call);
}

// Requires: the transaction is the open request of the batch.
void submit_transaction(const CommandCall& call, Transaction& transaction,
                        const kv::RequestInfo& info, Listeners& listeners) {
  if (TrackedKeys* const tracked = listeners.watches.tracked(call.client.id)) {
    const std::size_t limit = call.options.client_limits.max_tracked_keys;
    for (const Bytes& key : transaction.keys_to_track())
      tracked->track(key, call.queue.next_number(), limit);
  }
  LocalReplies local_replies = transaction.take_local_replies();
  std::size_t local_bytes = 0;
  for (const auto& [position, result] : local_replies) local_bytes += memory_of(result);
  std::vector<ReceiverCount> counts = transaction.take_receiver_counts();
  count_receivers(call, counts, listeners);
  for (const ReceiverCount& count : counts) local_bytes += sizeof(count) + count.channel.size();
  // A queued SELECT takes effect only if the transaction is applied.
  const std::optional<kv::Database> selected = transaction.selected();
  const std::uint64_t id = call.submitter.submit(info.is_write ? Mode::kWrite : Mode::kRead,
                                                 {.hash_slot = redirect_slot(call.view, info.key),
                                                  .has_short_reply = info.has_short_reply,
                                                  .is_script = info.is_scripting,
                                                  .pauses_input = selected.has_value(),
                                                  .request_bytes = local_bytes});
  if (local_replies.empty() && counts.empty() && !selected) return;
  call.submitter.transform(id, [&client = call.client, selected, receivers = std::move(counts),
                                local = std::move(local_replies)](kv::Reply reply) mutable {
    if (selected && std::holds_alternative<kv::Array>(reply.value)) client.database = *selected;
    if (mutated(Mutant::kAbortKeepsSelection)) client.database = selected.value_or(client.database);
    return with_receiver_counts(merge_replies(std::move(reply), std::move(local)), receivers);
  });
}

void run_multi(const CommandCall& call) {
  if (call.client.transaction.active()) return call.send_error("ERR MULTI calls can not be nested");
  call.client.transaction.begin();
  call.send(kv::Reply::ok());
}

void run_discard(const CommandCall& call) {
  if (!call.client.transaction.active()) return call.send_error("ERR DISCARD without MULTI");
  call.client.transaction = {};
  call.send(kv::Reply::ok());
}

}  // namespace

void run_exec(const CommandCall& call, Listeners& listeners) {
  if (!call.client.transaction.active()) return call.send_error("ERR EXEC without MULTI");
  Transaction transaction = std::exchange(call.client.transaction, {});
  if (transaction.failed()) {
    return call.send_error("EXECABORT Transaction discarded because of previous errors.");
  }
  // A nil reply would claim a conflict. Libraries then retry without end or drop a job silently.
  if (transaction.has_failed_watch()) {
    return call.send_error(
        "EXECABORT Transaction discarded because an earlier WATCH failed. Retry from WATCH.");
  }
  if (call.client.permissions != nullptr && transaction.revoked()) {
    return call.send_error(
        "EXECABORT Transaction discarded because of: NOPERM the user's permissions changed after "
        "MULTI. Retry the transaction.");
  }
  const bool in_session = is_exec_in_session(call.args);
  const BytesView user = caller_of(call.view, listeners, call.client).logged_user;
  if (in_session) {
    transaction.encode_local_replies(user, applied_level(call.view));
  } else if (transaction.encoded_commands().empty() && transaction.watched().empty()) {
    call.client.database = transaction.selected().value_or(call.client.database);
    return call.send(merge_replies(kv::Reply::array({}), transaction.take_local_replies()));
  }
  if (const auto& error = call.submitter.loading_error()) return call.send_error(*error);
  if (const auto error = leader_error(call.view)) return call.send_error(*error);
  Bytes& buffer = call.submitter.begin_request();
  const std::size_t begin = buffer.size();
  const kv::Limits& limits = call.options.limits;
  const auto info =
      in_session ? kv::encode_transaction_once(call.args[1], call.args[2], transaction.watched(),
                                               transaction.encoded_commands(), limits, buffer, user)
                 : kv::encode_transaction(transaction.watched(), transaction.encoded_commands(),
                                          limits, buffer);
  if (!info) {
    call.batch.cancel();
    const bool is_limit = info.error().code == ErrorCode::kLimitExceeded;
    return call.send_error(
        (is_limit ? "EXECABORT Transaction discarded because of: " : "") + info.error().context,
        info.error().limit);
  }
  track_replay(call, BytesView(buffer).substr(begin), listeners.watches);
  submit_transaction(call, transaction, *info, listeners);
}

namespace {

void run_select(const CommandCall& call) {
  auto database = kv::parse_database(call.args[1]);
  if (database && *database >= call.options.databases) database = kv::no_such_database();
  const kv::Reply result = database ? kv::Reply::ok() : kv::Reply::error(database.error());
  if (call.client.transaction.active()) {
    if (database) call.client.transaction.select(*database);
    return queue_reply(call, result);
  }
  if (database) call.client.database = *database;
  call.send(result);
}

void run_watch(const CommandCall& call) {
  if (call.client.transaction.active())
    return call.send_error("ERR WATCH inside MULTI is not allowed");
  const Args keys = call.args.subspan(1);
  const std::uint16_t slot = redirect_slot(call.view, keys.front());
  if (const auto error = leader_error(call.view)) return call.send_error(*error);
  kv::encode_revisions(keys, call.submitter.begin_request(), call.client.database);
  const std::size_t copied_bytes = keys.size() * sizeof(kv::Watched) + call.batch.request_bytes();
  const std::uint64_t id = call.submitter.submit(
      Mode::kRead, {.hash_slot = slot, .pauses_input = true, .request_bytes = copied_bytes});
  std::vector<kv::Watched> copies;
  copies.reserve(keys.size());
  for (const BytesView key : keys)
    copies.push_back({.key = Bytes(key), .database = call.client.database});
  call.submitter.transform(id, [&transaction = call.client.transaction,
                                watched = std::move(copies)](kv::Reply reply) mutable {
    if (!kv::decode_revisions(reply, watched)) return reply;
    transaction.watch(std::move(watched));
    return kv::Reply::ok();
  });
}

void run_unwatch(const CommandCall& call) {
  // As in Redis, UNWATCH inside MULTI is queued and has no effect.
  if (call.client.transaction.active()) return queue_reply(call, kv::Reply::ok());
  call.client.transaction.unwatch();
  call.send(kv::Reply::ok());
}

}  // namespace

void queue_data_command(const CommandCall& call, Listeners& listeners) {
  Bytes encoded;
  const auto info = kv::encode_request(call.args, call.options.limits, encoded,
                                       caller_of(call.view, listeners, call.client));
  if (!info) {
    const kv::Reply error = kv::Reply::error(info.error());
    // EXEC reports an invalid argument in its reply and still applies the other commands.
    if (info.error().code == ErrorCode::kInvalidArgument) return queue_reply(call, error);
    return reject(call, error);
  }
  if (info->is_node_local) {
    return reject(call, forbidden_in_transaction(kv::find_data_command(call.args[0])->name));
  }
  if (const auto error = leader_error(call.view)) {
    return reject(call, kv::Reply::error(*error));
  }
  if (lacks_level(call.view, *info)) return reject_for_level(call, *info);
  call.client.transaction.queue(std::move(encoded));
  if (info->publishes)
    call.client.transaction.add_receiver_count(receiver_count_for(call.args.last(3)));
  if (call.client.tracking_enabled) track_reads(call, *info, listeners);
  confirm_queued(call);
}

void queue_time(const CommandCall& call, Listeners& listeners) {
  constexpr BytesView kScript[] = {"EVAL_RO", "return redis.call('TIME')", "0"};
  const kv::Caller caller{.logged_user = caller_of(call.view, listeners, call.client).logged_user};
  Bytes encoded;
  const auto info = kv::encode_request(kScript, call.options.limits, encoded, caller);
  if (!info) return reject(call, kv::Reply::error(info.error()));
  call.client.transaction.queue(std::move(encoded));
  confirm_queued(call);
}

void queue_local_command(const CommandCall& call, const LocalCommand& command, Presence& presence,
                         Parts& parts) {
  if (command.in_transaction == InTransaction::kForbid) {
    return reject(call, forbidden_in_transaction(command.name));
  }
  const Instant begin = call.view.now();
  HandlerResult result = command.invoke(call, parts);
  if (auto* const query = std::get_if<PeerQuery>(&result))
    return queue_peer_query(call, std::move(*query), presence);
  auto* const reply = std::get_if<kv::Reply>(&result);
  if (reply == nullptr)
    return reject(call, forbidden_in_transaction(full_name(command, call.args[1])));
  if (reply->is_error()) return reject(call, *reply);
  // EXEC sends all these replies in one step, so the time limit applies to the commands together.
  const Duration total = call.client.transaction.add_local_time(call.view.now() - begin);
  const Status status = run_limited(call.view, [&](auto& meter) { meter.check_elapsed(total); });
  if (!status) return reject(call, kv::Reply::error(status.error()));
  queue_reply(call, std::move(*reply));
}

void reject(const CommandCall& call, const kv::Reply& error) {
  call.client.transaction.mark_failed();
  call.send(error);
}

constexpr LocalFamily kTransactionCommands = {
    {"discard", "", kFast, "transactions", "Discards the transaction and unwatches all keys.",
     handler<run_discard>, kRun},
    {"exec", "", 0, "transactions", "Executes the queued commands atomically, as one log entry.",
     handler<run_exec>, kRun},
    {"multi", "", kFast, "transactions", "Starts a transaction.", handler<run_multi>, kRun},
    {"select", "index", kFast, "connection", "Selects the connection's database (0 to 15).",
     handler<run_select>, kRun},
    {"unwatch", "", kFast, "transactions", "Unwatches all keys.", handler<run_unwatch>, kRun},
    {"watch", "key [key ...]", kFast | kMetadataOnly, "transactions",
     "Watches keys, so that the next EXEC aborts if any of them changes.", handler<run_watch>,
     kRun},
};

}  // namespace kvcluster::frontend
