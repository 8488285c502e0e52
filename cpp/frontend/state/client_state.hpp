// The settings and protocol state of one client connection.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/digest.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "frontend/state/client_subscriptions.hpp"
#include "frontend/state/close_reason.hpp"
#include "frontend/state/transaction.hpp"
#include "frontend/stats/limit_hits.hpp"
#include "kv/acl/users.hpp"
#include "kv/commands/acl/user_permissions.hpp"
#include "kv/state/databases.hpp"
#include "node/checkpoint/exports.hpp"
#include "wire/resp_encoder.hpp"

namespace kvcluster::frontend {

// CLIENT REPLY. Messages and other pushes are sent in any mode.
enum class ReplyMode : std::uint8_t { kOn, kOff, kSkipNext, kSkipThis };

// SLOWLOG and ACL LOG entries outlive the connection, so client-supplied names are truncated.
inline constexpr std::size_t kMaxLoggedNameBytes = 1024;

// A node that cannot serve keeps a Redis client for this long. The client can then log in and ask
// for INFO, and does not reconnect in a tight loop.
inline constexpr Duration kUnavailableGrace = std::chrono::seconds(1);

// Client names must be printable and contain no spaces, which separate the fields of CLIENT INFO.
[[nodiscard]] inline bool valid_name(BytesView name) {
  return std::ranges::all_of(name, [](char c) { return c > ' ' && c < 0x7F; });
}

// The state of `redis-cli --rdb`. See clients/rdb_transfers.hpp.
struct RdbRequest {
  bool accepts_delimiter = false;        // REPLCONF CAPA EOF
  bool is_rdb_only = false;              // REPLCONF RDB-ONLY 1
  std::shared_ptr<node::Export> source;  // set by SYNC
  std::uint64_t reply_id = 0;            // of SYNC
};

// What a proxy's stream has in addition to a connection. RESET keeps it.
struct StreamTraits {
  // The clients that have named this one in CLIENT TRACKING REDIRECT.
  enum class Redirectors : std::uint8_t { kNone, kOfSameProxy, kOthers };

  Bytes proxy;
  std::uint64_t number = 0;
  std::uint64_t epoch = 0;
  bool moves_listeners = false;  // both its proxy and the cluster's feature level allow that
  Redirectors redirectors = Redirectors::kNone;
};

struct ClientState {
  // Closes the connection after its last reply. This cannot be undone, and the first reason counts.
  void close(CloseReason reason) { close_reason_ = close_reason_.value_or(reason); }
  [[nodiscard]] bool is_closing() const { return close_reason_.has_value(); }
  [[nodiscard]] std::optional<CloseReason> close_reason() const { return close_reason_; }
  [[nodiscard]] bool is_paused() const { return paused_until != Instant{}; }
  // Returns true if the client takes this node for a single Redis.
  [[nodiscard]] bool is_plain_redis() const { return !understands_kv_errors && !chooses_node; }
  // The time from which an outage counts as a delay of throttled input. A client that is still
  // there two seconds after an outage has not given up. A bulk load may half-close minutes later.
  [[nodiscard]] Instant input_pending_since(Instant now) const {
    return std::max(throttled_since, now - std::chrono::seconds(2));
  }
  // Describes a limit that this connection has hit.
  [[nodiscard]] LimitHit hit(LimitKind limit, BytesView detail, BytesView command = {}) const {
    return {limit, detail, address, authenticated ? BytesView(user) : BytesView(), command};
  }

  std::uint64_t id = 0;        // of the connection
  std::int64_t client_id = 0;  // as CLIENT ID shows it; see ClientIds
  std::string address;         // remote host:port
  Instant connected_at;
  Instant last_used;
  Instant throttled_since = Instant::max();  // since when some input has waited to be parsed
  BytesView last_command = "NULL";           // "get", "client|list"

  wire::RespVersion version = wire::RespVersion::kResp2;  // HELLO
  kv::Database database = 0;                              // SELECT
  bool authenticated = false;
  Bytes user = Bytes(kv::kDefaultUser);
  std::shared_ptr<const kv::UserPermissions> permissions;  // nullptr: the unrestricted default user
  Index user_revision;  // kv::User::revision() of the user that `permissions` come from
  // Whether the credentials are known to have been valid at or after the login. Until then, every
  // request checks that they have not changed.
  bool login_confirmed = false;
  std::uint64_t first_reply = 0;   // the reply number of the first command under this login
  bool is_stream = false;          // of a proxy, which repeats the login after a move
  bool is_proxy_stopping = false;  // its worker could not record another job
  std::optional<Bytes> password;   // of the login, kept only for a stream
  std::string name;                // CLIENT SETNAME
  std::string library_name;
  std::string library_version;
  StreamTraits stream;

  ReplyMode reply_mode = ReplyMode::kOn;
  ClientSubscriptions subscribed;
  bool tracking_enabled = false;  // CLIENT TRACKING; see KeyWatches
  bool readonly = false;          // READONLY: serve reads from local state
  Index min_index;                // KV.MININDEX: local reads wait for this index
  Index last_write;               // the log index that WAIT refers to

  std::pair<Index, Digest> log_proof;  // KV.BACKUP LOG: a checksum that is yet to be sent
  RdbRequest rdb;

  // Set by the first KV.* command. See reply/client_errors.hpp and replica::ClientWait.
  bool understands_kv_errors = false;
  bool chooses_node = false;  // has sent READONLY or SENTINEL

  bool no_evict = false;  // CLIENT NO-EVICT: evicted last under memory pressure
  bool no_touch = false;  // CLIENT NO-TOUCH, which has no effect

  Transaction transaction;
  Instant paused_until;       // see Pause::kTimer
  std::string local_address;  // host:port, or path:0 for a Unix socket

 private:
  std::optional<CloseReason> close_reason_;
};

}  // namespace kvcluster::frontend
