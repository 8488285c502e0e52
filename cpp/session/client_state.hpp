// What a node knows of one connected client.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "kv/databases.hpp"
#include "kv/users.hpp"
#include "session/subscriptions.hpp"
#include "wire/resp_encoder.hpp"

namespace kvcluster::kv {
class UserRights;
}

namespace kvcluster::session {

class Session;  // NOLINT(bugprone-forward-declaration-namespace): that of kv is a client's memory

// Whether a handler needs to know the newest state of the cluster.
enum class CatchUp : std::uint8_t {
  kNone,
  kWanted,  // it is to be run again when they are here
  kHere,    // as far as could be had
};

// CLIENT REPLY. Messages and other pushes are sent in any mode.
enum class ReplyMode : std::uint8_t { kOn, kOff, kSkipNext, kSkipThis };

// SLOWLOG and ACL LOG outlive a connection, so they truncate the names that a client chose.
inline constexpr std::size_t kMaxLoggedNameBytes = 1024;

struct ClientState {
  std::uint64_t id = 0;
  const Session* session = nullptr;  // which has this state
  std::string address;               // host:port of the client's end
  Instant since;
  Instant last_used;
  BytesView last_command = "NULL";  // "get", "client|list"

  wire::RespVersion version = wire::RespVersion::kResp2;  // HELLO
  kv::Database database = 0;                              // SELECT
  bool authenticated = false;
  Bytes user = Bytes(kv::kDefaultUser);
  std::shared_ptr<const kv::UserRights> rights;      // nullptr: `default`, who may do everything
  std::shared_ptr<const kv::UserMap> assumed_users;  // he logged in by these, which may be old
  CatchUp catch_up = CatchUp::kNone;
  std::string name;  // CLIENT SETNAME
  std::string library_name;
  std::string library_version;

  ReplyMode replies = ReplyMode::kOn;
  Subscribed subscribed;
  bool tracks = false;    // CLIENT TRACKING: key_watches has the rest
  bool readonly = false;  // READONLY: reads see this node's own state
  Index min_index;        // KV.MININDEX: they wait until it is applied

  bool knows_outcomes = false;  // it has sent a KV command: see client_errors.hpp

  bool no_evict = false;  // CLIENT NO-EVICT: closed after all others when memory runs short
  bool no_touch = false;  // CLIENT NO-TOUCH: reads leave no trace anyway

  bool in_transaction = false;  // between MULTI and EXEC
  Instant held_until;           // nothing is read before
  bool closing = false;         // no further command is read; closed once all replies are sent
};

}  // namespace kvcluster::session
