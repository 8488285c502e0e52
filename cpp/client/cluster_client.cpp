#include "client/cluster_client.hpp"

#include <fmt/format.h>

#include <random>
#include <thread>
#include <utility>

#include "client/error_meaning.hpp"
#include "kv/error_line.hpp"

namespace kvcluster::client {
namespace {

Instant now() {
  return Instant(std::chrono::duration_cast<Duration>(Clock::now().time_since_epoch()));
}

// What a connection begins with; empty: nothing. In TLS there is something in any case: whether the
// node takes this client's certificate it says only afterwards (RFC 8446, 2), and a write that is
// sent before has an unknown outcome.
std::vector<std::string> greeting_of(const Options& options) {
  const bool logs_in = !options.username.empty() || !options.password.empty();
  const std::string user = options.username.empty() ? "default" : options.username;
  if (!options.resp3) {
    if (!options.username.empty()) return {"AUTH", user, options.password};
    if (!options.password.empty()) return {"AUTH", options.password};
    if (options.tls) return {"PING"};
    return {};
  }
  std::vector<std::string> greeting{"HELLO", "3"};
  if (logs_in) greeting.insert(greeting.end(), {"AUTH", user, options.password});
  return greeting;
}

}  // namespace

ClusterClient::ClusterClient(Options options)
    : options_(std::move(options)), directory_(options_.nodes), random_(std::random_device{}()) {}

Connection* ClusterClient::last_connection() {
  const auto open = connections_.find(directory_.current());
  return open == connections_.end() ? nullptr : &open->second;
}

void ClusterClient::leave_node() {
  connections_.erase(directory_.current());
  directory_.failed();
}

Result<kv::Reply> ClusterClient::open(Deadline deadline) {
  const Address& address = directory_.current();
  auto opened = Connection::open(address, deadline, options_.tls.get());
  if (!opened) return std::unexpected(opened.error());
  if (const auto greeting = greeting_of(options_); !greeting.empty()) {
    auto reply = opened->call(greeting, deadline);
    // The command itself has not been sent: whatever went wrong, it is certainly not applied.
    if (!reply) return fail(ErrorCode::kUnavailable, reply.error().context);
    if (const auto* error = std::get_if<kv::ErrorReply>(&reply->value)) {
      if (meaning_of(error->text) == Meaning::kNothingTaken) return reply;
      return fail(ErrorCode::kUnavailable, fmt::format("{}: {}", address.text(), error->text));
    }
  }
  connections_.emplace(address, std::move(*opened));
  return kv::Reply::ok();
}

Status ClusterClient::connect() {
  if (auto greeted = open(Clock::now() + options_.patience.attempt); !greeted) {
    return std::unexpected(std::move(greeted).error());
  }
  return {};
}

Result<kv::Reply> ClusterClient::ask(const std::vector<std::string>& args, Ask times) {
  const Deadline begin = Clock::now();
  if (last_connection() == nullptr) {
    auto greeted = open(begin + times.connect);
    if (!greeted || greeted->is_error()) return greeted;
  }
  auto reply = last_connection()->call(args, begin + times.answer);
  // A node that has no room for another connection answers its first command so, and closes it.
  const bool is_full = reply == kv::Reply::error(std::string(kv::kTooManyClients));
  if (!reply || is_full) connections_.erase(directory_.current());
  if (!is_full) return reply;
  return fail(ErrorCode::kUnavailable,
              fmt::format("{}: {}", directory_.current().text(), kv::kTooManyClients));
}

Result<kv::Reply> ClusterClient::call(const std::vector<std::string>& args, CommandKind kind) {
  std::size_t bytes = 0;
  for (const std::string& word : args) bytes += word.size();
  RetriedCall call(kind, bytes, options_.patience, directory_, now());
  while (true) {
    auto step = call.next(now());
    if (auto* const result = std::get_if<Result<kv::Reply>>(&step)) return std::move(*result);
    if (const auto* const pause = std::get_if<Pause>(&step)) {
      const auto longest = static_cast<std::uint64_t>(pause->longest.count());
      std::this_thread::sleep_for(Duration(random_.between(longest / 2, longest)));
      continue;
    }
    auto reply = ask(args, std::get<Ask>(step));
    if (reply) {
      call.answered(std::move(*reply), now());
    } else {
      call.lost(reply.error().context, reply.error().code != ErrorCode::kUnavailable, now());
    }
  }
}

}  // namespace kvcluster::client
