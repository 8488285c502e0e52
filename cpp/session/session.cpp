#include "session/session.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check.hpp"
#include "kv/command_table.hpp"
#include "session/client_errors.hpp"
#include "session/commands_pubsub.hpp"
#include "session/hash_slot.hpp"

namespace kvcluster::session {
namespace {

using Mode = replica::RequestBatch::Mode;

// After so long with one client the others have their turn.
constexpr auto kLongestTurn = std::chrono::milliseconds(2);
constexpr auto kRest = std::chrono::milliseconds(1);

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

// The head of an HTTP request: a web page made a browser speak to this port, and what follows would
// be taken for commands.
bool begins_http(BytesView name) {
  return equals_ignoring_case(name, "post") || equals_ignoring_case(name, "host:");
}

}  // namespace

Session::Session(std::uint64_t id, std::string address, SessionContext& context, Bytes& output)
    : context_(context),
      replies_(output),
      parser_(limits_before_auth(context.options.client_limits)) {
  KV_CHECK(id < (std::uint64_t{1} << (64 - kNumberBits)), "a connection's id is below 2^40");
  KV_CHECK(context.options.client_limits.max_pipeline_depth < kNumberMask,
           "numbers of pending replies must differ");
  client_.id = id;
  client_.session = this;
  client_.address = std::move(address);
  client_.since = client_.last_used = context.view.now();
  context.access.refresh(context.view.state());
  become_default();
  context.clients.emplace(id, &client_);
}

Session::~Session() {
  if (blocked_ && blocked_->is_write) context_.key_waits.review(client_.id);
  context_.key_waits.remove(client_.id);
  context_.key_watches.remove(client_.id);
  context_.subscriptions.remove_all(client_);
  context_.monitors.erase(client_.id);
  context_.with_unconfirmed_pops.erase(client_.id);
  context_.clients.erase(client_.id);
}

std::uint64_t Session::connection_of(std::uint64_t completion_id) {
  return completion_id >> kNumberBits;
}

bool Session::blocked() const {
  // With a full window the next command is still read, to see that the pipeline goes on.
  return watching_ || selecting_ || catching_up_ || waiting() || held_back() ||
         is_pipeline_full() || (is_throttled_ && script_window_.is_full());
}

bool Session::is_pipeline_full() const {
  const settings::ClientLimits& limits = context_.options.client_limits;
  return replies_.size() >= limits.max_pipeline_depth ||
         replies_.held_bytes() > limits.max_output_buffer / 2 ||
         under_way_bytes_ > limits.max_output_buffer / 2;
}

std::size_t Session::output_limit() const {
  const settings::ClientLimits& limits = context_.options.client_limits;
  return client_.authenticated ? limits.max_output_buffer / 2 : limits.max_unauthenticated_bytes;
}

std::size_t Session::memory_bytes() const {
  const std::size_t watches =
      context_.key_watches.empty() ? 0 : context_.key_watches.memory_bytes(client_.id);
  // Its keys are named three times in the command, and twice in KeyWaits.
  constexpr std::size_t kPlaceInLine = 256;
  const std::size_t waits =
      blocked_ ? 5 * blocked_->request.size() + kPlaceInLine * blocked_->words.size() : 0;
  return sizeof(*this) + request_bytes_ + replies_.memory_bytes() + parser_.memory_bytes() +
         transaction_.memory_bytes() + watches + waits + client_.subscribed.memory_bytes +
         kept_command_bytes_ + client_.name.size() + client_.library_name.size() +
         client_.library_version.size();
}

std::size_t Session::feed(BytesView input) {
  if (replies_.empty() && !has_input_left_) writes_in_row_ = 0;
  if (!has_input_left_ && !input.empty()) answered_when_asked_ = replies_.first_waiting();
  if (input.size() + transaction_.request_bytes() >= kv::kLongWorkBytes) {
    context_.view.progress().announce_busy();
  }
  const std::size_t used = run_commands(input);
  has_input_left_ = used < input.size();
  is_throttled_ = has_input_left_ && (is_pipeline_full() || script_window_.is_full());
  return used;
}

std::size_t Session::run_commands(BytesView input) {
  std::size_t used = 0;
  client_.last_used = context_.view.now();
  // What is answered at once is bounded, too: the rest comes when the client has taken that.
  while (!client_.closing && !blocked() && !script_window_.is_full() &&
         replies_.output_bytes() <= output_limit()) {
    const std::size_t asked = request_bytes_;
    apply_limits();
    switch (parser_.parse(input.substr(used))) {
      case wire::RespParser::Outcome::kCommand:
        if (!execute_or_wait(parser_.args())) return used;
        break;
      case wire::RespParser::Outcome::kEmpty:
        break;
      case wire::RespParser::Outcome::kNeedMore:
        return used + parser_.consumed();
      case wire::RespParser::Outcome::kTooLarge:
        if (transaction_.active()) transaction_.refuse();
        reply_error(kv::request_too_large(context_.options.limits));
        break;
      case wire::RespParser::Outcome::kError:
        ++context_.counters.protocol_errors;
        reply_error(parser_.error());
        client_.closing = true;
        break;
    }
    used += parser_.consumed();
    // Of what it asks the cluster, it has only so much under way.
    if (request_bytes_ == asked) rest_after_long_turn();
  }
  return used;
}

void Session::rest_after_long_turn() {
  const Instant now = context_.view.now();
  if (now - client_.last_used <= kLongestTurn) return;
  client_.held_until = std::max(client_.held_until, now + kRest);
}

// False: the command is to be parsed again, later.
bool Session::execute_or_wait(Args args) {
  if (context_.pause && waits_for_pause(args)) return false;
  const LocalCommand* const local = find_local_command(args[0]);
  const kv::Command* command = local;
  if (command == nullptr) command = kv::find_data_command(args[0]);
  CommandFigures* const figures =
      command == nullptr ? nullptr : &context_.command_stats.of(*command, args);
  const BeforeCommand before{context_.counters.errors, replies_.next_number(),
                             transaction_.active()};
  client_.last_command = figures == nullptr ? BytesView("unknown") : figures->name;
  handler_ran_ = false;
  execute(local, args);
  if (catching_up_) return false;
  client_.catch_up = CatchUp::kNone;
  if (figures != nullptr) note_command(*figures, args, before);
  if (client_.tracks) end_caching(args[0]);
  if (client_.replies == ReplyMode::kSkipThis) client_.replies = ReplyMode::kOn;
  if (client_.replies == ReplyMode::kSkipNext) client_.replies = ReplyMode::kSkipThis;
  return true;
}

void Session::execute(const LocalCommand* local, Args args) {
  ++context_.counters.commands;
  if (equals_ignoring_case(args[0].substr(0, 3), "kv.")) client_.knows_outcomes = true;
  if (!client_.authenticated && (local == nullptr || !local->has(LocalCommand::kNoAuth))) {
    client_.closing = begins_http(args[0]);
    return reply_error("NOAUTH Authentication required.");
  }
  if (!client_.subscribed.empty() && answer_as_subscriber(local, args)) return;
  if (client_.rights != nullptr) return execute_as_user(local, args);
  dispatch(local, args);
}

void Session::dispatch(const LocalCommand* local, Args args) {
  if (local != nullptr) {
    run_local(*local, args);
  } else if (is_exec_in_session(args)) {
    run_exec(args);
  } else if (transaction_.active()) {
    queue_data(args);
  } else {
    run_data(args);
  }
}

void Session::run_local(const LocalCommand& command, Args args) {
  if (!command.takes(args.size())) {
    if (transaction_.active()) transaction_.refuse();
    return reply(wrong_arity(command.name));
  }
  const auto* const shapes = std::get_if<SessionHandler>(&command.handler);
  if (transaction_.active()) {
    switch (command.in_transaction) {
      case InTransaction::kRun:
        break;
      case InTransaction::kQueue:
        return queue_local(command, args);
      case InTransaction::kForbid:
        transaction_.refuse();
        return reply(forbidden_in_transaction(command.name));
    }
  }
  handler_ran_ = true;
  if (shapes != nullptr) return (this->**shapes)(args);
  const auto rights = client_.rights;
  // Encoded in the version that HELLO chooses, so after it has run.
  Answer answer;
  do {
    answer = command.answer({args, client_, context_});
  } while (runs_again());
  if (catching_up_) return;
  if (const auto* const request = std::get_if<LogRequest>(&answer)) return propose(*request);
  // HELLO 2: no push may follow.
  if (client_.version == wire::RespVersion::kResp2)
    context_.key_watches.remove_prefixes(client_.id);
  // AUTH, as somebody who may do less.
  if (client_.rights != rights && client_.rights != nullptr) end_forbidden_watches();
  reply(std::get<kv::Reply>(answer));
}

void Session::propose(const LogRequest& request) {
  if (const auto error = refusal(true, 0)) return reply_error(*error);
  const auto info = kv::inspect_request(request.encoded);
  if (!info) return reply_error("ERR " + info.error().context);
  context_.batch.begin().append(request.encoded);
  commit(Mode::kWrite, {});
}

void Session::run_data(Args args) {
  if (!serves(context_.view.phase())) {
    if (kv::is_data_command(args[0])) return reply_error(*not_serving_error(context_.view));
  }
  Bytes& buffer = context_.batch.begin();
  const std::size_t begin = buffer.size();
  const auto info = kv::encode_blocking_request(args, context_.options.limits, buffer, asker());
  if (!info) {
    context_.batch.abandon();
    client_.closing = begins_http(args[0]);
    return reply_error(info.error().context);
  }
  const Mode mode = info->is_write ? Mode::kWrite : info->of_node ? Mode::kLocalRead : read_mode();
  const std::uint16_t slot = slot_of(info->key);
  if (const auto error = refusal(mode != Mode::kLocalRead, slot)) {
    context_.batch.abandon();
    return reply_error(*error);
  }
  if (client_.tracks) note_held_keys(args, *info);
  if (info->block_ms) {
    Bytes request = buffer.substr(begin);
    context_.batch.abandon();
    return block(args, std::move(request), *info, mode);
  }
  const ReplyKind kind = kind_of(*info, args[0]);
  const std::uint64_t id =
      commit(mode, {.kind = kind,
                    .hash_slot = slot,
                    .returns_pop = info->returns_pop,
                    .in_window = info->is_scripting,
                    .receivers = info->publishes ? receivers_of(context_, args.last(3)) : 0,
                    .values = values_in_reply(*info, args)});
  if (kind == ReplyKind::kKeyNames) key_names_for_.emplace(id, client_.rights);
}

ReplyKind Session::kind_of(const kv::RequestInfo& info, BytesView name) const {
  if (info.publishes) return ReplyKind::kPublish;
  const bool tells_keys = client_.rights != nullptr && (equals_ignoring_case(name, "keys") ||
                                                        equals_ignoring_case(name, "scan"));
  return tells_keys ? ReplyKind::kKeyNames : ReplyKind::kPlain;
}

// The state tells of values that are larger than usual, and of collections that are short.
std::size_t Session::values_in_reply(const kv::RequestInfo& info, Args args) {
  const kv::StateMachine* const state = context_.view.state();
  if (info.values == 0 || state == nullptr) return info.values;
  const bool is_whole = info.values == kv::RequestInfo::kWholeReply;
  if (!is_whole && state->longest_value() <= kUsualValue) return info.values;
  const std::vector<BytesView> keys = keys_of(*kv::find_data_command(args[0]), args);
  for (const BytesView key : keys) {
    large_value_bytes_ =
        std::max<std::size_t>(large_value_bytes_, state->value_bytes(client_.database, key));
  }
  return is_whole && state->are_short_collections(client_.database, keys) ? 1 : info.values;
}

// A script asks in the client's name, on all nodes.
kv::Asker Session::asker() const {
  return {.user = client_.rights == nullptr ? BytesView() : BytesView(client_.user),
          .database = transaction_.selected().value_or(client_.database),
          .returns_pops = context_.options.return_pops,
          .logged_user = client_.user == kv::kDefaultUser ? BytesView() : BytesView(client_.user)};
}

void Session::queue_data(Args args) {
  Bytes encoded;
  const auto info = kv::encode_request(args, context_.options.limits, encoded, asker());
  if (!info) {
    // What its arguments say is wrong is told by EXEC, in its place; the others are applied.
    if (info.error().code == ErrorCode::kInvalidArgument) {
      return queue_reply(kv::Reply::error(info.error().context));
    }
    transaction_.refuse();
    return reply_error(info.error().context);
  }
  if (info->of_node) {
    transaction_.refuse();
    return reply(forbidden_in_transaction(kv::find_data_command(args[0])->name));
  }
  if (const auto error = refusal(true, slot_of(info->key))) {
    transaction_.refuse();
    return reply_error(*error);
  }
  transaction_.queue(std::move(encoded));
  if (client_.tracks) note_held_keys(args, *info);
  confirm_queued();
}

// It runs at once, so it changes nothing.
void Session::queue_local(const LocalCommand& command, Args args) {
  Answer given = command.answer({args, client_, context_});
  kv::Reply answer = std::holds_alternative<LogRequest>(given)
                         ? forbidden_in_transaction(full_name(command, args[1]))
                         : std::get<kv::Reply>(std::move(given));
  if (!answer.is_error()) return queue_reply(std::move(answer));
  transaction_.refuse();
  reply(answer);
}

void Session::queue_reply(kv::Reply answer) {
  transaction_.queue_local(std::move(answer));
  confirm_queued();
}

void Session::confirm_queued() {
  const kv::Limits& limits = context_.options.limits;
  if (transaction_.request_bytes() <= limits.max_request_bytes) {
    return reply(kv::Reply::simple("QUEUED"));
  }
  transaction_.refuse();
  reply_error(kv::request_too_large(limits));
}

std::optional<std::string> Session::refusal(bool linearizable, std::uint16_t slot) const {
  const NodeView& view = context_.view;
  if (!serves(view.phase())) return not_serving_error(view);
  if (!linearizable || context_.options.follower_mode == settings::FollowerMode::kProxy)
    return std::nullopt;
  // Without a known leader the command waits for one inside the replica.
  if (view.leads() || view.leader() == context_.options.id || view.leader() == kNoNode) {
    return std::nullopt;
  }
  return not_leader_error(view, slot);
}

std::uint16_t Session::slot_of(BytesView key) const {
  // Only a redirection names the slot.
  if (context_.options.follower_mode != settings::FollowerMode::kRedirect || key.empty()) return 0;
  return hash_slot(key);
}

// EXEC would not notice that a value was older than the revision that WATCH found.
Mode Session::read_mode() const {
  return client_.readonly && transaction_.watched().empty() ? Mode::kLocalRead : Mode::kRead;
}

// As a connection begins, and after RESET.
void Session::become_default() {
  AccessControl& access = context_.access;
  client_.authenticated = access.is_open();
  client_.rights = access.rights_of(kv::kDefaultUser);
  if (client_.authenticated && !access.confirmed()) client_.assumed_users = access.users();
}

// AUTH, RESET and CONFIG SET change the limits, starting with the next command.
void Session::apply_limits() {
  const std::size_t limit = client_.authenticated ? context_.options.limits.max_request_bytes : 0;
  if (limit == parser_limit_ || !parser_.is_between_commands()) return;
  parser_limit_ = limit;
  parser_.set_limits(client_.authenticated ? limits_after_auth(context_.options)
                                           : limits_before_auth(context_.options.client_limits));
}

}  // namespace kvcluster::session
