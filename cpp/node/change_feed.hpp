// Passes the state machine's changes to watchers, blocked clients and subscribers.
#pragma once

#include <utility>

#include "kv/state/events/change.hpp"
#include "node/applied_events.hpp"
#include "node/change_ring.hpp"
#include "node/ports.hpp"
#include "node/stream_entry_log.hpp"

namespace kvcluster::node {

class ChangeFeed final : public kv::ChangeObserver {
 public:
  ChangeFeed(ChangeRing& ring, EventLog& log)
      : ring_(ring), delivered_(ring.last()), stream_log_(log) {}

  // Delivers the changes applied since the last call. Call it after replying to the writes that
  // made those changes.
  void deliver(Clients& clients) {
    // Notify watchers first, because this also cancels the reads of users whose permissions were
    // revoked.
    const bool has_applied = std::exchange(delivered_, ring_.last()) != ring_.last();
    if (has_applied) clients.on_entries_applied();
    if (has_applied || !events_.empty()) clients.notify(std::exchange(events_, {}));
    collects_keys_ = clients.has_blocked_clients();
  }

  void changed(const kv::Change& change) override {
    ring_.changed(change);
    if (!collects_keys_) return;
    auto& keys = events_.keys;
    if (keys.empty() || keys.back().first != change.database || keys.back().second != change.key) {
      keys.emplace_back(change.database, change.key);
    }
  }
  void pop_attempted(kv::Database database, BytesView key, NodeId node, bool succeeded) override {
    events_.pops.push_back({database, Bytes(key), node, succeeded});
  }
  void published(const kv::Publication& publication) override {
    events_.messages.push_back({ring_.last().next(), publication});
  }
  void stream_entry_added(BytesView stream, kv::StreamId id, BytesView fields) override {
    stream_log_.log_entry(stream, id, fields);
  }
  void flushed() override {
    ring_.flushed();
    events_.all_keys = true;
  }
  void applied(Index index) override { ring_.applied(index); }
  void restored(Index index) override {
    ring_.restored(index);
    events_.all_keys = true;
    events_.skipped_to = index;
  }

 private:
  ChangeRing& ring_;
  Index delivered_;
  bool collects_keys_ = false;
  AppliedEvents events_;
  StreamEntryLog stream_log_;
};

}  // namespace kvcluster::node
