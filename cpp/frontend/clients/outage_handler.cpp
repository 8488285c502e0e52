#include "frontend/clients/outage_handler.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "frontend/reply/client_errors.hpp"

namespace kvcluster::frontend {
namespace {

constexpr Duration kClosingInterval = std::chrono::milliseconds(100);
// After a long absence, a node needs a few round trips to learn the outcome of its writes. If it
// needs longer than the shortest such absence, its clients are better served by another node.
constexpr Duration kMaxDrainTime = std::chrono::seconds(2);

// The wait for a hang-up is two round trips, plus a margin for a busy client machine.
constexpr Duration kHangUpMargin = std::chrono::milliseconds(10);
constexpr Duration kMaxHangUpWait = std::chrono::milliseconds(200);

bool has_abandoned_input(const NodeView& view, const ConnectedClient& client,
                         Instant pending_since) {
  return view.service().is_abandoned(pending_since, [&] { return client.socket->has_hung_up(); });
}

}  // namespace

void OutageHandler::for_each_client(absl::FunctionRef<void(ConnectedClient&)> action) {
  std::vector<std::uint64_t> ids;
  for (const auto& [id, state] : parts_.registry.all()) ids.push_back(id);
  for (const std::uint64_t id : ids) {
    ConnectedClient* const client = host_.find(id);
    if (client == nullptr) continue;
    action(*client);
    if (!client->connection.client().is_closing()) continue;
    client->socket->schedule_flush();
    host_.after_progress(*client);
  }
}

void OutageHandler::poll(Instant now) {
  check_for_recovery();
  if (now >= drain_deadline_) {
    drain_deadline_ = Instant::max();
    for_each_client([](ConnectedClient& client) {
      if (client.connection.is_draining()) client.connection.abort(CloseReason::kLongAbsence);
    });
  }
  if (view_.service().must_close_listeners(now)) subscribers_.close_listeners();
  // A stopping node disconnects its clients by itself, and first confirms their pops.
  if (!is_unavailable(view_) || is_stopping(view_.phase())) return next_closing_.reset();
  if (!next_closing_) {
    next_closing_ = now + kUnavailableGrace;
    return_pops();
  }
  if (now < *next_closing_) return;
  next_closing_ = now + kClosingInterval;
  close_redis_clients(now);
}

void OutageHandler::close_redis_clients(Instant now) {
  if (mutated(Mutant::kClientsStay)) return;
  bool has_closed = false;
  for_each_client([&](ConnectedClient& client) {
    const ClientState& state = client.connection.client();
    if (!state.is_plain_redis() || now < state.connected_at + kUnavailableGrace) return;
    client.connection.abort(CloseReason::kNodeUnavailable);
    has_closed = true;
  });
  if (!has_closed) return;
  log_.outage(now, "clients_closed",
              "this node cannot serve, and is closing the connections of Redis clients so that "
              "they try another node: " +
                  view_.why());
}

void OutageHandler::check_for_recovery() {
  const replica::ServiceState& service = view_.service();
  if (service.long_absence_ended_at() > handled_absence_) {
    handled_absence_ = service.long_absence_ended_at();
    act_as_restarted();
  }
  if (service.outage_ended_at() <= handled_outage_) return;
  handled_outage_ = service.outage_ended_at();
  if (mutated(Mutant::kUnreadInputRuns)) return;
  // The replica drops the writes that have been parsed.
  for_each_client([&](ConnectedClient& client) {
    if (has_abandoned_input(view_, client, client.connection.client().last_used))
      client.connection.close(CloseReason::kHangUpInOutage);
  });
}

// The fault may also have hidden a hang-up, or may still delay a write in the client's kernel. A
// write that is in the log already can overtake nothing, so its client gets the reply.
void OutageHandler::act_as_restarted() {
  return_pops();
  drain_deadline_ = view_.now() + kMaxDrainTime;
  bool has_closed = false;
  for_each_client([&](ConnectedClient& client) {
    const ClientState& state = client.connection.client();
    const bool is_listener = state.tracking_enabled || parts_.listeners.contains(state);
    if (is_listener && !client.connection.has_written())
      return client.connection.close_at_next_write();
    client.connection.drain(CloseReason::kLongAbsence);
    has_closed = true;
  });
  if (!has_closed) return;
  const std::chrono::duration<double> absence = view_.service().long_absence();
  log_.outage(
      view_.now(), "node_was_away",
      fmt::format("the cluster has served without this node for at least {:.1f} s. The node "
                  "is closing its client connections, because their writes may be outdated",
                  absence.count()));
}

void OutageHandler::on_accepted(ConnectedClient& client) {
  const replica::ServiceState& service = view_.service();
  if (service.outage_ended_at() == Instant::min()) return;
  const Instant opened_at = view_.now() - client.socket->age();
  client.last_input_at = opened_at;
  bool is_abandoned = has_abandoned_input(view_, client, opened_at);
  if (mutated(Mutant::kUnreadInputRuns)) is_abandoned = false;
  if (!is_abandoned && opened_at > service.long_absence_ended_at()) return;
  client.connection.abort(is_abandoned ? CloseReason::kHangUpInOutage : CloseReason::kLongAbsence);
  client.socket->close_after_flush();
}

// The replica would take input that is parsed after an outage for new requests.
void OutageHandler::on_input(ConnectedClient& client) {
  KV_CHECK(handled_outage_ >= view_.service().outage_ended_at(),
           "the end of an outage must be handled before any input");
  const bool has_waited =
      !client.connection.client().is_paused() && std::exchange(client.awaits_hang_up, false);
  if ((has_waited && client.socket->has_hung_up()) ||
      has_abandoned_input(view_, client,
                          client.connection.client().input_pending_since(view_.now())))
    return client.connection.close(CloseReason::kHangUpInOutage);
  await_hang_up(client);
}

// The client's kernel may retransmit a write long after the peers' links have recovered. It sends
// the hang-up behind that write only once the write is acknowledged.
void OutageHandler::await_hang_up(ConnectedClient& client) {
  if (mutated(Mutant::kRetransmittedInputRuns)) return;
  if (mutated(Mutant::kUnreadInputRuns)) {
    if (client.socket->has_hung_up()) return;
  }
  const Instant now = view_.now();
  const bool may_be_old =
      view_.service().may_be_retransmitted(std::exchange(client.last_input_at, now), now);
  if (may_be_old && client.socket->acknowledge_input() > Duration::zero()) {
    client.connection.pause_at_next_write([this, &client] {
      const Duration wait = 2 * client.socket->acknowledge_input() + kHangUpMargin;
      client.connection.pause_until(view_.now() + std::min(wait, kMaxHangUpWait));
      client.awaits_hang_up = true;
    });
  } else if (client.connection.is_between_pipelines()) {
    client.connection.pause_at_next_write(nullptr);  // the client has outlasted the outage
  }
}

void OutageHandler::on_closed(const ConnectedClient& client) {
  const auto reason = client.connection.client().close_reason();
  const bool is_due_to_outage = reason == CloseReason::kHangUpInOutage ||
                                reason == CloseReason::kLongAbsence ||
                                client.connection.drops_pending_writes();
  if (is_due_to_outage && client.socket->has_unused_input()) report_dropped_write();
}

void OutageHandler::report_dropped_write() {
  log_.outage(view_.now(), "write_dropped",
              "dropped the pending commands of a client whose connection ended because of an "
              "outage. They could have overtaken its later writes");
}

// The request may have been a worker's attempt to record its job, which the worker then drops.
void OutageHandler::on_request_failed(const replica::Completion& completion,
                                      replica::ClientWait wait) {
  using enum replica::Completion::Outcome;
  if (wait == replica::ClientWait::kHungUp) {
    if (completion.outcome == kNoLeader) report_dropped_write();
    return;
  }
  // kvcluster's own clients try another node. On a stopping node, Redis clients wait only for an
  // election too.
  const ClientState& client = host_.find(connection_of(completion.id))->connection.client();
  if (client.understands_kv_errors) return;
  if (wait == replica::ClientWait::kElection && !is_stopping(view_.phase())) return;
  if (mutated(Mutant::kFailedRequestKeepsPops)) return;
  // The replica also refuses a request that has waited in vain for its leader. OOM returns nothing,
  // so that a full queue drains. Nor does the refusal of a stream that its proxy has fenced.
  const auto* const error = std::get_if<kv::ErrorReply>(&completion.reply.value);
  const bool lacks_leader = !client.is_stream && error != nullptr && is_retryable(error->text);
  if (completion.outcome == kRefused && !lacks_leader) return;
  // A proxy without a usable node passes the error on, so no move may then confirm a pop. It hides
  // an unknown outcome for as long as the stream can move.
  if (client.is_stream && completion.outcome != kUncertain) return return_pops(Duration::zero());
  return_pops();
}

void OutageHandler::return_pops(Duration move_wait) {
  if (mutated(Mutant::kOutageConfirmsPop)) return;
  if (!parts_.pops.return_pops(move_wait)) return;
  for_each_client([](ConnectedClient& client) {
    if (client.connection.has_returned_pop())
      client.connection.fail_writes(CloseReason::kPopReturned);
  });
}

}  // namespace kvcluster::frontend
