// Pipelines of reads, writes, scripts and transactions, which are never retried.
//
// The history is linearizable, and the commands of one connection take effect in order. A local
// read is never older than what its client has seen. Libraries resend a whole pipeline if one of
// its replies is LOADING, so none of its writes may then have been applied.
#include <algorithm>

#include "testing/sim/resp/workloads.hpp"
#include "testing/sim/workload/evaluated_calls.hpp"

namespace kvcluster::sim {

using check::ActionKind;

// One operation. Its result is the reply to the last of its commands.
struct RespWorkloads::Step {
  check::Operation* operation = nullptr;
  int commands = 1;
  bool has_epilogue = false;  // one more command follows, which restores the connection's state
  bool is_local_read = false;
};

RespWorkloads::Step RespWorkloads::send_step(RespClient& client, bool uses_revisions,
                                             std::uint64_t min_index) {
  const Profile& profile = world_.profile;
  Random& random = client.random();
  const std::uint64_t variant = random.below(2);
  const Bytes key = current_key(fmt::format("p{}", variant));
  const Bytes counter = current_key(fmt::format("q{}", variant));
  const Bytes value = make_value(random, unique_value(), profile.value_bytes);
  const check::Action put{.kind = ActionKind::kPut, .key = key, .argument = value};
  const check::Action add{.kind = ActionKind::kAdd, .key = counter, .argument = "1"};
  const auto step = [&](const check::Action& action) {
    return Step{&begin_operation(client, {action})};
  };
  // Increments are the only writes whose replies reveal the order in which they were applied.
  const std::uint64_t choice =
      profile.write_only_pipelines ? random.between(70, 86) : random.below(100);
  if (choice >= 60 && random.chance(profile.evaluated_percent, 100)) {
    client.send("EVAL", kIncrementScript, 1, counter);
    return step(add);
  }
  if (choice < 30) {
    client.send("SET", key, value);
    return step(put);
  }
  if (choice < 34) {  // the next command is not parsed until WATCH has its reply
    client.send("WATCH", key);
    client.send("GET", key);
    client.send("UNWATCH");
    return {step({.key = key}).operation, 2, true};
  }
  if (choice < 70) {
    client.send(uses_revisions ? "KV.GET" : "GET", key);
    return step({.key = key});
  }
  if (choice < 82) {
    client.send("INCR", counter);
    return step(add);
  }
  if (choice < 87) {
    client.send("MULTI");
    client.send("SET", key, value);
    client.send("INCR", counter);
    client.send("EXEC");
    return {&begin_operation(client, {put, add}), 4};
  }
  if (choice < 94 || !uses_revisions) {
    client.send("GET", counter);
    return step({.key = counter});
  }
  client.send("READONLY");
  client.send("KV.MININDEX", min_index);
  client.send("KV.GET", key);
  client.send("READWRITE");
  return {step({.key = key}).operation, 3, true, true};
}

Task RespWorkloads::send_pipelines(RespClient& client) {
  Random& random = client.random();
  std::map<Bytes, std::uint64_t> revisions;  // the latest that this client has seen
  std::uint64_t max_revision = 0;
  for (;;) {
    co_await client.sleep(pause_before_fault(random, 2 * world_.profile.pipeline_pause, {}));
    client.maybe_reconnect();
    // A client that sends a KV.* command receives different errors (reply/client_errors.hpp).
    const bool uses_revisions = client.connection() % 2 == 0;
    const std::map<Bytes, std::uint64_t> known = revisions;
    std::vector<Step> steps(random.between(2, world_.profile.pipeline_depth));
    const bool has_pauses = random.chance(world_.profile.write_only_pipelines ? 3 : 1, 4);
    for (Step& step : steps) {
      step = send_step(client, uses_revisions, max_revision);
      if (!has_pauses || random.chance(1, 2)) continue;
      co_await client.sleep(random_duration(random, 4 * world_.profile.latency_min));
    }
    // A node cannot know about the parts of a pipeline that have not arrived.
    const bool is_whole = client.flush() && !has_pauses;
    if (random.chance(1, 10)) client.half_close();
    bool saw_loading = false;
    for (Step& step : steps) {
      Response response;
      for (int i = 0; i < step.commands; ++i) {
        response = co_await client.receive();
        saw_loading |= response.is_error("LOADING");
      }
      finish_operation(*step.operation, response);
      const check::Action read = step.operation->actions.front();
      if (step.is_local_read) {
        step.operation->actions.clear();  // a local read is not linearizable
        if (response.ok() && known.contains(read.key) && read.revision < known.at(read.key)) {
          client.report(Check::kMonotonicReads,
                        fmt::format("a local read returned revision {} of {} after revision {}",
                                    read.revision, read.key, known.at(read.key)));
        }
      }
      if (step.has_epilogue) co_await client.receive();
      revisions[read.key] = std::max(revisions[read.key], read.revision);
      max_revision = std::max(max_revision, read.revision);
      if (random.chance(1, 200)) client.disconnect();
    }
    check_pipeline(client, steps, saw_loading && is_whole);
  }
}

void RespWorkloads::check_pipeline(RespClient& client, std::span<Step> steps, bool is_resent) {
  world_.coverage.hit(is_resent ? Path::kPipelineLoading : Path::kPipelined);
  if (!client.host().is_leader()) world_.coverage.hit(Path::kPipelineForwarded);
  std::set<Bytes> values_read;
  for (const Step& step : steps) {
    check::Operation& operation = *step.operation;
    if (operation.actions.empty()) continue;
    const check::Action& action = operation.actions.front();
    if (check::is_read(operation)) {
      if (action.result) values_read.insert(*action.result);
      continue;
    }
    // The linearizability checker ignores the order of a write whose outcome is unknown.
    if (action.kind == ActionKind::kPut && values_read.contains(*action.argument)) {
      client.report(Check::kLinearizable,
                    fmt::format("a read of {} saw a later write of its pipeline", action.key));
    }
    if (!is_resent) continue;
    if (operation.outcome == check::Outcome::kOk) {
      client.report(Check::kResend,
                    fmt::format("a pipeline received LOADING, but wrote {}", action.key));
    }
    operation.outcome = check::Outcome::kFailed;  // the checker finds it if it was applied
  }
}

}  // namespace kvcluster::sim
