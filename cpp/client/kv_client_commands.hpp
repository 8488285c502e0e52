// The subcommands of kv_client. Each translates its arguments into one RESP command.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/reply_text.hpp"
#include "client/retry_policy.hpp"

namespace CLI {  // NOLINT(readability-identifier-naming): CLI11's namespace
class App;
}  // namespace CLI

namespace kvcluster::client {

struct ParsedCommand {
  std::vector<std::string> args;  // the command name and its arguments
  CommandKind kind = CommandKind::kRead;
  Shape shape = Shape::kPlain;
  bool zero_is_not_found = false;  // for commands that return a count, such as DEL and EXISTS

  [[nodiscard]] bool is_write() const { return kind != CommandKind::kRead; }
};

// Adds all subcommands to `app`. Parsing stores the selected subcommand in `request`.
void add_commands(CLI::App& app, ParsedCommand& request);

// A client ID and sequence number. They let the cluster deduplicate retries of a write.
struct Session {
  std::string client_id;
  std::uint64_t sequence = 0;
};

// Wraps `request` in KV.ONCE. Requires: request.is_write().
[[nodiscard]] ParsedCommand in_session(const Session& session, ParsedCommand request);

// Returns true if the reply is nil, or if it is 0 and request.zero_is_not_found is set.
[[nodiscard]] bool is_not_found(const ParsedCommand& request, const kv::Reply& reply);

}  // namespace kvcluster::client
