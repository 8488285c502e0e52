#include "frontend/connection/command_pipeline.hpp"

#include "frontend/admin/peer_queries.hpp"
#include "frontend/blocking/blocked_wait.hpp"
#include "frontend/commands/data_commands.hpp"
#include "frontend/commands/help_command.hpp"
#include "frontend/commands/tracking.hpp"
#include "frontend/commands/transaction_commands.hpp"
#include "frontend/local_limits.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"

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

// Ends the modes that apply to one command, such as CLIENT REPLY SKIP.
void expire_one_shot_modes(const CommandCall& call, Listeners& listeners) {
  ClientState& client = call.client;
  if (client.reply_mode == ReplyMode::kSkipThis) client.reply_mode = ReplyMode::kOn;
  if (client.reply_mode == ReplyMode::kSkipNext) client.reply_mode = ReplyMode::kSkipThis;
  if (client.tracking_enabled) expire_caching_choice(call, listeners.watches);
}

}  // namespace

CommandPipeline::CommandPipeline(Parts& parts, ClientState& client, ReplyQueue& queue,
                                 CommandRecorder& recorder, RequestSubmitter& submitter,
                                 CatchUp& catch_up, Blocker& blocker, FlowControl& flow,
                                 Login& login, const PopDelivery& pops)
    : parts_(parts),
      client_(client),
      queue_(queue),
      recorder_(recorder),
      submitter_(submitter),
      catch_up_(catch_up),
      blocker_(blocker),
      flow_(flow),
      login_(login),
      pops_(pops),
      parser_(limits_before_auth(options_.client_limits)) {}

bool CommandPipeline::is_between_pipelines() const {
  return !has_input_left_ && parser_.is_between_commands() && !client_.transaction.active() &&
         queue_.empty() && queue_.output_bytes() == 0;
}

std::size_t CommandPipeline::feed(BytesView input) {
  if (is_between_pipelines()) submitter_.begin_pipeline();
  if (input.size() + client_.transaction.request_bytes() >= kv::kLongWorkBytes) {
    parts_.view.progress().announce_busy();
  }
  client_.last_used = parts_.view.now();
  flow_.pause_if_overloaded(input.size());
  is_caught_up_ = catch_up_.succeeded() && input.size() == awaited_bytes_;
  std::size_t used = 0;
  while (!flow_.is_paused()) {
    if (!catch_up_.succeeded()) awaited_bytes_ = input.size() - used;
    const std::size_t submitted = submitter_.request_bytes();
    update_parser_limits();
    const auto outcome = parser_.parse(input.substr(used));
    const bool is_complete = outcome != wire::RespParser::Outcome::kNeedMore;
    if (is_complete && !run(outcome)) break;
    used += parser_.consumed();
    if (stream_) stream_->consume(parser_.consumed());
    if (!is_complete) break;
    // Only commands that submit no request are timed. The pipeline depth limits the others.
    if (submitter_.request_bytes() == submitted) flow_.yield_if_over_time_budget();
  }
  has_input_left_ = used < input.size();
  submitter_.set_throttled(has_input_left_ && flow_.is_full());
  return used;
}

bool CommandPipeline::run(wire::RespParser::Outcome outcome) {
  using enum wire::RespParser::Outcome;
  const bool is_first = std::exchange(is_first_command_, false);
  if (stream_) stream_->begin_command(parser_.consumed());
  if (outcome != kCommand) {
    refuse_input(outcome);
    if (stream_) stream_->end_command(/*has_failed=*/outcome != kEmpty);
    return true;
  }
  const Args args = parser_.args();
  if (is_first && args.size() == 2 && args[0] == wire::kStreamCommand) {
    open_stream(args[1]);
    return true;
  }
  login_.load_users();
  if (client_.is_closing()) return false;
  if (!stream_) return admit_and_record(args);
  const Admission admission = stream_->admit(args);
  if (admission != Admission::kAdmitted) return admission == Admission::kHandled;
  const bool is_done = admit_and_record(args);
  is_done ? stream_->end_command(recorder_.has_failed()) : stream_->suspend_command();
  return is_done;
}

void CommandPipeline::refuse_input(wire::RespParser::Outcome outcome) {
  if (outcome == wire::RespParser::Outcome::kTooLarge) {
    const BytesView name = parser_.dropped_name();
    const auto attribution = recorder_.attribute_errors_to({&name, 1});
    client_.transaction.on_command(name);
    client_.transaction.mark_failed();
    submitter_.send_error(kv::request_too_large(options_.limits), LimitKind::kRequestSize);
  } else if (outcome == wire::RespParser::Outcome::kError) {
    ++parts_.stats.counters.protocol_errors;
    submitter_.send_error(parser_.error(), parser_.exceeded_limit());
    client_.close(CloseReason::kProtocolError);
  }
}

void CommandPipeline::open_stream(BytesView hello) {
  if (auto decoded = wire::decode_stream_hello(hello)) {
    stream_ = std::make_unique<ProxiedStream>(
        StreamContext{parts_, client_, queue_, pops_, submitter_, blocker_}, *std::move(decoded));
    return;
  }
  submitter_.send_error("ERR Protocol error: this node does not support the proxy's version");
  client_.close(CloseReason::kProtocolError);
}

bool CommandPipeline::admit_and_record(Args args) {
  const CommandCall call{args,   client_,   parts_.view, options_, parts_.batch,
                         queue_, recorder_, submitter_,  catch_up_};
  if (!flow_.admit(call)) return false;
  if (parts_.registry.pause() && flow_.apply_client_pause(call)) return false;
  const LocalCommand* const local = find_local_command(args[0]);
  if (local != nullptr && stream_ && stream_->must_wait(*local, args)) return false;
  const kv::Command* command = local;
  if (command == nullptr) command = kv::find_data_command(args[0]);
  if (equals_ignoring_case(args[0].substr(0, 3), "kv.")) client_.understands_kv_errors = true;
  is_caught_up_ &= local != nullptr && local->name.ends_with("subscribe");
  if (is_caught_up_) catch_up_.reuse();
  const auto attribution = recorder_.attribute_errors_to(args);
  recorder_.begin_command(command, args);
  submitter_.begin_command(command);
  const bool may_keep =
      local != nullptr || (command != nullptr && command->has(kv::Command::kBlocking));
  const Status charged = charge_arguments(parts_.view, args.size(), parser_.consumed(), may_keep);
  if (!charged) {
    reject(call, kv::Reply::error(charged.error()));
  } else if (kv::is_listed(args[0], options_.disabled_commands)) {
    reject(call, kv::Reply::error(kv::unknown_command(args).error()));
  } else if (login_.admit(call, command) && (!stream_ || stream_->may_run(call, command))) {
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
  if (const auto* wait = std::get_if<ReplicaWait>(&result))
    return blocker_.start<BlockedWait>(*wait);
  // RESP2 has no push messages, so HELLO 2 cancels all watches.
  if (client_.version == wire::RespVersion::kResp2)
    parts_.listeners.watches.remove_prefixes(client_.id);
  if (client_.permissions != permissions) login_.enforce_permissions();
  submitter_.send(std::get<kv::Reply>(result));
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
