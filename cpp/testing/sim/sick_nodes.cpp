#include "testing/sim/sick_nodes.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <deque>
#include <functional>
#include <set>
#include <utility>
#include <vector>

#include "testing/sim/cluster_core.hpp"
#include "testing/sim/proxy/simulated_proxy.hpp"

namespace kvcluster::sim {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr Duration kRecoveryTime = seconds(5);
constexpr Duration kQuotaPeriod = milliseconds(100);
constexpr Duration kHealthyTime = seconds(15);
// Backoffs of 2, 4 and 8 s fit into kHealthyTime.
constexpr std::uint64_t kMaxChangesWithBackoff = 4;
// Chance leaves one of three nodes without a proxy once in a billion runs.
constexpr std::size_t kSpreadProxies = 54;

Profile sick_node_profile(std::uint64_t seed) {
  Profile profile = production_profile();
  const bool is_large = random_stream(seed, Stream::kProfile, 70).chance(1, 5);
  profile.nodes = profile.initial_members = is_large ? 5 : 3;
  profile.replica.request_timeout = seconds(10);
  return profile;
}

class SickNodeRun final : ClusterCore {
 public:
  SickNodeRun(Sickness sickness, std::uint64_t seed, Instant start, bool with_timeline)
      : ClusterCore(sick_node_profile(seed), seed, with_timeline),
        sickness_(sickness),
        random_(random_stream(seed, Stream::kFaults, 70)) {
    scheduler_.advance_to(start);
    invariants_.disable_time_check();  // no key expires
  }

  SickNodeResult run(Trace& trace) {
    start_nodes();
    if (!run_until(now() + seconds(30), [this] { return leader() != 0; })) {
      report("no leader was elected in 30 s");
    } else if (sickness_ >= Sickness::kNearestRestarts) {
      check_nearness();
    } else if (sickness_ != Sickness::kSlowSyncs) {
      sickness_ < Sickness::kBusy ? check_recovery() : check_left_alone();
    }
    for (TimelineItem& item : trace_.take_timeline())
      trace.record(item.at, item.node, item.kind, std::move(item.text));
    return {invariants_.violation(), longest_wait_};
  }

 private:
  [[nodiscard]] Instant now() const { return scheduler_.now(); }
  [[nodiscard]] std::uint8_t leader() const { return invariants_.newest_leader(); }
  std::uint8_t any_node() { return static_cast<std::uint8_t>(random_.between(1, profile_.nodes)); }
  Duration between_ms(std::uint64_t low, std::uint64_t high) {
    return milliseconds(random_.between(low, high));
  }
  void for_each_node(const auto& action) {
    for (std::uint8_t id = 1; id <= profile_.nodes; ++id) action(id);
  }
  // Calls action(from, to) for both directions of each link of the node.
  void for_each_link(std::uint8_t id, const auto& action) {
    for_each_node([&](std::uint8_t peer) {
      if (peer == id) return;
      action(id, peer);
      action(peer, id);
    });
  }
  void report(const std::string& text) {
    invariants_.report(Check::kSickNodes, 0, fmt::format("{}: {}", to_string(sickness_), text));
  }
  void after_event() override {
    const std::uint8_t used = proxy_ ? proxy_->node_in_use() : 0;
    if (used == 0 || used == proxy_node_) return;
    if (std::exchange(proxy_node_, used) != 0) ++moves_;
  }

  void start_nodes() {
    const std::uint8_t first = any_node();
    for_each_node([&](std::uint8_t id) {
      settings::NodeOptions options;
      options.id = NodeId(id);
      options.election_timeout = {milliseconds(500), milliseconds(1000)};
      options.heartbeat_interval = milliseconds(100);
      options.memory_bytes = std::size_t{1} << 30U;
      options.primary = id == first;
      options.priority = id == first && sickness_ == Sickness::kPreferredThrottled ? 1 : 0;
      node(id).configure(options);
      if (sickness_ == Sickness::kSlowSyncs) node(id).workers().set_sync_delay(milliseconds(550));
    });
    if (sickness_ == Sickness::kDistant)
      set_latency(random_.chance(1, 2) ? first : any_node(), between_ms(20, 40));
    start_formed_cluster(profile_.nodes, /*may_lack_member=*/false);
  }

  void start_application() {
    proxy_.emplace(world_, nodes_, profile_.nodes, Link::kApplication,
                   random_stream(world_.seed, Stream::kClients));
    run_for(seconds(2));  // a priority takes effect
    for (const char* command : {"INCR", "GET"})
      tasks_.push_back(call(clients_.emplace_back(world_, nodes_, clients_.size() + 1), command));
    run_for(seconds(1));
  }

  Task call(RespClient& client, const char* command) {
    client.connect_with(
        [this](std::function<void()> on_change) { return proxy_->open(std::move(on_change)); });
    for (;;) {
      const Instant sent_at = now();
      client.send(command, "counter");
      const Response response = co_await client.listen(kRecoveryTime);
      longest_wait_ = std::max(longest_wait_, now() - sent_at);
      if (!response.ok()) {
        report(fmt::format("{} got {} after {} ms", command,
                           response.reply ? to_text(*response.reply) : "no reply",
                           (now() - sent_at) / milliseconds(1)));
        co_return;
      }
      ++replies_;
      co_await client.sleep(milliseconds(40));
    }
  }

  // Returns the replies per second.
  std::int64_t run_for(Duration time) {
    const std::int64_t before = replies_;
    run_until(now() + time, [] { return false; });
    return (replies_ - before) * seconds(1) / time;
  }

  // --- Faults ---

  void check_recovery() {
    start_application();
    const std::int64_t speed = run_for(between_ms(1000, 1100));
    const std::uint64_t transfers = invariants_.transfers();
    const bool hits_leader = sickness_ < Sickness::kLostFlow
                                 ? random_.chance(1, 2)
                                 : sickness_ >= Sickness::kPreferredThrottled;
    inject(hits_leader ? leader() : proxy_node_);
    run_for(kRecoveryTime);
    if (const std::int64_t later = run_for(kRecoveryTime); 5 * later < 4 * speed)
      report(fmt::format("the speed fell from {} to {} commands per second", speed, later));
    // A link has two ends, so it does not show which node is sick.
    const std::uint64_t allowed = sickness_ >= Sickness::kCutLink ? 0 : 2;
    if (invariants_.transfers() > transfers + allowed)
      report(fmt::format("leadership transfers: {}", invariants_.transfers() - transfers));
  }

  void inject(std::uint8_t id) {
    trace_.record(now() - kOrigin, id, "fault", std::string(to_string(sickness_)));
    const auto follower =
        static_cast<std::uint8_t>(proxy_node_ != id ? proxy_node_ : id % profile_.nodes + 1);
    const auto percent = static_cast<std::uint32_t>(random_.between(15, 20));
    const auto cut = [this](auto from, auto to) { network_.block(from, to, BlockMode::kHold); };
    const auto lose = [&](auto from, auto to) { network_.set_packet_loss(from, to, percent); };
    switch (sickness_) {
      case Sickness::kKilled:
        return node(id).crash(Host::CrashKind::kKilled);
      case Sickness::kFrozen:
        return node(id).set_paused(true);
      case Sickness::kHungDisk:
        return node(id).workers().set_hung(true);
      case Sickness::kIsolated:
        for_each_link(id, cut);
        [[fallthrough]];
      case Sickness::kCutPath:
        node(id).client_path().loss_percent = 100;
        return;
      case Sickness::kLossy:
        node(id).client_path().loss_percent = percent;
        return for_each_link(id, lose);
      case Sickness::kLostFlow:
        return for_each_node([&, is_total = random_.chance(1, 2)](std::uint8_t each) {
          if (is_total || each == id) node(each).client_path().flows_lost_at = now();
        });
      case Sickness::kCutLink:
        cut(id, follower);
        return cut(follower, id);
      case Sickness::kLossyLink:
        lose(id, follower);
        return lose(follower, id);
      default:
        return repeat(kQuotaPeriod, [this, id] { pause(id, milliseconds(95)); });
    }
  }

  void repeat(Duration period, const std::function<void()>& action) {
    action();
    scheduler_.call_at(now() + period, 0, [this, period, action] { repeat(period, action); });
  }

  void pause(std::uint8_t id, Duration time, bool is_work = false) {
    if (node(id).paused()) return;
    node(id).set_paused(true);
    scheduler_.call_at(now() + time, 0, [=, this] {
      if (is_work) node(id).add_processor_time(time);
      resume(id);
    });
  }

  void set_latency(std::uint8_t id, Duration latency) {
    node(id).client_path().latency = latency;
    for_each_link(id, [&](auto from, auto to) { network_.set_extra_latency(from, to, latency); });
  }

  // --- Healthy clusters ---

  void check_left_alone() {
    const std::uint64_t transfers = invariants_.transfers();
    const Term term = invariants_.newest_term();
    start_application();
    add_load();
    run_for(kHealthyTime);
    // Only a transfer shows that a limit, unlike a fault, follows the leader.
    std::uint64_t max_transfers = sickness_ == Sickness::kTightLimit ? 1 : 0;
    std::uint64_t max_moves = 1;
    if (sickness_ == Sickness::kRandomPauses) max_transfers = max_moves = kMaxChangesWithBackoff;
    const std::uint64_t changes = std::max(invariants_.transfers() - transfers,
                                           invariants_.newest_term().value() - term.value());
    if (changes > max_transfers) report(fmt::format("changes of the leader: {}", changes));
    if (moves_ > max_moves) report(fmt::format("moves of the proxy: {}", moves_));
  }

  void add_load() {
    trace_.record(now() - kOrigin, 0, "fault", std::string(to_string(sickness_)));
    const bool loads_leader = random_.chance(3, 5);
    const bool loads_proxy_node = !loads_leader || random_.chance(1, 3);
    const auto delay_loaded_nodes = [=, this](Duration period, Duration time, bool is_work) {
      repeat(period, [=, this] {
        if (loads_leader) pause(leader(), time, is_work);
        if (loads_proxy_node) pause(proxy_node_, time, is_work);
      });
    };
    const Duration time = between_ms(60, 300);
    switch (sickness_) {
      case Sickness::kBusy:
        return delay_loaded_nodes(time + time / 10, time, /*is_work=*/true);
      case Sickness::kTightLimit:
        return delay_loaded_nodes(kQuotaPeriod, between_ms(70, 90), /*is_work=*/false);
      case Sickness::kAllSlow:
        return for_each_node([&](std::uint8_t id) {
          set_latency(id, time / 4);
          node(id).workers().set_sync_delay(time / 2);
        });
      case Sickness::kRandomPauses:
        return repeat(2 * time, [this] { pause(any_node(), between_ms(10, 300)); });
      default:
        return;
    }
  }

  // --- Near and far nodes ---

  void check_nearness() {
    const std::uint8_t nearest = sickness_ == Sickness::kEquallyNear ? 0 : any_node();
    for_each_node([&](std::uint8_t id) {
      if (nearest != 0 && id != nearest) node(id).client_path().latency = between_ms(1, 2);
    });
    if (nearest == 0) check_spread();
    start_application();
    const std::uint8_t first = proxy_node_;
    if (nearest != 0 && first != nearest)
      report(fmt::format("the proxy uses node {} instead of {}", first, nearest));

    const bool restarts = sickness_ != Sickness::kNearestStalls;
    restarts ? node(first).crash(Host::CrashKind::kKilled) : pause(first, seconds(3));
    run_for(seconds(3));
    if (restarts) node(first).start();
    run_for(seconds(59));
    if (moves_ != 1) report(fmt::format("moves of the proxy within a minute: {}", moves_));
    run_for(kRecoveryTime);
    const bool must_return = sickness_ == Sickness::kNearestRestarts;
    if (moves_ != (must_return ? 2 : 1) || (proxy_node_ == first) != must_return)
      report(fmt::format("the proxy uses node {} after {} moves", proxy_node_, moves_));
  }

  void check_spread() {
    while (other_proxies_.size() < kSpreadProxies) {
      other_proxies_.emplace_back(world_, nodes_, profile_.nodes, Link::kApplication,
                                  Random(random_.next()));
    }
    run_for(seconds(1));
    std::set<std::uint8_t> used;
    for (SimulatedProxy& proxy : other_proxies_) {
      used.insert(proxy.node_in_use());
      proxy.stop();
    }
    if (used.size() < 3)
      report(fmt::format("{} proxies use {} nodes", kSpreadProxies, used.size()));
  }

  Sickness sickness_;
  Random random_;
  std::optional<SimulatedProxy> proxy_;
  std::deque<SimulatedProxy> other_proxies_;
  std::deque<RespClient> clients_;
  std::vector<Task> tasks_;
  std::uint8_t proxy_node_ = 0;
  std::uint64_t moves_ = 0;
  std::int64_t replies_ = 0;
  Duration longest_wait_{};
};

}  // namespace

std::string_view to_string(Sickness sickness) {
  static constexpr std::array<std::string_view, kSicknesses> kNames = {
      "killed node",
      "frozen node",
      "isolated node",
      "hung disk",
      "lossy node",
      "throttled node",
      "lost flow",
      "cut path",
      "throttled node with priority",
      "cut link",
      "lossy link",
      "busy nodes",
      "distant member",
      "slow cluster",
      "tight limit",
      "random pauses",
      "slow syncs",
      "restart of the nearest node",
      "stall of the nearest node",
      "equally near nodes"};
  return kNames.at(std::to_underlying(sickness));
}

SickNodeResult simulate_sick_node(Sickness sickness, std::uint64_t seed, Instant start,
                                  Trace& trace) {
  return SickNodeRun(sickness, seed, start, trace.with_timeline()).run(trace);
}

}  // namespace kvcluster::sim
