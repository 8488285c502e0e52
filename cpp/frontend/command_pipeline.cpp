#include "frontend/command_pipeline.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check.hpp"
#include "frontend/acl/authorization.hpp"
#include "frontend/client_pause.hpp"
#include "frontend/commands/data_commands.hpp"
#include "frontend/commands/help_command.hpp"
#include "frontend/commands/transaction_commands.hpp"
#include "frontend/local_limits.hpp"
#include "frontend/presence/client_queries.hpp"
#include "frontend/pubsub/subscriber.hpp"
#include "frontend/watch/tracking.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::frontend {
namespace {

wire::RespLimits limits_before_auth(const settings::ClientLimits& limits) {
  wire::RespLimits wire = wire::RespLimits::before_auth();
  wire.max_args = limits.max_unauthenticated_args;
  wire.max_bulk_bytes = limits.max_unauthenticated_bytes;
  wire.max_inline_bytes = limits.max_unauthenticated_bytes;
  wire.max_query_buffer = 2 * limits.max_unauthenticated_bytes;
  return wire;
}

wire::RespLimits limits_after_auth(const settings::NodeOptions& options) {
  return {.max_bulk_bytes = options.limits.max_request_bytes,
          .max_inline_bytes = options.client_limits.max_inline_bytes,
          .max_query_buffer = options.limits.max_request_bytes,
          .authenticated = true};
}

void yield_if_over_time_budget(ClientState& client, Instant now) {
  constexpr auto kTimeBudget = std::chrono::milliseconds(2);
  constexpr auto kPause = std::chrono::milliseconds(1);
  if (now - client.last_used <= kTimeBudget) return;
  client.paused_until = std::max(client.paused_until, now + kPause);
}

// Checks authentication, subscriber mode and ACL permissions. Returns false if a reply was sent or
// the command waits for CatchUp. `command` is nullptr for an unknown command.
bool admit(const CommandCall& call, const kv::Command* command, AccessControl& access,
           AccessLog& access_log) {
  ClientState& client = call.client;
  if (!client.authenticated && (command == nullptr || !command->has(kv::Command::kNoAuth))) {
    client.closing = looks_like_http(call.args[0]);
    call.send_error("NOAUTH Authentication required.");
    return false;
  }
  if (command == nullptr) return true;
  if (!client.subscribed.empty() && handle_subscriber_mode(call, *command)) return false;
  return authorize(call, *command, access, access_log);
}

// CLIENT REPLY SKIP applies to one command, and CLIENT CACHING to one command or transaction.
void expire_one_shot_modes(const CommandCall& call, Listeners& listeners) {
  ClientState& client = call.client;
  if (client.reply_mode == ReplyMode::kSkipThis) client.reply_mode = ReplyMode::kOn;
  if (client.reply_mode == ReplyMode::kSkipNext) client.reply_mode = ReplyMode::kSkipThis;
  if (!client.tracking_enabled || client.transaction.active()) return;
  TrackedKeys* const tracked = listeners.watches.tracked(client.id);
  if (tracked != nullptr && !equals_ignoring_case(call.args[0], "client")) tracked->caching = false;
}

}  // namespace

CommandPipeline::CommandPipeline(std::uint64_t id, std::string address, Parts& parts,
                                 wire::OutputBuffer& output)
    : parts_(parts),
      parser_(limits_before_auth(parts.view.options().client_limits)),
      queue_(output) {
  KV_CHECK(id < (std::uint64_t{1} << (64 - kReplyNumberBits)), "connection id must be below 2^40");
  KV_CHECK(parts.view.options().client_limits.max_pipeline_depth < kReplyNumberMask,
           "pipeline depth must fit in the reply number of a request id");
  client_.id = id;
  client_.address = std::move(address);
  client_.connected_at = client_.last_used = parts_.view.now();
  parts_.access.refresh(parts_.view.state());
  users_generation_ = parts_.access.generation();
  log_in_as_default(parts_.access, client_, queue_);
  parts_.registry.add(client_, *this);
}

CommandPipeline::~CommandPipeline() {
  if (blocker_.may_write()) parts_.key_waits.mark_ready(client_.id);
  parts_.key_waits.remove(client_.id);
  parts_.listeners.remove(client_);
  parts_.registry.remove(client_.id);
}

std::size_t CommandPipeline::feed(BytesView input) {
  if (!has_input_left_ && parser_.is_between_commands() && !client_.transaction.active() &&
      queue_.empty() && queue_.output_bytes() == 0) {
    submitter_.begin_pipeline();
  }
  pops_.on_output();
  if (input.size() + client_.transaction.request_bytes() >= kv::kLongWorkBytes) {
    parts_.view.progress().announce_busy();
  }
  client_.last_used = parts_.view.now();
  pause_if_overloaded(input.size());
  std::size_t used = 0;
  while (!client_.closing && !blocked() && !awaits_output()) {
    const std::size_t submitted = submitter_.request_bytes();
    update_parser_limits();
    const auto outcome = parser_.parse(input.substr(used));
    if (outcome == wire::RespParser::Outcome::kCommand && !admit_and_record(parser_.args())) break;
    used += parser_.consumed();
    if (outcome == wire::RespParser::Outcome::kNeedMore) break;
    if (outcome == wire::RespParser::Outcome::kTooLarge) {
      const BytesView name = parser_.dropped_name();
      const auto attribution = recorder_.attribute_errors_to({&name, 1});
      client_.transaction.on_command(name);
      client_.transaction.mark_failed();
      submitter_.send_error(kv::request_too_large(options_.limits), LimitKind::kRequestSize);
    } else if (outcome == wire::RespParser::Outcome::kError) {
      ++parts_.stats.counters.protocol_errors;
      submitter_.send_error(parser_.error(), parser_.exceeded_limit());
      client_.closing = true;
    }
    // Only commands that submit no request are timed. The pipeline depth limits the others.
    if (submitter_.request_bytes() == submitted)
      yield_if_over_time_budget(client_, parts_.view.now());
  }
  has_input_left_ = used < input.size();
  submitter_.end_input(has_input_left_);
  return used;
}

// Closing a connection does not free the requests that it has submitted. While these fill the
// client memory, further large requests wait in their sockets.
void CommandPipeline::pause_if_overloaded(std::size_t input_bytes) {
  constexpr auto kPause = std::chrono::milliseconds(10);
  const std::size_t abandoned = parts_.abandoned_request_bytes;
  if (abandoned == 0 || abandoned <= options_.budget().client_bytes) return;
  const std::size_t bytes =
      input_bytes + client_.transaction.request_bytes() + submitter_.request_bytes();
  if (bytes <= RequestSubmitter::kMinWindowBytes) return;
  client_.paused_until = std::max(client_.paused_until, client_.last_used + kPause);
}

bool CommandPipeline::admit_and_record(Args args) {
  load_users();
  if (client_.closing) return false;
  const CommandCall call{args, client_, parts_.view, options_, submitter_, catch_up_};
  if (parts_.registry.pause() && delay_if_paused(call, parts_.registry, parts_.listeners))
    return false;
  const LocalCommand* const local = find_local_command(args[0]);
  const kv::Command* command = local;
  if (command == nullptr) command = kv::find_data_command(args[0]);
  if (equals_ignoring_case(args[0].substr(0, 3), "kv.")) client_.understands_kv_errors = true;
  const auto attribution = recorder_.attribute_errors_to(args);
  recorder_.begin_command(command, args);
  const bool may_keep =
      local != nullptr || (command != nullptr && command->has(kv::Command::kBlocking));
  const Status charged = charge_arguments(parts_.view, args.size(), parser_.consumed(), may_keep);
  if (!charged) {
    reject(call, kv::Reply::error(charged.error()));
  } else if (admit(call, command, parts_.access, parts_.access_log)) {
    route(call, local);
  }
  if (catch_up_.pending()) return false;
  catch_up_.end_command();
  if (args.size() > 1) client_.transaction.on_command(args[0]);
  recorder_.end_command(args);
  expire_one_shot_modes(call, parts_.listeners);
  return true;
}

void CommandPipeline::route(const CommandCall& call, const LocalCommand* local) {
  if (const auto* const help = find_help_command(call.args)) return run_local(call, *help);
  if (local != nullptr) return run_local(call, *local);
  if (const auto* subcommand = find_local_subcommand(call.args))
    return run_local(call, *subcommand);
  if (is_exec_in_session(call.args)) return run_exec(call, parts_.listeners);
  if (client_.transaction.active()) return queue_data_command(call, parts_.listeners);
  submit_data_command(call, blocker_, parts_.listeners);
}

void CommandPipeline::run_local(const CommandCall& call, const LocalCommand& command) {
  if (!command.accepts_arity(call.args.size())) return reject(call, wrong_arity(command.name));
  if (client_.transaction.active() && command.in_transaction != InTransaction::kRun) {
    return queue_local_command(call, command, parts_.presence, parts_);
  }
  recorder_.mark_executed();
  if (const auto* direct = std::get_if<DirectHandler>(&command.handler))
    return (*direct)(call, parts_);
  const auto permissions = client_.permissions;
  const HandlerResult result = command.invoke(call, parts_);
  if (catch_up_.pending()) return;
  if (const auto* write = std::get_if<LogRequest>(&result)) return submit_log_request(call, *write);
  if (const auto* query = std::get_if<PeerQuery>(&result))
    return submit_peer_query(call, *query, parts_.presence);
  if (const auto* wait = std::get_if<ReplicaWait>(&result)) return blocker_.start(*wait);
  // RESP2 has no push messages, so HELLO 2 cancels all watches.
  if (client_.version == wire::RespVersion::kResp2)
    parts_.listeners.watches.remove_prefixes(client_.id);
  if (client_.permissions != permissions) enforce_permissions();
  submitter_.send(std::get<kv::Reply>(result));
}

void CommandPipeline::complete(replica::Completion&& completion) {
  const std::uint64_t id = completion.id;
  const ReplyQueue::PendingReply* const found = queue_.find(id, kReplyNumberMask);
  if (connection_of(id) != client_.id || found == nullptr) return;
  const std::uint64_t number = queue_.full_number(id, kReplyNumberMask);
  const bool replied = completion.outcome == replica::Completion::Outcome::kReplied;
  // A read may have been skipped if the output is closed.
  const bool saw_current_users = replied && found->is_linearizable &&
                                 !completion.reply.is_error() && !queue_.is_output_closed();
  // A catch-up does not check the credentials, so apply user changes before confirming the login.
  if (found->kind == ReplyKind::kCatchUp) load_users();
  if (saw_current_users && number >= client_.first_reply) client_.login_confirmed = true;
  load_users();
  deliver(std::move(completion));
}

void CommandPipeline::deliver(replica::Completion&& completion) {
  const std::uint64_t id = completion.id;
  const ReplyQueue::PendingReply waiting = *queue_.find(id, kReplyNumberMask);
  using enum replica::Completion::Outcome;
  // A successful write tells the client that its last pop is final, but the confirmation has
  // failed.
  if (completion.outcome == kReplied && pops_.is_unconfirmed_at(completion.index))
    completion.outcome = kUncertain;
  // The rest of the input could otherwise run long after the client has gone.
  if (queue_.is_output_closed() && completion.outcome != kReplied && completion.outcome != kRefused)
    stop();
  Index index;
  if (completion.outcome == kReplied) {
    index = completion.index;
    client_.last_write = std::max(client_.last_write, index);
    // Invalidations are sent after this reply, so the write is recorded in time for NOLOOP.
    TrackedKeys* const tracked =
        client_.tracking_enabled ? parts_.listeners.watches.tracked(client_.id) : nullptr;
    if (tracked != nullptr && index != Index{}) tracked->record_own_write(index);
    // Any write in a session may return the saved reply of a script.
    if (waiting.is_script || waiting.is_write) consume_script_traces(completion);
  } else if (completion.outcome == kUncertain) {
    ++parts_.stats.counters.uncertain;
    if (!client_.understands_kv_errors) {
      queue_.discard_from(id, kReplyNumberMask);
      stop();
    }
  }
  kv::Reply reply = submitter_.resolve(std::move(completion), waiting);
  if (waiting.kind == ReplyKind::kBlocking) return blocker_.complete(reply, index);
  if (waiting.kind == ReplyKind::kCatchUp) return catch_up_.complete(id, waiting, std::move(reply));
  submitter_.deliver(id, waiting, reply);
}

void CommandPipeline::consume_script_traces(replica::Completion& completion) {
  for (const Bytes& encoded : kv::detach_traces(completion.reply)) {
    const kv::ScriptTrace trace(encoded);
    recorder_.record_script(trace);
    track_script_reads(parts_.listeners.watches, options_.client_limits.max_tracked_keys, client_,
                       trace, queue_.full_number(completion.id, kReplyNumberMask));
  }
}

void CommandPipeline::load_users() {
  parts_.access.refresh(parts_.view.state());
  if (users_generation_ != parts_.access.generation()) on_users_changed();
}

void CommandPipeline::on_users_changed() {
  AccessControl& access = parts_.access;
  users_generation_ = access.generation();
  if (!client_.authenticated) return log_in_as_default(access, client_, queue_);
  const kv::User* const user = access.find(client_.user);
  const bool is_deleted = user == nullptr || user->created_at > client_.user_revision;
  if (is_deleted ||
      (!client_.login_confirmed && user->credentials_changed_at > client_.user_revision)) {
    return revoke_login();
  }
  if (user->selectors_changed_at > client_.user_revision) client_.transaction.mark_revoked();
  client_.user_revision = user->revision();
  const auto previous = std::exchange(client_.permissions, access.permissions_for(client_.user));
  if (client_.permissions != previous) enforce_permissions();
}

// A new connection is logged in as the default user without asking for it. It stays open, because
// its next command may be AUTH.
void CommandPipeline::revoke_login() {
  if (client_.user == kv::kDefaultUser && !parts_.listeners.contains(client_) &&
      !blocker_.active()) {
    client_.transaction.mark_failed();
    return log_in_as_default(parts_.access, client_, queue_);
  }
  client_.first_reply = queue_.next_number();
  blocker_.unblock(kv::Users::changed_error());
  stop();
}

void CommandPipeline::enforce_permissions() {
  if (client_.permissions == nullptr) return;
  blocker_.enforce_permissions();
  if (!subscriptions_allowed(parts_.view, parts_.listeners.monitors, client_))
    stop();  // as in Redis
  watcher_.enforce_permissions();
}

void CommandPipeline::stop() {
  client_.closing = true;
  blocker_.unblock(kv::Reply::nil());
}

std::size_t CommandPipeline::output_limit() const {
  const settings::ClientLimits& limits = options_.client_limits;
  return client_.authenticated ? limits.max_output_buffer / 2 : limits.max_unauthenticated_bytes;
}

std::size_t CommandPipeline::memory_bytes() const {
  return sizeof(*this) + submitter_.request_bytes() + queue_.memory_bytes() +
         parser_.memory_bytes() + client_.transaction.queued_bytes() + blocker_.memory_bytes() +
         recorder_.memory_bytes() + retained_bytes();
}

std::size_t CommandPipeline::retained_bytes() const {
  const std::size_t watches =
      parts_.listeners.watches.empty() ? 0 : parts_.listeners.watches.memory_bytes(client_.id);
  return watches + client_.transaction.watched_bytes() + client_.subscribed.memory_bytes +
         client_.name.capacity() + client_.library_name.capacity() +
         client_.library_version.capacity();
}

// AUTH, RESET and CONFIG SET change the limits, starting with the next command.
void CommandPipeline::update_parser_limits() {
  const std::size_t limit = client_.authenticated ? options_.limits.max_request_bytes : 0;
  if (limit == parser_limit_ || !parser_.is_between_commands()) return;
  parser_limit_ = limit;
  parser_.set_limits(client_.authenticated ? limits_after_auth(options_)
                                           : limits_before_auth(options_.client_limits));
}

}  // namespace kvcluster::frontend
