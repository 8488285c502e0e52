#include "testing/sim/checks/messages.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace kvcluster::sim {

void PubSubChecker::deliver(std::uint8_t node, const node::AppliedEvents& events) {
  Subscriber& subscriber = subscribers_[node];
  subscriber.skipped_to = std::max(subscriber.skipped_to, events.skipped_to);
  for (const auto& [index, publication] : events.messages) {
    if (publication.channel.starts_with("__keyspace@")) continue;  // their texts repeat
    const Bytes& text = publication.message;
    MessageState& state = messages_[text];
    if (state.failed) report(node, text, "was delivered after its request failed");
    if (state.index.value_or(index) != index || text == subscriber.last_text) {
      report(node, text, "was delivered twice");
    }
    state.index = index;
    if (subscriber.last_index > subscriber.skipped_to) {
      if (state.predecessor && state.predecessor != subscriber.last_text) {
        report(node, text,
               fmt::format("followed both {} and {}", *state.predecessor, subscriber.last_text));
      }
      state.predecessor = subscriber.last_text;
    }
    subscriber.last_text = text;
    subscriber.last_index = index;
  }
}

void PubSubChecker::acknowledged(const Bytes& text) {
  if (!messages_[text].index) report(0, text, "was acknowledged but not delivered");
}

void PubSubChecker::failed(const Bytes& text) {
  MessageState& state = messages_[text];
  state.failed = true;
  if (state.index) report(0, text, "was delivered although its request failed");
}

void PubSubChecker::report(std::uint8_t node, const Bytes& text, BytesView problem) {
  invariants_.report(Check::kMessages, node, fmt::format("message {} {}", text, problem));
}

}  // namespace kvcluster::sim
