// The keys and channels that the listeners behind the proxy follow, and the true sequence of their
// messages. A message's *position* is its place in that sequence.
//
// Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "node/applied_events.hpp"
#include "testing/sim/resp/resp_client.hpp"

namespace kvcluster::sim {

using Words = std::vector<Bytes>;

class Feed {
 public:
  static constexpr int kDatabase = 7;  // no other workload uses it
  // A key and a channel. kLog is a stream whose length is the same number.
  static constexpr const char* kCounter = "feed.counter";
  static constexpr const char* kLog = "feed.log";
  // A counter that changes less often, so that caches usually hold it.
  static constexpr const char* kCachedKey = "feed.cached";
  // The channels of the keyspace notifications begin with this.
  static constexpr const char* kKeyspacePrefix = "__keyspace@7__:expiring.";

  explicit Feed(World& world) : world_(world) {}

  // Returns a script that increments kCounter, and returns and publishes the result.
  [[nodiscard]] static Words make_increment();
  // Returns a command that causes at least one message. No two messages are equal.
  [[nodiscard]] Words make_write(Random& random);
  void record(std::uint8_t node, const node::AppliedEvents& events);
  // Must be called for each successful reply.
  void on_reply(const RespClient& client, const Words& command, const Response& response);

  // The messages that any node has applied.
  [[nodiscard]] const std::vector<kv::Publication>& messages() const { return messages_; }
  [[nodiscard]] std::optional<std::size_t> position(const Bytes& channel, const Bytes& text) const;
  // Returns nullopt unless `command` names a message, and has been applied.
  [[nodiscard]] std::optional<std::size_t> position(const Words& command) const;
  // The value of kCounter, after the entry `index` or now.
  [[nodiscard]] std::int64_t counter(Index index = Index(UINT64_MAX)) const;
  // The highest value of kCachedKey that a writer has received.
  [[nodiscard]] std::int64_t acknowledged() const { return acknowledged_; }

 private:
  World& world_;
  std::uint64_t writes_ = 0;
  std::vector<kv::Publication> messages_;
  std::map<std::pair<Bytes, Bytes>, std::size_t> positions_;  // by channel and text
  std::vector<Index> revisions_;                              // of each value of kCounter
  Index recorded_;
  std::int64_t acknowledged_ = 0;
};

}  // namespace kvcluster::sim
