#include "testing/sim/formation.hpp"

#include <absl/functional/function_ref.h>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "testing/sim/host.hpp"

namespace kvcluster::sim {
namespace {

// The data that exists before the empty nodes start.
enum class Situation : std::uint8_t {
  kNothing,
  kDiskLostWhileForming,
  kSingleNodes,  // see run_alone()
  kLostDisks,    // at least one member keeps its data
  kBackup,
  kBackupBesideCluster,
  kTwoBackups,
  kCount,
};

// Far exceeds the keepalive interval and the delay before a lost disk is replaced, which are at
// most 5 s each.
constexpr std::chrono::seconds kFormationTimeout{60};

Profile formation_profile(std::uint64_t seed, Random& random) {
  Profile profile = generate_profile(seed);
  profile.nodes = profile.initial_members = random.chance(3, 4) ? 3 : 5;
  return profile;
}

class FormationRun {
 public:
  FormationRun(std::uint64_t seed, Instant start, Trace& trace)
      : random_(random_stream(seed, Stream::kFaults, 61)),
        profile_(formation_profile(seed, random_)),
        invariants_(profile_.nodes),
        network_(profile_, seed, scheduler_, coverage_),
        world_{profile_, seed, scheduler_, network_, trace, coverage_, invariants_, clients_} {
    scheduler_.advance_to(start);
    for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
      network_.attach(id, *hosts_.emplace_back(std::make_unique<Host>(id, NodeId(id), world_)), id);
    }
  }

  std::optional<Violation> run() {
    const auto situation =
        static_cast<Situation>(random_.below(static_cast<std::uint64_t>(Situation::kCount)));
    const bool can_complete = prepare(situation);
    for (std::uint64_t faults = random_.below(20); faults > 0; --faults) {
      inject();
      run_for(Duration(1U << random_.between(6, 21)));  // from part of a handshake to a redial
    }
    while (!running_unused_.empty()) {  // a rolling restart, which gives each node its peers
      restart_with_peers(any_host());
      run_for(Duration(1U << random_.between(6, 22)));
    }
    start_all();
    if (can_complete) {
      expect("not all nodes became voters", [this] { return is_complete(); });
    } else if (situation == Situation::kTwoBackups) {
      expect("no restored node stopped", [this] { return coverage_.count(Path::kNodeFailed) > 0; });
    }
    if (!can_complete) run_for(std::chrono::seconds(10));
    return violation_;
  }

 private:
  Host& host(std::uint64_t id) { return *hosts_[id - 1]; }
  Host& any_host() { return host(random_.between(1, profile_.nodes)); }
  Host& any_host_but(const Host& excluded) {
    return host((excluded.id() + random_.below(profile_.nodes - 1U)) % profile_.nodes + 1);
  }

  // Returns false if the situation needs an operator.
  bool prepare(Situation situation) {
    Host& chosen = any_host();
    switch (situation) {
      case Situation::kDiskLostWhileForming:
        lose_disk_while_forming(chosen);
        return true;
      case Situation::kSingleNodes:
        return run_alone(chosen);
      case Situation::kLostDisks:
        form();
        for (int i = 1; i < profile_.nodes; ++i) wipe(any_host_but(chosen));
        maybe_stop_all();
        return clusters_.size() > profile_.nodes / 2U;
      case Situation::kBackup:
        restore(chosen);
        return true;
      case Situation::kBackupBesideCluster:
        form();
        restore(chosen);
        if (random_.chance(1, 2)) wipe(any_host_but(chosen));
        maybe_stop_all();
        return false;
      case Situation::kTwoBackups:
        restore(chosen);
        restore(any_host_but(chosen));
        return false;
      default:
        return true;
    }
  }

  // Some nodes have run alone without a write, and may still do so. `chosen` has usually run alone
  // with data.
  bool run_alone(Host& chosen) {
    // Only a complete log shows that a node never took a write.
    profile_.wal.retained_bytes = std::max<std::uint64_t>(profile_.wal.retained_bytes, 4096);
    const bool has_data = random_.chance(3, 4);
    if (has_data) chosen.format_with_own_records();
    for (const auto& each : hosts_) {
      if (each.get() != &chosen && random_.chance(1, 2)) continue;
      const bool keeps_running = !(has_data && each.get() == &chosen) && random_.chance(1, 2);
      if (keeps_running) running_unused_.insert(each->id());
      each->set_alone(true);
      each->start();
      expect("a single node did not lead",
             [&] { return each->is_leader() && each->state().applied() > Index(1); });
      each->set_alone(false);
      if (random_.chance(1, 2)) each->request_checkpoint();
      run_for(Duration(random_.below(400'000)));
      if (keeps_running) continue;
      each->crash(random_.chance(1, 2) ? Host::CrashKind::kKilled : Host::CrashKind::kPowerCut);
      clusters_.clear();
    }
    if (!has_data) return true;
    has_single_nodes_data_ = true;
    if (random_.chance(1, 3)) return meet_other_cluster(chosen);
    chosen.set_alone(random_.chance(1, 2));
    if (random_.chance(1, 2)) chosen.start();
    chosen.set_alone(false);
    return true;
  }

  // A second node has data too, and starts later. It must stop, and must not fence the first one.
  bool meet_other_cluster(Host& first) {
    Host& second = any_host_but(first);
    wipe(second);
    second.format_with_own_records();
    first.start();
    expect("a single node waited for peers that are down",
           [&] { return first.phase() == node::Phase::kServing; });
    second.start();
    expect("a second node with data did not stop",
           [this] { return coverage_.count(Path::kNodeFailed) > 0; });
    second.kill_permanently();
    return false;
  }

  void restart_with_peers(Host& target) {
    target.crash(Host::CrashKind::kKilled);
    running_unused_.erase(target.id());
    target.start();
  }

  void form() {
    start_all();
    expect("empty nodes formed no cluster", [this] { return is_complete(); });
  }

  // The first offers are slow, so they can arrive after their sender has lost its disk.
  void lose_disk_while_forming(Host& chosen) {
    start_all();
    expect("empty nodes formed no cluster", [this] { return !clusters_.empty(); });
    for (std::uint8_t id = 2; id <= profile_.nodes; ++id)
      network_.set_extra_latency(1, id, Duration(random_.below(200'000)));
    run_for(Duration(random_.below(400'000)));
    wipe(random_.chance(1, 2) ? host(1) : chosen);
    if (random_.chance(1, 2)) start_all();
  }

  void wipe(Host& target) {
    if (random_.chance(1, 2)) target.crash(Host::CrashKind::kKilled);  // the peers notice at once
    target.wipe();
    running_unused_.erase(target.id());
    clusters_.erase(target.id());
  }

  void restore(Host& target) {
    wipe(target);
    target.format_with_backup();
    restored_.push_back(&target);
  }

  void maybe_stop_all() {
    if (random_.chance(1, 2)) return;
    for (const auto& each : hosts_) each->crash(Host::CrashKind::kKilled);
  }

  void start_all() {
    for (const auto& each : hosts_) {
      for (std::uint8_t id = 1; id < each->id(); ++id) network_.heal(id, each->id());
      each->start();
    }
  }

  void inject() {
    Host& target = any_host();
    const std::uint8_t peer = any_host_but(target).id();
    if (running_unused_.contains(target.id())) return;
    switch (random_.below(10)) {
      case 0:
        return target.crash(Host::CrashKind::kKilled);
      case 1:
        return target.crash(Host::CrashKind::kPowerCut);
      case 2:
        return network_.block(target.id(), peer, BlockMode::kHold);
      case 3:
        return network_.break_connections(target.id(), peer);
      default:
        return target.start();
    }
  }

  [[nodiscard]] bool is_complete() const {
    return std::ranges::all_of(hosts_, [this](const auto& each) {
      return each->is_serving() && !each->repairing() && each->state().applied() > Index(1) &&
             each->replica().core().configuration().voter_count() == profile_.nodes &&
             ((restored_.empty() && !has_single_nodes_data_) || each->has_backup_records());
    });
  }

  void check() {
    for (const auto& each : hosts_) {
      if (!each->is_serving() || each->phase() == node::Phase::kBootstrapping) continue;
      if (running_unused_.contains(each->id())) continue;  // nodes that join it are checked
      if (each->phase() == node::Phase::kFenced)
        report(fmt::format("node {} was fenced", each->id()));
      clusters_.try_emplace(each->id(), each->cluster_id());
      for (const auto& [id, cluster] : clusters_) {
        if (cluster != each->cluster_id())
          report(fmt::format("nodes {} and {} belong to different clusters", id, each->id()));
      }
      if (restored_.size() > 1) report("a cluster was formed from one of two backups");
    }
    for (const Host* const each : restored_) {
      if (each->is_serving() && !each->has_backup_records())
        report(fmt::format("the restored node {} joined another cluster", each->id()));
    }
  }

  void report(std::string text, Check kind = Check::kOneCluster) {
    if (!violation_) violation_ = Violation{kind, scheduler_.now() - kOrigin, 0, std::move(text)};
  }

  void expect(const char* failure, absl::FunctionRef<bool()> done) {
    run_until(scheduler_.now() + kFormationTimeout, done);
    if (!done()) report(failure, Check::kLiveness);
  }

  void run_for(Duration time) {
    run_until(scheduler_.now() + time, [] { return false; });
  }

  void run_until(Instant end, absl::FunctionRef<bool()> done) {
    for (check(); !violation_ && !done(); check()) {
      if (scheduler_.empty() || scheduler_.next_at() >= end) return scheduler_.advance_to(end);
      dispatch(scheduler_.pop());
    }
  }

  void dispatch(const Event& event) {
    switch (event.kind) {
      case EventKind::kStart:
        return host(event.node).start();
      case EventKind::kWake:
      case EventKind::kDiskDone:
      case EventKind::kCheckpointDone:
        return host(event.node).on_event(event);
      default:
        return network_.on_event(event);
    }
  }

  Random random_;
  Profile profile_;
  Scheduler scheduler_;
  Coverage coverage_;
  Invariants invariants_;  // ignored, because a new log may follow the loss of the only copy
  Network network_;
  NoTypedClients clients_;
  World world_;
  std::vector<std::unique_ptr<Host>> hosts_;
  std::vector<const Host*> restored_;
  bool has_single_nodes_data_ = false;
  std::set<std::uint8_t> running_unused_;                // hosts that still run without their peers
  std::map<std::uint8_t, replica::ClusterId> clusters_;  // of each disk, even if its node is down
  std::optional<Violation> violation_;
};

}  // namespace

std::optional<Violation> simulate_formation(std::uint64_t seed, Instant start, Trace& trace) {
  return FormationRun(seed, start, trace).run();
}

}  // namespace kvcluster::sim
