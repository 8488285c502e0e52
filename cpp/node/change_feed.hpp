// What a state machine tells of its changes, handed to all who want to know.
#pragma once

#include "kv/change.hpp"
#include "node/message_log.hpp"
#include "node/news.hpp"
#include "replica/change_ring.hpp"

namespace kvcluster::node {

struct ChangeFeed final : kv::ChangeObserver {
  ChangeFeed(replica::ChangeRing& the_ring, EventLog& log) : ring(the_ring), messages(log) {}

  void changed(const kv::Change& change) override {
    ring.changed(change);
    if (!keys_are_awaited) return;
    const bool is_repeated = !news.keys.empty() && news.keys.back().first == change.database &&
                             news.keys.back().second == change.key;
    if (!is_repeated) news.keys.emplace_back(change.database, change.key);
  }
  void published(const kv::Publication& publication) override {
    news.messages.push_back({ring.last().next(), publication});
  }
  void message_added(BytesView stream, kv::StreamId id, BytesView fields) override {
    messages.delivered(stream, id, fields);
  }
  void flushed() override {
    ring.flushed();
    news.all_keys = true;
  }
  void applied(Index index) override { ring.applied(index); }
  void restored(Index index) override {
    ring.restored(index);
    news.all_keys = true;
    news.skipped_to = index;
  }

  replica::ChangeRing& ring;
  bool keys_are_awaited = false;
  News news;  // since the clients were told
  MessageLog messages;
};

}  // namespace kvcluster::node
