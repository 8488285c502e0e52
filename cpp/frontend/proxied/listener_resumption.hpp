// The part of a Resumption that continues subscriptions, KV.WATCH and CLIENT TRACKING.
//
// A command must take effect before its stream's later writes, which earlier nodes may have applied
// already. The subscriptions therefore follow the history from one such write to the next, and get
// new messages only after the last one.
#pragma once

#include "frontend/proxied/framer.hpp"
#include "frontend/proxied/stream_state.hpp"

namespace kvcluster::frontend {

class ListenerResumption {
 public:
  // The arguments must outlive this object.
  ListenerResumption(const StreamContext& context, const wire::StreamHello& hello, Framer& framer);

  // Requires: the state and the journal have been restored, and the fence has been applied.
  // Returns false if it has ended the stream. `event_classes` are those of the previous node.
  [[nodiscard]] bool start(BytesView event_classes);
  // Brings the subscriptions up to the entry before `write`.
  void advance_to(Index write);
  // Called once the last applied write has been parsed. Further calls have no effect.
  void finish();

 private:
  [[nodiscard]] bool check_subscriptions(BytesView event_classes);
  void await_history(Index through);

  const StreamContext& context_;
  ClientState& client_ = context_.client;
  Listeners& listeners_ = context_.parts.listeners;
  const wire::StreamHello& hello_;
  Framer& framer_;
  bool is_finished_ = hello_.place.ends_at_move;
};

}  // namespace kvcluster::frontend
