// Accepts connections on a list of sockets, which share all limits. The first bytes of a connection
// identify it as a peer or a client, so one port can serve both.
//
// Clients, peers and pending (not yet classified) connections have separate limits. The oldest
// pending connection is evicted when needed, so idle connections cannot lock out a peer. Some file
// descriptors are reserved for the rest of the process, which needs them to write the WAL. If
// descriptors run out anyway, accepting pauses and resumes automatically.
//
// A proxy must be able to probe a node that is full or requires TLS. Its plaintext link
// (wire/link.hpp) is therefore admitted, and the handler decides about each channel.
//
// Thread-safety: use only on the io_context thread.
#pragma once

#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "net/ip_address.hpp"
#include "net/peer_tls.hpp"
#include "net/stream.hpp"
#include "net/tls_handshakes.hpp"

namespace kvcluster::net {

// Counts one connection toward its limit while the permit exists. Keep it as long as the socket.
class ConnectionPermit {
 public:
  ConnectionPermit() = default;
  explicit ConnectionPermit(std::shared_ptr<std::size_t> open) : open_(std::move(open)) {
    ++*open_;
  }
  ConnectionPermit(ConnectionPermit&&) = default;
  ConnectionPermit& operator=(ConnectionPermit&& other) noexcept {
    open_.swap(other.open_);
    return *this;
  }
  ~ConnectionPermit() {
    if (open_) --*open_;
  }

 private:
  std::shared_ptr<std::size_t> open_;
};

// An accepted connection that has been classified as a client or a peer.
struct Incoming {
  Stream stream;     // non-blocking, with TCP_NODELAY and close-on-exec
  Bytes read_ahead;  // bytes that were read to classify the connection
  ConnectionPermit permit;
  // "127.0.0.1:41234". Both ends of a Unix socket have its path and port 0.
  std::string remote;
  std::string local;
  // Set for a link that may only probe. It is the error for each of its clients.
  BytesView denial{};
};

struct ListenerOptions {
  // Each port is opened on each host. Port 0 picks a free port.
  std::vector<ListenHost> hosts{ListenHost{.name = "127.0.0.1"}};
  std::optional<std::uint16_t> port = 0;
  std::optional<std::uint16_t> tls_port{};  // requires TLS even without `client_tls.required`
  // A Unix socket, which serves only plaintext clients. See listen_on_path().
  std::string socket_path{};
  std::uint32_t socket_mode = 0;
  std::size_t max_clients = 10'000;
  std::size_t max_peers = 64;
  std::size_t max_pending = 1024;
  // File descriptors reserved for peers and the rest of the process. Capped at half of the limit.
  std::size_t reserved_descriptors = 256;
  // After this time, a silent connection is treated as a client, because Redis clients may stay
  // silent. A connection that has sent too little to be classified is closed.
  Duration first_bytes_timeout = std::chrono::seconds(1);
  // The minimum of that time on a port that requires TLS, where a silent client is refused.
  Duration tls_first_bytes_timeout{};
  int backlog = 511;
  // Authenticates peers unless null. With `plain_peers`, unauthenticated peers are also accepted.
  std::shared_ptr<const PeerTls> tls{};
  bool plain_peers = false;
  ClientTlsOptions client_tls{};
};

// If `client` or `peer` is empty, connections of that kind are rejected with an error message.
struct ListenerHandlers {
  std::function<void(Incoming)> client;
  std::function<void(Incoming)> peer;
  // Returns true if the limit is reached by clients that this listener has not admitted.
  std::function<bool()> is_full{};
  // Called when a client connects from `remote` ("10.0.0.7:41234") at the connection limit. Returns
  // true if it closed another connection. If it is unset or returns false, the client is rejected.
  std::function<bool(const std::string& remote)> evict_for{};
  // Returns the error with which to reject a TCP client, or an empty string to admit it.
  std::function<BytesView(const std::string& remote)> denial_for{};
};

struct ListenerCounters {
  std::uint64_t accepted = 0;
  std::uint64_t refused = 0;          // over a limit, or of a kind that this port does not serve
  std::uint64_t pending_dropped = 0;  // timed out or evicted before classification
  std::uint64_t accept_errors = 0;
};

class Listener {
 public:
  // Binds and listens. Connections are accepted while the io_context runs.
  // Errors: kBusy (the port is in use), kInvalidArgument (unknown address), kIo.
  [[nodiscard]] static Result<std::unique_ptr<Listener>> open(asio::io_context& io,
                                                              const ListenerOptions& options,
                                                              ListenerHandlers handlers);
  // Closes the sockets and all pending connections. Connections passed to a handler stay open.
  ~Listener();
  Listener(const Listener&) = delete;
  Listener& operator=(const Listener&) = delete;

  // Does not affect existing connections.
  void set_max_clients(std::size_t clients);

  // Returns the first bound address, in the order of `port`, `tls_port` and `socket_path`.
  [[nodiscard]] const Endpoint& address() const;
  // Returns the bound `tls_port`.
  [[nodiscard]] std::optional<std::uint16_t> tls_port() const;
  // Returns true if all bound addresses are loopback addresses or Unix sockets.
  [[nodiscard]] bool is_local_only() const;
  // Returns all bound addresses, such as "127.0.0.1:6379 127.0.0.1:6380/tls /run/redis.sock".
  [[nodiscard]] std::string describe() const;
  [[nodiscard]] const ListenerCounters& counters() const;
  [[nodiscard]] std::size_t open_clients() const;
  [[nodiscard]] std::size_t open_peers() const;

 private:
  struct Impl;
  explicit Listener(std::shared_ptr<Impl> impl);
  std::shared_ptr<Impl> impl_;
};

}  // namespace kvcluster::net
