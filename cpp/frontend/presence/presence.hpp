// Makes subscriptions and connections visible to the other nodes. This is soft state: it bypasses
// the log, needs no leader, and omits unreachable nodes.
//
// Subscriber counts are pushed to every peer, so PUBLISH and PUBSUB never wait for one. SUBSCRIBE
// waits instead. Connections change with every command, so CLIENT LIST and KILL query the peers
// (admin/peer_queries.hpp).
//
// Changes are queued in batches, and a batch starts only when the previous one has been sent to
// every peer. Until then, SubscriberCounts merges the changes of each channel. The memory thus
// depends on the number of subscriptions, and not on how fast they change.
//
// Messages can be lost, but not reordered. A peer that sees a gap in the sequence numbers reports
// that it is out of sync, and receives all counts again. Heartbeats reveal a lost last message.
// A peer that disconnects or stops replying is unreachable: its counts are dropped, and nothing
// waits for it until it replies again.
//
// This class does no I/O. Thread-safety: none.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "frontend/listeners/subscriber_counts.hpp"
#include "frontend/node_view.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::frontend {

class Presence {
 public:
  static constexpr auto kHeartbeatInterval = std::chrono::milliseconds(250);
  // The timeout counts heartbeats instead of time, so a stall of this node does not expire it.
  static constexpr int kMaxMissedHeartbeats = 4;
  // Limits the unacknowledged updates per peer, which would otherwise delay Raft's messages.
  static constexpr std::size_t kMaxInFlightBytes = 4 * SubscriberCounts::kMaxUpdateBytes;
  // A report has a few hundred bytes, plus a sentence for each warning.
  static constexpr std::size_t kMaxReportBytes = 64U << 10U;
  static constexpr std::size_t kRoundTripSamples = 8;

  // Returns the report that heartbeats carry (reports/member_report.hpp).
  using Reporter = std::function<Bytes(const NodeStatus&)>;
  // Runs the query of a peer.
  using QueryHandler = std::function<kv::Reply(BytesView body)>;

  struct Output {
    std::vector<replica::Outgoing> messages;
    std::vector<replica::Completion> completions;
  };

  // The last entry that a peer had synced when it sent its latest heartbeat.
  struct LogPosition {
    Index durable;
    Instant received_at{};
  };

  Presence(NodeView& view, SubscriberCounts& counts, QueryHandler answer, Reporter reporter)
      : view_(view), counts_(counts), answer_(std::move(answer)), reporter_(std::move(reporter)) {}

  void peer_connected(NodeId id);
  void peer_lost(NodeId id);
  // Accepts any peer message, and ignores those for other components.
  void receive(NodeId from, const replica::PeerMessage& message);

  [[nodiscard]] bool has_reachable_peers() const;
  [[nodiscard]] std::optional<LogPosition> log_position(NodeId id) const;
  // Returns the time since the last heartbeat of a connected peer that is unreachable, or zero.
  [[nodiscard]] Duration silence(NodeId id) const;
  // Returns the last report of a reachable peer, or an empty string. Valid until the next event.
  [[nodiscard]] BytesView report(NodeId id) const;
  // Sends an update to every reachable peer, even if nothing has changed.
  void measure_round_trips() { ++last_ticket_; }
  // The shortest time in which the peer has acknowledged one of the last updates, or zero. Unlike
  // an average, it excludes most of the time in which either node was busy.
  [[nodiscard]] Duration round_trip(NodeId id) const;
  // Completes `request` once every reachable peer has the current subscriber counts.
  void await_counts(std::uint64_t request);
  // Runs the QueryHandler at most once on each reachable peer, and completes `request` with
  // an array of the answers. Requires: the connection has no other query.
  void query(std::uint64_t request, Slice body);
  void connection_closed(std::uint64_t connection);

  // The caller must poll again no later than next_poll().
  [[nodiscard]] Output poll(Instant now);
  [[nodiscard]] Instant next_poll() const;

 private:
  using Kind = replica::PresenceRequest::Kind;

  // Each call of await_counts() gets the next ticket number.
  using Ticket = std::uint64_t;
  struct Update {
    // Includes an estimate of the framing, so that empty updates also fill kMaxInFlightBytes.
    [[nodiscard]] std::size_t bytes() const { return body.size() + 64; }

    Slice body;
    Ticket ticket = 0;           // acknowledging this update confirms the tickets up to this one
    std::uint64_t sequence = 0;  // set when the update is sent
    Instant sent_at{};
  };
  // The transfer of this node's counts to one peer.
  struct Transfer {
    std::uint64_t reset_sequence = 0;
    std::deque<Update> unsent{};  // the rest of a snapshot or of one batch of changes
    std::deque<Update> in_flight{};
    std::size_t in_flight_bytes = 0;
    Ticket confirmed = 0;
  };
  struct Peer {
    [[nodiscard]] bool is_reachable() const { return missed_heartbeats <= kMaxMissedHeartbeats; }

    int missed_heartbeats = 0;
    std::optional<LogPosition> log_position;
    Bytes report;
    std::deque<Duration> round_trips;       // oldest first
    std::uint64_t sent = 0;                 // the last sequence number sent
    std::optional<std::uint64_t> received;  // set while this node has the peer's counts
    std::optional<Transfer> transfer;       // if unset, a reachable peer needs all counts
    std::optional<std::uint64_t> query;     // the sequence number of the unanswered query
  };
  struct Query {
    std::uint64_t request = 0;
    Slice body;
    std::vector<kv::Reply> answers{};
  };

  void on_request(NodeId from, Peer& peer, const replica::PresenceRequest& request);
  void on_reply(Peer& peer, const replica::PresenceReply& reply);
  void drop_counts(NodeId id, Peer& peer);
  // Returns the sequence number.
  std::uint64_t send(NodeId to, Peer& peer, Kind kind, Slice body = {});
  [[nodiscard]] Slice heartbeat_body() const;
  void send_heartbeats();
  [[nodiscard]] std::deque<Update> make_updates(std::vector<Bytes> bodies) const;
  [[nodiscard]] bool is_batch_due() const;
  void send_counts();
  void complete_waits();
  void advance_queries();

  NodeView& view_;
  SubscriberCounts& counts_;
  QueryHandler answer_;
  Reporter reporter_;
  std::map<NodeId, Peer> peers_;  // the connected peers
  std::uint64_t requests_sent_ = 0;
  Instant next_heartbeat_{};
  bool has_events_ = false;  // since the last poll()

  std::map<Ticket, std::uint64_t> waits_;    // the requests of await_counts()
  std::map<std::uint64_t, Ticket> tickets_;  // the inverse of waits_
  Ticket last_ticket_ = 0;
  Ticket last_queued_ticket_ = 0;

  // One query runs at a time, because each answer can be several megabytes long.
  std::optional<Query> running_;
  std::deque<Query> queries_;
  Output output_;
};

}  // namespace kvcluster::frontend
