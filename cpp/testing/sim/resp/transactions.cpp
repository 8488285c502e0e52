// Transactions on watched keys, which another client creates and deletes.
//
// EXEC commits only if WATCH succeeded and the key has not changed since, and it aborts only if the
// key may have changed. However a transaction ends, the connection is then outside MULTI and
// watches nothing, and a queued SELECT has taken effect only if the transaction committed.
#include <algorithm>

#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {

Task RespWorkloads::change_keys(RespClient& client) {
  Random& random = client.random();
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(400));
    client.maybe_reconnect();
    const Bytes key = current_key(fmt::format("w{}", random.below(4)));
    Interval& change = changes_[key].emplace_back(now());
    // Usually the key is missing again afterwards, so that only the deletion reveals the change.
    client.send("MULTI");
    client.send("SET", key, unique_value());
    client.send(random.chance(3, 4) ? "DEL" : "STRLEN", key);
    client.send("EXEC");
    Response response;
    for (int i = 0; i < 4; ++i) response = co_await client.receive();
    change.outcome = response.outcome();
    if (response.ok()) change.received = now();
  }
}

Task RespWorkloads::watch_keys(RespClient& client) {
  Random& random = client.random();
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(300));
    client.maybe_reconnect();
    const Bytes key = current_key(fmt::format("w{}", random.below(4)));
    // WATCH can fail with LOADING only on a connection that has sent a KV.* command.
    if (client.connection() % 2 == 0) co_await client.call("KV.MININDEX", 0);
    Interval watch{now()};
    Response response = co_await client.call("WATCH", key);
    watch = {watch.sent, now(), response.outcome()};  // some libraries ignore an error
    co_await client.sleep_up_to(std::chrono::milliseconds(600));

    const bool selects = random.chance(1, 3);
    const bool is_invalid = random.chance(1, 10);
    const bool discards = random.chance(1, 10);
    Interval exec{now()};
    client.send("MULTI");
    client.send("SELECT", selects ? 1 : 0);
    client.send(is_invalid ? "UNKNOWN" : random.chance(1, 4) ? "STRLEN" : "INCR", "guarded");
    client.send(discards ? "DISCARD" : "EXEC");
    for (int i = 0; i < 4; ++i) response = co_await client.receive();
    exec.received = now();
    if (watch.outcome == check::Outcome::kFailed) world_.coverage.hit(Path::kWatchFailed);
    const bool committed = !response.items().empty();
    if (committed && is_invalid) client.report(Check::kWatch, "EXEC ran after an invalid command");
    if (committed || response.is_nil()) check_exec(client, key, watch, exec, committed);

    const bool is_selected = selects && committed;
    response = co_await client.call("CLIENT", "INFO");
    const Bytes info = response.ok() ? to_text(*response.reply) : "";
    if (response.ok() && !(info.contains(is_selected ? " db=1 " : " db=0 ") &&
                           info.contains(" multi=-1 watch=0 "))) {
      client.report(Check::kConnectionState, "after a transaction: " + info);
    }
    if (is_selected) client.disconnect();
  }
}

void RespWorkloads::check_exec(RespClient& client, const Bytes& key, Interval watch, Interval exec,
                               bool committed) {
  if (watch.outcome != check::Outcome::kOk) {
    if (committed) client.report(Check::kWatch, "EXEC committed after WATCH had failed");
    return;
  }
  const auto is_between = [&](const Interval& change) {
    return change.sent > watch.received && change.received < exec.sent;
  };
  const auto may_be_between = [&](const Interval& change) {
    return change.outcome != check::Outcome::kFailed && change.received >= watch.sent;
  };
  if (committed && std::ranges::any_of(changes_[key], is_between))
    client.report(Check::kWatch, fmt::format("EXEC committed although {} had changed", key));
  if (!committed && std::ranges::none_of(changes_[key], may_be_between))
    client.report(Check::kWatch, fmt::format("EXEC aborted although {} had not changed", key));
}

}  // namespace kvcluster::sim
