// What a state machine tells of its changes, handed to all who want to know.
#pragma once

#include "kv/change.hpp"
#include "node/message_log.hpp"
#include "node/touched_streams.hpp"
#include "replica/change_ring.hpp"

namespace kvcluster::node {

struct ChangeFeed final : kv::ChangeObserver {
  ChangeFeed(replica::ChangeRing& the_ring, EventLog& log) : ring(the_ring), messages(log) {}

  void changed(const kv::Change& change) override {
    ring.changed(change);
    streams.changed(change);
  }
  void message_added(BytesView stream, kv::StreamId id, BytesView fields) override {
    messages.delivered(stream, id, fields);
  }
  void flushed() override {
    ring.flushed();
    streams.restored();
  }
  void applied(Index index) override { ring.applied(index); }
  void restored(Index index) override {
    ring.restored(index);
    streams.restored();
  }

  replica::ChangeRing& ring;
  TouchedStreams streams;
  MessageLog messages;
};

}  // namespace kvcluster::node
