#include "client/election_trial.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <optional>
#include <ranges>
#include <thread>
#include <vector>

#include "client/child_process.hpp"
#include "client/cluster_client.hpp"
#include "client/reply_text.hpp"

namespace kvcluster::client {
namespace {

using Millis = std::chrono::milliseconds;

constexpr int kNodes = 3;
constexpr Millis kPollInterval{2};
constexpr Millis kRequestTimeout{500};
constexpr Millis kCommandTimeout{10'000};  // a write waits for the disks
constexpr Millis kStartupTimeout{20'000};  // for the first election, even on a slow machine
constexpr Millis kFailoverTimeout{1'000};  // the limit under test
constexpr Millis kCatchUpTimeout{10'000};

struct TrialNode {
  int id;
  ReservedPort port;
  std::optional<ChildProcess> process;

  [[nodiscard]] Address address() const { return {"127.0.0.1", port.number()}; }
  [[nodiscard]] bool is_running() const { return process.has_value(); }
};

using Fields = std::map<std::string, std::string>;

class Trial {
 public:
  explicit Trial(const TrialOptions& options) : options_(options) {}

  Status run() {
    KV_TRY(start());
    KV_TRY(write("before", "written to the first leader"));
    KV_TRY(kill_leader());
    KV_TRY(write("after", "written to the second leader"));
    KV_TRY(read_from_follower());
    KV_TRY(restart_old_leader());
    return compare_hashes();
  }

 private:
  void report(const std::string& line) const { options_.report(line); }

  // Polls until `done` returns true. Errors: kTimeout, with `failure` in the message.
  template <typename Done>
  Status wait_until(Millis limit, const std::string& failure, const Done& done) {
    const auto deadline = Clock::now() + limit;
    while (!done()) {
      if (options_.interrupted != nullptr && options_.interrupted->load()) {
        return fail(ErrorCode::kClosed, "interrupted");
      }
      for (auto& node : nodes_) KV_TRY(check_running(node));
      if (Clock::now() >= deadline) {
        return fail(ErrorCode::kTimeout, fmt::format("{} within {} ms", failure, limit.count()));
      }
      std::this_thread::sleep_for(kPollInterval);
    }
    return {};
  }

  Status check_running(TrialNode& node) {
    if (!node.is_running()) return {};
    const auto status = node.process->try_wait();
    if (!status) return {};
    node.process.reset();
    return fail(ErrorCode::kClosed,
                fmt::format("node {} exited unexpectedly with {}; see {}", node.id,
                            describe_wait_status(*status), log_path(node)));
  }

  [[nodiscard]] std::string log_path(const TrialNode& node) const {
    return fmt::format("{}/node-{}.log", options_.directory, node.id);
  }

  Status launch(TrialNode& node) {
    std::vector<std::string> peers;
    for (const auto& other : nodes_) {
      if (other.id != node.id)
        peers.push_back(fmt::format("{}@{}", other.id, other.address().text()));
    }
    auto process = ChildProcess::start(
        options_.kvstore,
        {"--id", std::to_string(node.id), "--port", std::to_string(node.port.number()), "--peers",
         fmt::format("{}", fmt::join(peers, ",")), "--data-dir",
         fmt::format("{}/node-{}", options_.directory, node.id)},
        log_path(node));
    if (!process) return std::unexpected(process.error());
    node.process.emplace(std::move(*process));
    return {};
  }

  Result<kv::Reply> execute(const TrialNode& node, const std::vector<std::string>& args) {
    auto connection = Connection::open(node.address(), Clock::now() + kRequestTimeout);
    if (!connection) return std::unexpected(connection.error());
    return connection->call(args, Clock::now() + kCommandTimeout);
  }

  // Returns the fields of the reply, with nested names as "outer.inner". Returns an empty map if
  // the node does not respond.
  Fields query_fields(const TrialNode& node, const std::string& command) {
    Fields fields;
    auto connection = Connection::open(node.address(), Clock::now() + kRequestTimeout);
    if (!connection) return fields;
    const auto hello = connection->call({"HELLO", "3"}, Clock::now() + kRequestTimeout);
    if (!hello || hello->is_error()) return fields;
    const auto reply = connection->call({command}, Clock::now() + kRequestTimeout);
    if (reply) flatten(*reply, "", fields);
    return fields;
  }

  static void flatten(const kv::Reply& reply, const std::string& prefix, Fields& fields) {
    const auto* map = std::get_if<kv::Map>(&reply.value);
    if (map == nullptr) return;
    for (const auto& [name, value] : map->items) {
      const std::string path = prefix + to_text(name, Shape::kPlain);
      if (std::holds_alternative<kv::Map>(value.value)) {
        flatten(value, path + ".", fields);
      } else {
        fields[path] = to_text(value, Shape::kPlain);
      }
    }
  }

  // Returns the leader if it has committed an entry in its term, or nullptr.
  TrialNode* serving_leader() {
    for (auto& node : nodes_) {
      if (node.is_running() && query_fields(node, "KV.STATUS")["is_leader"] == "true") return &node;
    }
    return nullptr;
  }

  Status start() {
    for (int id = 1; id <= kNodes; ++id) {
      auto port = ReservedPort::reserve();
      if (!port) return std::unexpected(port.error());
      nodes_.push_back({id, std::move(*port), std::nullopt});
    }
    for (auto& node : nodes_) KV_TRY(launch(node));
    KV_TRY(wait_until(kStartupTimeout, "no leader was elected",
                      [this] { return (leader_ = serving_leader()) != nullptr; }));
    term_ = query_fields(*leader_, "KV.STATUS")["raft.term"];
    report(fmt::format("three nodes on ports {}, {}, {}: node {} is the leader in term {}",
                       nodes_[0].port.number(), nodes_[1].port.number(), nodes_[2].port.number(),
                       leader_->id, term_));
    return {};
  }

  Status write(const std::string& key, const std::string& value) {
    const auto start_time = Clock::now();
    const auto reply = execute(*leader_, {"SET", key, value});
    if (!reply) return std::unexpected(reply.error());
    if (*reply != kv::Reply::ok()) {
      return fail(ErrorCode::kUnavailable,
                  fmt::format("unexpected reply to the write from node {}: {}", leader_->id,
                              to_text(*reply, Shape::kPlain)));
    }
    report(fmt::format("write to the leader, node {}: OK after {:.2f} ms", leader_->id,
                       milliseconds_since(start_time)));
    return {};
  }

  static double milliseconds_since(Clock::time_point start_time) {
    return std::chrono::duration<double, std::milli>(Clock::now() - start_time).count();
  }

  // Returns true if any surviving node has stopped following the dead leader.
  bool failure_detected(const std::string& dead) {
    return std::ranges::any_of(nodes_, [&](TrialNode& node) {
      if (!node.is_running()) return false;
      auto fields = query_fields(node, "KV.STATUS");
      return !fields.empty() && (fields["leader"] != dead || fields["role"] != "follower");
    });
  }

  Status kill_leader() {
    killed_ = leader_;
    const std::string dead = std::to_string(killed_->id);
    killed_->process->kill_now();
    killed_->process.reset();
    const auto start_time = Clock::now();
    report(fmt::format("node {} killed with SIGKILL", killed_->id));
    KV_TRY(wait_until(kFailoverTimeout, "no node detected the leader failure",
                      [&] { return failure_detected(dead); }));
    const double detected_ms = milliseconds_since(start_time);
    KV_TRY(wait_until(kFailoverTimeout, "no new leader was elected",
                      [this] { return (leader_ = serving_leader()) != nullptr; }));
    const double elected_ms = milliseconds_since(start_time);
    term_ = query_fields(*leader_, "KV.STATUS")["raft.term"];
    report(fmt::format(
        "failure detected after {:.0f} ms; node {} became leader in term {} after {:.0f} ms",
        detected_ms, leader_->id, term_, elected_ms));
    return {};
  }

  Status read_from_follower() {
    const auto follower = std::ranges::find_if(
        nodes_, [this](const TrialNode& node) { return node.is_running() && &node != leader_; });
    const auto reply = execute(*follower, {"MGET", "before", "after"});
    if (!reply) return std::unexpected(reply.error());
    const auto expected = kv::Reply::array({kv::Reply::bulk("written to the first leader"),
                                            kv::Reply::bulk("written to the second leader")});
    if (*reply != expected) {
      return fail(ErrorCode::kCorruption,
                  fmt::format("unexpected reply to the read from follower {}: {}", follower->id,
                              to_text(*reply, Shape::kPlain)));
    }
    report(fmt::format("read from a follower, node {}: both values are correct", follower->id));
    return {};
  }

  Status restart_old_leader() {
    KV_TRY(launch(*killed_));
    const std::string leader = std::to_string(leader_->id);
    KV_TRY(wait_until(kCatchUpTimeout, "the old leader did not follow the new one", [&] {
      auto fields = query_fields(*killed_, "KV.STATUS");
      return fields["role"] == "follower" && fields["leader"] == leader;
    }));
    report(fmt::format("old leader, node {}, restarted: it is a follower in term {}", killed_->id,
                       query_fields(*killed_, "KV.STATUS")["raft.term"]));
    return {};
  }

  Result<std::string> state_hash(const TrialNode& node) {
    const auto reply = execute(node, {"KV.HASH", "FULL"});
    if (!reply) return std::unexpected(reply.error());
    const auto* array = std::get_if<kv::Array>(&reply->value);
    if (array == nullptr || array->items.size() != 3) {
      return fail(ErrorCode::kUnavailable,
                  fmt::format("unexpected reply to KV.HASH FULL from node {}: {}", node.id,
                              to_text(*reply, Shape::kPlain)));
    }
    return to_text(array->items[1], Shape::kPlain);
  }

  Status compare_hashes() {
    std::vector<Fields> states;
    KV_TRY(wait_until(kCatchUpTimeout, "the nodes did not reach the same index", [&] {
      states.clear();
      for (const auto& node : nodes_) states.push_back(query_fields(node, "KV.HASH"));
      return std::ranges::all_of(states, [&](Fields& state) {
        return !state["index"].empty() && state["index"] == states.front()["index"];
      });
    }));
    // Only an election can add an entry now, and that entry does not change the state hash.
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      const auto hash = state_hash(nodes_[i]);
      if (!hash) return std::unexpected(hash.error());
      states[i]["hash"] = *hash;
      if (states[i] != states[0]) {
        return fail(ErrorCode::kCorruption,
                    fmt::format("nodes 1 and {} differ at index {}: {}, but {}", i + 1,
                                states[0]["index"], describe(states[0]), describe(states[i])));
      }
    }
    report(fmt::format("all three nodes are at index {} with state hash {}", states[0]["index"],
                       states[0]["hash"]));
    return {};
  }

  static std::string describe(Fields& state) {
    return fmt::format("state hash {:.16} with checksums {:.16} and {:.16}", state["hash"],
                       state["state"], state["history"]);
  }

  const TrialOptions& options_;
  std::vector<TrialNode> nodes_;
  TrialNode* leader_ = nullptr;
  TrialNode* killed_ = nullptr;
  std::string term_;
};

}  // namespace

Status run_election_trial(const TrialOptions& options) { return Trial(options).run(); }

}  // namespace kvcluster::client
