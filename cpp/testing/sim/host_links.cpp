// Passes the events of a host's peer links to its node.
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "testing/sim/host.hpp"

namespace kvcluster::sim {

replica::Hello Host::hello_for(std::uint8_t peer) { return peers_->hello_for(NodeId(peer)); }

void Host::on_link_up(std::uint8_t /*peer*/, const replica::Hello& peer_hello) {
  peers_->link_up(now(), peer_hello);
  iterate();
}

void Host::on_link_lost(std::uint8_t peer) {
  if (!running_) return;
  peers_->link_lost(now(), NodeId(peer), "lost");
  iterate();
}

void Host::on_link_replaced(std::uint8_t peer) {
  if (world_.trace.with_timeline()) trace_event("node", fmt::format("switched link to {}", peer));
  const bool was_sending = sends_snapshot_to(peer);
  peers_->link_replaced(now(), NodeId(peer));
  if (was_sending) check_snapshot_continues(peer);
  iterate();
}

bool Host::sends_snapshot_to(std::uint8_t peer) const {
  if (!is_serving() || !peers_->table()[NodeId(peer)].introduced) return false;
  return std::ranges::any_of(replica().core().status().peers, [&](const raft::PeerStatus& status) {
    return status.id == NodeId(peer) && status.installing_snapshot;
  });
}

void Host::check_snapshot_continues(std::uint8_t peer) {
  if (sends_snapshot_to(peer)) return world_.coverage.hit(Path::kSnapshotContinued);
  world_.invariants.report(Check::kLiveness, id_,
                           fmt::format("a new connection ended the snapshot for node {}", peer));
}

Status Host::on_hello(std::uint8_t peer, const replica::Hello& peer_hello) {
  const Error closed{ErrorCode::kClosed, "connection closed during the handshake"};
  if (!running_) return std::unexpected(closed);  // exited while closing the old connection
  const auto recipient =
      sends_snapshot_to(peer) ? peers_->table()[NodeId(peer)].hello : std::nullopt;
  KV_TRY(peers_->inbound_up(now(), peer_hello));
  // The recipient may have restarted, discarded its log or learned of its membership.
  if (recipient && recipient->run_id == peer_hello.run_id &&
      recipient->log_end == peer_hello.log_end && recipient->log_lost == peer_hello.log_lost &&
      recipient->bound == peer_hello.bound)
    check_snapshot_continues(peer);
  iterate();
  // The connection is dropped if the node has just reopened its store.
  if (!running_ || !peers_->table()[NodeId(peer)].inbound_run_id) return std::unexpected(closed);
  return {};
}

void Host::on_link_refused(std::uint8_t peer, const Error& error) {
  if (running_) peers_->link_refused(now(), NodeId(peer), error);
}

void Host::on_inbound_lost(std::uint8_t peer) {
  if (!running_) return;
  peers_->inbound_lost(now(), NodeId(peer), "lost");
  iterate();
}

bool Host::on_messages(std::uint8_t peer, std::vector<replica::PeerMessage> messages) {
  const Status status = peers_->received(now(), NodeId(peer), std::move(messages));
  // Messages that the peer sent before its removal or disk replacement may still arrive. The error
  // is kBusy while the removal is uncommitted.
  const bool is_stale = !status && (status.error().code == ErrorCode::kWrongIdentity ||
                                    status.error().code == ErrorCode::kNotFound ||
                                    status.error().code == ErrorCode::kBusy);
  if (!status && !is_stale) {
    world_.invariants.report(
        Check::kAssertion, id_,
        fmt::format("node {} to node {}: {}", peer, id_, status.error().context));
  }
  iterate();
  return status.has_value();
}

}  // namespace kvcluster::sim
