#include "frontend/listeners/subscriber_counts.hpp"

#include "base/codec.hpp"
#include "frontend/listeners/master_switch.hpp"
#include "frontend/listeners/pattern_search.hpp"
#include "frontend/reply/usage_errors.hpp"
#include "kv/glob.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

void append_count(ChannelKind kind, BytesView name, std::uint64_t count,
                  std::vector<Bytes>& updates) {
  Bytes record;
  Encoder out(record);
  out.u8(std::to_underlying(kind));
  out.bytes(name);
  out.varint(count);
  if (updates.empty() ||
      updates.back().size() + record.size() > SubscriberCounts::kMaxUpdateBytes) {
    updates.push_back(std::move(record));
  } else {
    updates.back() += record;
  }
}

}  // namespace

std::uint64_t SubscriberCounts::set(NodeId node, ChannelKind kind, BytesView name,
                                    std::uint64_t count) {
  ByName& names = by_name_[std::to_underlying(kind)];
  const auto entry = names.try_emplace(Bytes(name)).first;
  const std::uint64_t previous = std::exchange(entry->second[node], count);
  if (count == 0) entry->second.erase(node);
  if (entry->second.empty()) names.erase(entry);
  return previous;
}

void SubscriberCounts::set_local(ChannelKind kind, BytesView name, std::uint64_t count) {
  const Change first{.before = set(kNoNode, kind, name, count)};
  const auto change = changes_.try_emplace({kind, Bytes(name)}, first).first;
  change->second.now = count;
  if (change->second.before == count) changes_.erase(change);
}

std::vector<Bytes> SubscriberCounts::take_changes(kv::Meter& meter) {
  std::vector<Bytes> updates;
  for (auto next = changes_.begin(); next != changes_.end(); next = changes_.erase(next)) {
    const auto& [kind, name] = next->first;
    meter.tick_bytes(name.size());
    append_count(kind, name, next->second.now, updates);
  }
  return updates;
}

std::vector<Bytes> SubscriberCounts::snapshot(kv::Meter& meter) const {
  std::vector<Bytes> updates;
  for (const ChannelKind kind : kChannelKinds) {
    for (const auto& [name, nodes] : of(kind)) {
      meter.tick_bytes(name.size());
      const auto local = nodes.find(kNoNode);
      if (local != nodes.end() && !changes_.contains({kind, name}))
        append_count(kind, name, local->second, updates);
    }
  }
  for (const auto& [channel, change] : changes_) {
    meter.tick_bytes(channel.second.size());
    if (change.before > 0) append_count(channel.first, channel.second, change.before, updates);
  }
  return updates;
}

bool SubscriberCounts::apply(NodeId peer, BytesView update, kv::Meter& meter) {
  for (Decoder in(update); !in.finished();) {
    const std::uint8_t kind = in.u8();
    const BytesView name = in.bytes();
    const std::uint64_t count = in.varint();
    if (!in.ok() || kind >= kChannelKinds.size() || count > UINT32_MAX) return false;
    meter.tick_bytes(name.size());
    set(peer, kChannelKinds[kind], name, count);
  }
  return true;
}

void SubscriberCounts::remove(NodeId peer, kv::Meter& meter) {
  for (ByName& names : by_name_) {
    for (auto next = names.begin(); next != names.end();) {
      meter.tick();
      next->second.erase(peer);
      next = next->second.empty() ? names.erase(next) : std::next(next);
    }
  }
}

std::int64_t SubscriberCounts::total(ChannelKind kind, BytesView name) const {
  const auto found = of(kind).find(name);
  if (found == of(kind).end()) return 0;
  std::uint64_t sum = 0;
  for (const auto& [node, count] : found->second) sum += count;
  return static_cast<std::int64_t>(sum);
}

std::int64_t SubscriberCounts::count_receivers(BytesView channel, bool is_sharded,
                                               kv::Meter& meter) const {
  if (is_sharded) return total(ChannelKind::kShard, channel);
  if (channel == kSwitchChannel) return 0;
  std::int64_t receivers = total(ChannelKind::kChannel, channel);
  const ByName& patterns = of(ChannelKind::kPattern);
  for (auto next = patterns.begin();
       (next = next_candidate(patterns, next, channel, meter)) != patterns.end(); ++next) {
    if (kv::glob_matches(next->first, channel, meter))
      receivers += total(ChannelKind::kPattern, next->first);
  }
  return receivers;
}

Reply SubscriberCounts::channels(ChannelKind kind, BytesView pattern, kv::Meter& meter) const {
  std::vector<Reply> found;
  for (const auto& [name, nodes] : of(kind)) {
    if (kv::glob_matches(pattern, name, meter)) found.push_back(meter.bulk(name));
  }
  return Reply::array(std::move(found));
}

Reply SubscriberCounts::totals(ChannelKind kind, Args names, kv::Meter& meter) const {
  meter.charge(names.size() * sizeof(Reply));
  std::vector<Reply> counts;
  counts.reserve(2 * names.size());
  for (const BytesView name : names) {
    counts.push_back(meter.bulk(name));
    counts.push_back(Reply::integer(total(kind, name)));
  }
  return Reply::array(std::move(counts));
}

Reply SubscriberCounts::run_pubsub(Args args, kv::Meter& meter) const {
  const Args rest = args.subspan(2);
  const auto is = [&](BytesView name) { return kv::equals_ignoring_case(args[1], name); };
  if (is("numsub")) return totals(ChannelKind::kChannel, rest, meter);
  if (is("shardnumsub")) return totals(ChannelKind::kShard, rest, meter);
  if (is("numpat")) {
    return rest.empty() ? Reply::integer(std::ssize(of(ChannelKind::kPattern)))
                        : wrong_arity("pubsub|numpat");
  }
  if (is("channels") || is("shardchannels")) {
    if (rest.size() > 1)
      return wrong_arity(is("channels") ? "pubsub|channels" : "pubsub|shardchannels");
    return channels(is("channels") ? ChannelKind::kChannel : ChannelKind::kShard,
                    rest.empty() ? "*" : rest[0], meter);
  }
  return unknown_subcommand(args, kPubsubSubcommands);
}

}  // namespace kvcluster::frontend
