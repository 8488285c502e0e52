#include "client/cluster_client.hpp"

#include <fmt/format.h>

#include <random>
#include <thread>
#include <utility>

#include "client/error_kind.hpp"

namespace kvcluster::client {
namespace {

Instant now() {
  return Instant(std::chrono::duration_cast<Duration>(Clock::now().time_since_epoch()));
}

// Returns the command that logs in and selects the protocol, or an empty list if none is needed.
std::vector<std::string> handshake_command(const Options& options) {
  const bool has_credentials = !options.username.empty() || !options.password.empty();
  const std::string user = options.username.empty() ? "default" : options.username;
  if (!options.resp3) {
    if (!options.username.empty()) return {"AUTH", user, options.password};
    if (!options.password.empty()) return {"AUTH", options.password};
    return {};
  }
  std::vector<std::string> command{"HELLO", "3"};
  if (has_credentials) command.insert(command.end(), {"AUTH", user, options.password});
  return command;
}

// Returns the error reply if it ends the call. Errors: kUnavailable otherwise.
Result<kv::Reply> handshake_error(const Address& address, const std::string& error) {
  if (is_final_in_handshake(error)) return kv::Reply::error(error);
  return fail(ErrorCode::kUnavailable, fmt::format("{}: {}", address.text(), error));
}

// Asks the node for early errors in an outage. The reply also proves that the node has admitted the
// connection. Under TLS, it rejects a client certificate only after the client has finished its
// handshake (RFC 8446, 2), and a write sent before that would have an unknown outcome.
// Returns OK, or the error with which the node refuses this client. Errors: kUnavailable.
Result<kv::Reply> introduce(Connection& connection, const Address& address, Deadline deadline) {
  auto reply = connection.call({"KV.HELLO"}, deadline);
  if (!reply) return fail(ErrorCode::kUnavailable, reply.error().context);
  const auto* const error = std::get_if<kv::ErrorReply>(&reply->value);
  if (error == nullptr) return kv::Reply::ok();
  return handshake_error(address, error->text);
}

}  // namespace

ClusterClient::ClusterClient(Options options)
    : options_(std::move(options)), directory_(options_.nodes), random_(std::random_device{}()) {}

Result<kv::Reply> ClusterClient::open(Deadline deadline) {
  const Address& address = directory_.current();
  auto opened = Connection::open(address, deadline, options_.tls.get());
  if (!opened) return std::unexpected(opened.error());
  if (auto reply = introduce(*opened, address, deadline); !reply || reply->is_error()) return reply;
  if (const auto command = handshake_command(options_); !command.empty()) {
    auto reply = opened->call(command, deadline);
    // The caller's command has not been sent, so it cannot have been applied.
    if (!reply) return fail(ErrorCode::kUnavailable, reply.error().context);
    if (const auto* error = std::get_if<kv::ErrorReply>(&reply->value))
      return handshake_error(address, error->text);
  }
  connections_.emplace(address, std::move(*opened));
  return kv::Reply::ok();
}

Status ClusterClient::connect() {
  if (auto handshake = open(Clock::now() + options_.timeouts.attempt); !handshake) {
    return std::unexpected(std::move(handshake).error());
  }
  return {};
}

void ClusterClient::call_once(const std::vector<std::string>& args, Attempt attempt,
                              RetriedCall& call) {
  const Deadline begin = Clock::now();
  if (!connections_.contains(directory_.current())) {
    auto handshake = open(begin + attempt.connect_timeout);
    if (!handshake) return call.on_connection_error(handshake.error().context, false, now());
    if (handshake->is_error()) return call.on_handshake_error(std::move(*handshake));
  }
  auto reply = connections_.at(directory_.current()).call(args, begin + attempt.total_timeout);
  if (reply) return call.on_reply(std::move(*reply), now());
  connections_.erase(directory_.current());
  call.on_connection_error(reply.error().context, reply.error().code != ErrorCode::kUnavailable,
                           now());
}

Result<kv::Reply> ClusterClient::call(const std::vector<std::string>& args, CommandKind kind) {
  std::size_t bytes = 0;
  for (const std::string& arg : args) bytes += arg.size();
  RetriedCall call(kind, bytes, options_.timeouts, directory_, now());
  while (true) {
    auto step = call.next(now());
    if (auto* const result = std::get_if<Result<kv::Reply>>(&step)) return std::move(*result);
    if (const auto* const pause = std::get_if<Pause>(&step)) {
      const auto max_delay = static_cast<std::uint64_t>(pause->max_delay.count());
      std::this_thread::sleep_for(Duration(random_.between(max_delay / 2, max_delay)));
      continue;
    }
    call_once(args, std::get<Attempt>(step), call);
  }
}

}  // namespace kvcluster::client
