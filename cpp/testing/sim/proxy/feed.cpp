#include "testing/sim/proxy/feed.hpp"

#include <algorithm>

namespace kvcluster::sim {
namespace {

constexpr const char* kFeedIncrementScript =
    "local value = redis.call('INCR', KEYS[1]) redis.call('XADD', KEYS[2], '*', 'v', value) "
    "redis.call('PUBLISH', KEYS[1], 'counter' .. value) return value";
constexpr const char* kPublishTwiceScript =
    "redis.call('PUBLISH', 'feed.a', ARGV[1]) redis.call('PUBLISH', 'feed.b', ARGV[1] .. 'b')";

// Returns the channel and the text of the command's first message.
std::optional<std::pair<Bytes, Bytes>> named_message(const Words& command) {
  if (command[0].ends_with("PUBLISH")) return {{command[1], command[2]}};
  if (command[0] == "SET")
    return {{fmt::format("__keyspace@{}__:{}", Feed::kDatabase, command[1]), "set"}};
  if (command[0] == "EVAL" && command[1] == kPublishTwiceScript) return {{"feed.a", command[3]}};
  return std::nullopt;
}

}  // namespace

Words Feed::make_increment() { return {"EVAL", kFeedIncrementScript, "2", kCounter, kLog}; }

Words Feed::make_write(Random& random) {
  const Bytes text = fmt::format("feed{}", ++writes_);
  const std::vector<Words> choices = {{"PUBLISH", "feed.a", text},
                                      {"PUBLISH", "feed.b", text},
                                      {"SPUBLISH", "feed.a", text},
                                      {"SET", "expiring." + text, "1", "PX", "700"},
                                      {"EVAL", kPublishTwiceScript, "0", text},
                                      make_increment()};
  return choices[random.below(choices.size())];
}

void Feed::record(std::uint8_t node, const node::AppliedEvents& events) {
  const Index known = recorded_;
  for (const auto& [index, message] : events.messages) {
    if (index <= known) continue;
    recorded_ = index;
    if (!message.channel.starts_with("feed.") && !message.channel.starts_with(kKeyspacePrefix))
      continue;
    if (!positions_.try_emplace({message.channel, message.message}, messages_.size()).second) {
      world_.invariants.report(
          Check::kMessages, node,
          fmt::format("{} was published twice on {}", message.message, message.channel));
    }
    messages_.push_back(message);
    if (message.channel == kCounter) revisions_.push_back(index);
  }
}

void Feed::on_reply(const RespClient& client, const Words& command, const Response& response) {
  if (command[0] == "INCR") acknowledged_ = std::max(acknowledged_, to_number(*response.reply));
  if (named_message(command) && !position(command))
    client.report(Check::kMessages, command[0] + " was acknowledged, but published nothing");
}

std::optional<std::size_t> Feed::position(const Bytes& channel, const Bytes& text) const {
  const auto found = positions_.find({channel, text});
  return found == positions_.end() ? std::nullopt : std::optional(found->second);
}

std::optional<std::size_t> Feed::position(const Words& command) const {
  const auto message = named_message(command);
  return message ? position(message->first, message->second) : std::nullopt;
}

std::int64_t Feed::counter(Index index) const {
  return std::ranges::upper_bound(revisions_, index) - revisions_.begin();
}

}  // namespace kvcluster::sim
