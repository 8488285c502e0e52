// A stream's subscriptions, as the commands that restore them. They are not a part of its state,
// which is encoded again after every change. Each change is appended instead, and the journal is
// rewritten when it has doubled.
#pragma once

#include <cstddef>

#include "frontend/listeners/subscriptions.hpp"
#include "frontend/reply/usage_errors.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster::frontend {

class Journal {
 public:
  // See wire::StreamFrame::journal.
  struct Update {
    Bytes commands{};
    bool replaces = false;
  };

  // Returns false if the journal could exceed its limit. A command in it takes at most a third of
  // the memory of its subscription.
  [[nodiscard]] static bool fits(const ClientSubscriptions& subscribed) {
    return subscribed.memory_bytes <= wire::kMaxStreamJournalBytes;
  }
  // Runs a command of a journal, without a reply. `name` is its lowercase name.
  static void replay(BytesView name, Args args, ClientState& client, Subscriptions& subscriptions);

  // `args` is the command that has just changed the subscriptions.
  [[nodiscard]] Update append(Args args, const ClientSubscriptions& subscribed);
  [[nodiscard]] Update rewrite(const ClientSubscriptions& subscribed);

 private:
  std::size_t room_ = 0;  // until the next rewrite
};

}  // namespace kvcluster::frontend
