// The outgoing connection to one peer, which reconnects automatically. Links are unidirectional: a
// node sends on the connections that it dials and receives on those it accepts (inbound_link.hpp).
//
// Delivery is best effort, because Raft retransmits. If the peer is disconnected or too slow,
// send() drops the message, counts it and returns false, so memory stays bounded. Messages queued
// for one connection are never sent on the next.
//
// TCP doubles its wait after each retransmission, so a connection can stay silent for long after a
// packet loss has ended. While retransmissions stay unanswered, the link therefore dials beside its
// connection. It switches if the old connection is still unanswered when the new one connects. A
// slow link delays the new connection as much as the old one, and causes no switch. Neither
// does a loss in the middle of a large frame.
//
// Thread-safety: use only on the io_context thread.
#pragma once

#include <asio/io_context.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "base/endpoint.hpp"
#include "base/time.hpp"
#include "net/flush_queue.hpp"
#include "net/peer_tls.hpp"
#include "replica/peer_message.hpp"
#include "wire/peer_message_codec.hpp"

namespace kvcluster::net {

// The size of the entries, request or reply that the message carries.
using wire::payload_bytes;

class PeerLink;

class PeerLinkHandler {
 public:
  // Returns this node's Hello. Called for each new connection.
  virtual replica::Hello hello_for(PeerLink& link) = 0;
  // Called when the peer has accepted this node. send() can now be used.
  virtual void on_link_up(PeerLink& link, const replica::Hello& peer_hello) = 0;
  // Called when an established link closes or a join link fails to connect. The link redials
  // automatically.
  virtual void on_link_lost(PeerLink& link, const std::string& reason) = 0;
  // Called when the link switches to a new connection. The messages that were sent until now may be
  // lost. Later ones wait for the handshake, and on_link_lost() follows if that fails.
  virtual void on_link_replaced(PeerLink& /*link*/) {}
  // An attempt to connect has ended without an answer. The link dials again.
  virtual void on_dial_failed(PeerLink& /*link*/) {}
  // Called when the peer rejects this node. The link redials after the maximum backoff. kNotFound
  // means that this node was removed from the cluster.
  virtual void on_link_refused(PeerLink& link, const Error& reason) = 0;

 protected:
  ~PeerLinkHandler() = default;
};

struct PeerLinkOptions {
  // kNoNode for a join link, which only delivers a join request in its Hello. Any node may be at
  // the other end, and always replies with a refusal.
  NodeId peer;
  Endpoint address;
  Duration connect_timeout = std::chrono::seconds(1);
  // If a DNS lookup fails or exceeds this timeout, the peer's last known address is used.
  Duration lookup_timeout = std::chrono::seconds(1);
  Duration hello_timeout = std::chrono::seconds(2);
  Duration backoff_min = std::chrono::milliseconds(10);
  Duration backoff_max = std::chrono::milliseconds(500);  // also the delay after a refusal
  // Must be large enough for the largest message in addition to normal traffic.
  std::size_t max_queue_bytes = replica::kMaxRequestBytes + (32U << 20U);
  std::uint64_t seed = 0;  // for the backoff jitter
  // Authenticates the link unless null. With `allow_plaintext`, the link falls back to plaintext if
  // authentication fails.
  std::shared_ptr<const PeerTls> tls{};
  bool allow_plaintext = false;
};

struct PeerLinkCounters {
  std::uint64_t dials = 0;
  std::uint64_t connects = 0;  // completed handshakes
  std::uint64_t frames_sent = 0;
  std::uint64_t messages_sent = 0;
  std::uint64_t bytes_sent = 0;
  std::uint64_t messages_dropped = 0;  // link down, queue full, too large, or lost on disconnect
};

class PeerLink {
 public:
  // Dials while the io_context runs. `flush_queue` and `handler` must outlive the link.
  PeerLink(asio::io_context& io, FlushQueue& flush_queue, const PeerLinkOptions& options,
           PeerLinkHandler& handler);
  // Closes the link without invoking any callback.
  ~PeerLink();
  PeerLink(const PeerLink&) = delete;
  PeerLink& operator=(const PeerLink&) = delete;

  // Adds the message to the batch that is sent as one frame at the end of the event loop iteration.
  // Returns false if the message was dropped. Otherwise, only a disconnect or a switch loses it.
  bool send(const replica::PeerMessage& message);
  // Like send(), but immediately writes as much of the batch as the socket accepts. Never calls the
  // handler. A write error is reported at the end of the iteration.
  void send_now(const replica::PeerMessage& message);
  // Skips the remaining backoff, if any. Call this when the peer is known to be alive.
  void dial_now();
  // Reconnects in order to send an updated Hello. Does not call on_link_lost().
  void redial();

  [[nodiscard]] bool is_up() const;
  [[nodiscard]] NodeId peer() const;
  [[nodiscard]] const Endpoint& address() const;
  [[nodiscard]] std::size_t queued_bytes() const;
  [[nodiscard]] const PeerLinkCounters& counters() const;
  // Returns the last error or refusal, or an empty string if the link is up.
  [[nodiscard]] const std::string& last_error() const;

 private:
  struct Impl;
  std::shared_ptr<Impl> impl_;
};

}  // namespace kvcluster::net
