#include "script/lua_engine.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "kv/acl/users.hpp"
#include "kv/codec/script_trace.hpp"
#include "kv/commands/acl/user_permissions.hpp"
#include "kv/commands/command_table.hpp"
#include "script/interpreter_cache.hpp"

namespace kvcluster::script {
namespace {

using kv::Command;

// Used only for arity and permission checks. The frontend has the documented definitions.
constexpr Command kConnectionCommands[] = {
    {"echo", "message", Command::kFast, "connection", {}},
    {"ping", "[message]", Command::kFast, "connection", {}},
    {"pubsub", kv::kPubsubSyntax, 0, "pubsub", {}},
    {"select", "index", Command::kFast, "connection", {}},
    {"time", "", Command::kFast, "server", {}},
};

// Redis commands that are specific to one connection or node.
constexpr BytesView kForbiddenCommands[] = {
    "acl",  "auth",  "client", "cluster", "command", "config",  "discard", "exec",    "hello",
    "info", "multi", "quit",   "reset",   "role",    "unwatch", "wait",    "waitaof", "watch"};

Reply unknown_in_script() { return Reply::error("ERR Unknown Redis command called from script"); }

Reply not_allowed_in_script() {
  return Reply::error("ERR This Redis command is not allowed from script");
}

Reply wrong_arity_in_script() {
  return Reply::error("ERR Wrong number of args calling Redis command from script");
}

const Command* find_connection_command(BytesView name) {
  for (const Command& command : kConnectionCommands) {
    if (kv::equals_ignoring_case(name, command.name)) return &command;
  }
  return nullptr;
}

bool is_forbidden_in_script(BytesView name) {
  return std::ranges::any_of(kForbiddenCommands, [name](BytesView other) {
    return kv::equals_ignoring_case(name, other);
  });
}

// Runs each command of a script as if its user had sent it.
class CommandRunner final : public ScriptHost {
 public:
  // `writing` is nullptr for a read-only script, and `permissions` for an unrestricted user.
  CommandRunner(const kv::ReadContext& reading, const kv::WriteContext* writing,
                const kv::UserPermissions* permissions, const kv::SubscriberView* subscribers,
                const LuaEngine::Clock& clock, kv::ScriptTracer& tracer, BytesView disabled)
      : reading_(reading),
        writing_(writing),
        permissions_(permissions),
        subscribers_(subscribers),
        clock_(clock),
        tracer_(tracer),
        disabled_(disabled) {}

  Reply call(std::span<const BytesView> args) override {
    const BytesView name = args[0];
    if (kv::is_listed(name, disabled_)) return unknown_in_script();
    if (const auto* const command = kv::find_data_command(name))
      return run_data_command(*command, args);
    if (const auto* const command = find_connection_command(name))
      return run_connection_command(*command, args);
    return is_forbidden_in_script(name) ? not_allowed_in_script() : unknown_in_script();
  }

  Reply acl_check_cmd(std::span<const BytesView> args) override {
    const Command* command = kv::find_data_command(args[0]);
    if (command == nullptr) command = find_connection_command(args[0]);
    if (permissions_ == nullptr && (command != nullptr || is_forbidden_in_script(args[0])))
      return Reply::integer(1);
    if (command == nullptr || !command->accepts_arity(args.size())) {
      return Reply::error("ERR Invalid command passed to redis.acl_check_cmd()");
    }
    return Reply::integer(permission_error(*command, args) ? 0 : 1);
  }

 private:
  Reply run_connection_command(const Command& command, std::span<const BytesView> args) {
    if (!command.accepts_arity(args.size())) return wrong_arity_in_script();
    if (const auto denial = permission_error(command, args)) return Reply::error(*denial);
    tracer_.add(command.has(kv::Command::kReadonly), caller_.database, args);
    if (command.name == "select") return select(args[1]);
    if (command.name == "pubsub") return pubsub(args);
    if (command.name == "time") return time();
    if (args.size() > 2) return Reply::error(kv::wrong_arity(command.name).error().context);
    return args.size() == 1 ? Reply::simple("PONG") : Reply::bulk(args[1]);
  }

  Reply run_data_command(const kv::DataCommand& command, std::span<const BytesView> args) {
    if (!command.accepts_arity(args.size())) return wrong_arity_in_script();
    if (command.is_wrapper() || command.has(Command::kNodeLocal | Command::kAdmin) ||
        command.group == "scripting") {
      return not_allowed_in_script();
    }
    if (const auto denial = permission_error(command, args)) return Reply::error(*denial);
    tracer_.add(command.has(kv::Command::kReadonly), caller_.database, args);
    kv::Call parse_call{.name = command.name, .args = args, .caller = caller_};
    kv::Request request;
    const Status parsed = parse_request(command, parse_call, request);
    if (!parsed) return Reply::error(parsed.error());

    const kv::OperationSpec& operation = *find_operation(request.operation);
    if (operation.write != nullptr && writing_ == nullptr) {
      return Reply::error("ERR Write commands are not allowed from read-only scripts.");
    }
    if (operation.level != nullptr && operation.level(request) > reading_.keyspace.level())
      return kv::level_error(operation.level(request));
    // Clear the numbers that the log does not store, so that followers run the same request.
    std::ranges::fill(std::span(request.numbers).subspan(operation.number_count), 0);
    if (operation.write == nullptr) return call_handler(reading_, request);
    Reply reply = call_handler(kv::WriteContext(*writing_), request);
    if (request.operation != kv::Operation::kPublish || subscribers_ == nullptr) return reply;
    return Reply::integer(subscribers_->count_receivers(
        request.args[0], request.has(kv::flag::kSharded), reading_.meter()));
  }

  [[nodiscard]] Reply pubsub(std::span<const BytesView> args) const {
    if (subscribers_ == nullptr) return not_allowed_in_script();
    Meter& meter = reading_.meter();
    const std::size_t charged = meter.charged();
    Reply reply = subscribers_->run_pubsub(args, meter);
    meter.end_command(charged, reply);
    return reply;
  }

  // The selection lasts until the script ends.
  Reply select(BytesView index) {
    const auto database = kv::parse_database(index);
    if (!database) return Reply::error(database.error());
    caller_.database = *database;
    return Reply::ok();
  }

  std::optional<Bytes> permission_error(const Command& command,
                                        std::span<const BytesView> args) const {
    if (permissions_ == nullptr) return std::nullopt;
    const auto denial = permissions_->check(command, args, reading_.meter());
    // A connection filters these replies by the user's key patterns, but a script would not.
    const bool lists_keys = command.name == "keys" || command.name == "scan";
    if (!denial && (!lists_keys || permissions_->can_see_all_keys())) return std::nullopt;
    if (denial && denial->reason == kv::AccessDenial::Reason::kCommand) {
      return "ERR The user executing the script can't run this command or subcommand";
    }
    if (denial && denial->reason == kv::AccessDenial::Reason::kChannel) {
      return "ERR The user executing the script can't publish to the channel mentioned in the "
             "command";
    }
    return "ERR The user executing the script can't access at least one of the keys mentioned in "
           "the command arguments";
  }

  // As in Redis, the time does not advance during a script.
  Reply time() {
    constexpr std::uint64_t kSecond = 1'000'000;
    if (!time_us_) time_us_ = clock_ ? clock_(reading_.ttl_now) : 1000 * reading_.ttl_now;
    const std::uint64_t unix_us = *time_us_ + 1000 * static_cast<WallMillis>(reading_.wall_offset);
    return Reply::array({Reply::bulk(std::to_string(unix_us / kSecond)),
                         Reply::bulk(std::to_string(unix_us % kSecond))});
  }

  const kv::ReadContext& reading_;
  const kv::WriteContext* writing_;
  const kv::UserPermissions* permissions_;
  const kv::SubscriberView* subscribers_;
  const LuaEngine::Clock& clock_;
  kv::ScriptTracer& tracer_;
  BytesView disabled_;
  std::optional<std::uint64_t> time_us_;
  kv::Caller caller_{.database = reading_.database};
};

}  // namespace

Result<Reply> LuaEngine::run(const kv::Program& program, const kv::ScriptRequest& request,
                             const kv::ReadContext& reading, const kv::WriteContext* writing) {
  const BytesView user = request.user;
  kv::ScriptTracer tracer(request.trace_flags);
  CommandRunner host(reading, writing,
                     user.empty() ? nullptr : &permissions_for(reading.users.all(), user),
                     subscribers_, clock_, tracer, disabled_);
  const ScriptCall call{.name = program.name,
                        .keys = request.keys,
                        .arguments = request.arguments,
                        .seed = make_random(reading).next()};
  Meter& meter = reading.meter();
  const auto load = [&](Interpreter& interpreter) -> Status {
    const auto source = program.source();
    KV_TRY(source);
    if (program.kind == kv::Program::Kind::kScript) return interpreter.load_script(*source, meter);
    KV_TRY(interpreter.load_library(*source, meter));
    return {};
  };
  return interpreters_.with_interpreter(user, program.id, load, [&](Interpreter& interpreter) {
    return tracer.attach_to(interpreter.run(call, host, meter));
  });
}

Status LuaEngine::check_script(BytesView source, Meter& meter) {
  return Interpreter().load_script(source, meter);
}

Result<std::vector<kv::LibraryFunction>> LuaEngine::check_library(BytesView source, Meter& meter) {
  return Interpreter().load_library(source, meter);
}

const kv::UserPermissions& LuaEngine::permissions_for(
    const std::shared_ptr<const kv::UserMap>& users, BytesView name) {
  if (users_ != users) permissions_.clear();
  users_ = users;
  if (const auto cached = permissions_.find(name); cached != permissions_.end())
    return cached->second;
  std::vector<const Command*> commands(kv::data_commands().begin(), kv::data_commands().end());
  for (const Command& command : kConnectionCommands) commands.push_back(&command);
  return permissions_.try_emplace(Bytes(name), users->at(Bytes(name)).selectors, commands)
      .first->second;
}

}  // namespace kvcluster::script
