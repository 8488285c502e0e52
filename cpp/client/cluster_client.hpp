// A blocking cluster client. It stays with one node while that node responds, follows redirects to
// the leader, and retries according to client/retry_policy.hpp.
//
// Thread-safety: not thread-safe.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/random.hpp"
#include "base/result.hpp"
#include "client/address.hpp"
#include "client/connection.hpp"
#include "client/directory.hpp"
#include "client/retry_policy.hpp"
#include "kv/reply.hpp"

namespace kvcluster::client {

struct Options {
  std::vector<Address> nodes;  // at least one; more are learned from redirections
  Timeouts timeouts;
  std::string username;                         // empty for the `default` user
  std::string password;                         // AUTH is skipped if both are empty
  std::shared_ptr<const net::ClientTls> tls{};  // null disables TLS
  bool resp3 = false;                           // use RESP3, which has a native map type
};

class ClusterClient {
 public:
  // Requires: options.nodes is not empty.
  explicit ClusterClient(Options options);

  // Returns the reply to the command, which may be an error reply such as WRONGTYPE.
  // Errors: kUnavailable if the command was not applied, kTimeout if its outcome is unknown.
  [[nodiscard]] Result<kv::Reply> call(const std::vector<std::string>& args, CommandKind kind);

  // Makes a single attempt to connect to the first node. Errors: kUnavailable.
  [[nodiscard]] Status connect();

 private:
  // Makes one attempt, and reports its outcome to `call`.
  void call_once(const std::vector<std::string>& args, Attempt attempt, RetriedCall& call);
  // Connects and sends the handshake command. An error that ends the call is returned as a reply.
  // Any other error reply is treated as a connection failure.
  [[nodiscard]] Result<kv::Reply> open(Deadline deadline);

  Options options_;
  Directory directory_;
  std::map<Address, Connection> connections_;
  Random random_;  // for the backoff jitter
};

}  // namespace kvcluster::client
