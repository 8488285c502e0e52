#include "testing/sim/resp/workloads.hpp"

#include <algorithm>
#include <functional>
#include <utility>

namespace kvcluster::sim {

void RespWorkloads::begin() {
  constexpr std::uint64_t kFirstNumber = 100;  // the other clients are numbered from 0
  const auto new_client = [this]() -> RespClient& {
    return clients_.emplace_back(world_, hosts_, kFirstNumber + clients_.size());
  };
  const auto start = [&](int count, Task (RespWorkloads::*workload)(RespClient&)) {
    for (int i = 0; i < count; ++i) tasks_.push_back((this->*workload)(new_client()));
  };
  const Profile& profile = world_.profile;
  start(profile.pipelines, &RespWorkloads::send_pipelines);
  if (profile.locks) start(3, &RespWorkloads::take_locks);
  if (profile.expiry) {
    start(1, &RespWorkloads::issue_expiring);
    start(3, &RespWorkloads::read_expiring);
  }
  if (profile.transactions) {
    start(1, &RespWorkloads::change_keys);
    start(2, &RespWorkloads::watch_keys);
  }
  if (profile.queues) {
    start(1, &RespWorkloads::produce);
    start(4, &RespWorkloads::consume);
    start(3, &RespWorkloads::read_stream);
    start(1, &RespWorkloads::wait_without_timeout);
    start(1, &RespWorkloads::send_and_hang_up);
    for (int i = 0; i < 3; ++i) {
      RespClient& holder = new_client();
      tasks_.push_back(hold_tokens(holder, new_client()));
    }
  }
  if (profile.listeners) {
    start(2, &RespWorkloads::announce);
    start(3, &RespWorkloads::subscribe);
    start(1, &RespWorkloads::cache);
    for (const auto workload : {&RespWorkloads::read_through_cache, &RespWorkloads::unsubscribe}) {
      RespClient& listener = new_client();
      tasks_.push_back((this->*workload)(listener, new_client()));
    }
  }
  if (profile.eviction)
    start(1, profile.cache_reads ? &RespWorkloads::read_cache : &RespWorkloads::fill_cache);
  if (profile.revocations) {
    RespClient& admin = new_client();
    tasks_.push_back(revoke(admin, new_client()));
  }
  if (profile.proxy) {
    proxied_.emplace(world_, hosts_, [this](Random& random, Duration max) {
      return pause_before_fault(random, max, {});
    });
  }
  if (!profile.outages) return;
  world_.on_sent = std::bind_front(&WriteOrder::on_sent, &write_order_);
  world_.on_delivered = std::bind_front(&WriteOrder::on_delivered, &write_order_);
  start(4, &RespWorkloads::write_impatiently);
  start(1, &RespWorkloads::probe_node);
  for (const auto& host : std::span(hosts_).subspan(1)) {
    tasks_.push_back(measure_absences(new_client(), *host));
    tasks_.push_back(stay_connected(new_client(), *host));
    tasks_.push_back(write_patiently(new_client(), *host));
    if (profile.queues && !profile.redelivery) continue;  // the producer turns redelivery off
    RespClient& consumer = new_client();
    tasks_.push_back(record_jobs(consumer, new_client(), *host));
  }
}

void RespWorkloads::stop() {
  for (RespClient& client : clients_) client.stop();
  if (proxied_) proxied_->stop();
}

void RespWorkloads::check_stored(const Host& host) const {
  jobs_.check_stored(host);
  check_group_entries(host);
  write_order_.check_lists(host);
  if (proxied_) proxied_->check_stored(host);
}

Duration RespWorkloads::pause_before_fault(Random& random, Duration max, Duration margin) const {
  const Profile& profile = world_.profile;
  // The round trip of a write that a follower forwards and the leader replicates.
  const Duration round_trip = 2 * profile.latency_min + 4 * profile.latency_max + profile.sync_max;
  const Duration pause = random_duration(random, max);
  const auto busy = busy_times_.upper_bound(now() + round_trip + margin);
  if (busy == busy_times_.end()) return pause;
  return std::min(pause, *busy - now() - random_duration(random, round_trip + margin));
}

Bytes RespWorkloads::current_key(BytesView name) const {
  return fmt::format("{}.{}", name, key_epoch((now() - kOrigin).count()));
}

check::Operation& RespWorkloads::begin_operation(const RespClient& client,
                                                 std::vector<check::Action> actions) {
  return history_.emplace_back(check::Operation{.process = client.number(),
                                                .invoked = (now() - kOrigin).count(),
                                                .outcome = check::Outcome::kUnknown,
                                                .actions = std::move(actions),
                                                .connection = client.connection(),
                                                .sequence = history_.size() + 1});
}

// An operation with several actions is a transaction.
void RespWorkloads::finish_operation(check::Operation& operation, const Response& response) const {
  operation.returned = (now() - kOrigin).count();
  operation.outcome = response.outcome();
  if (response.is_error("UNCERTAIN")) world_.coverage.hit(Path::kUncertain);
  for (std::size_t i = 0; i < operation.actions.size() && response.ok(); ++i) {
    const bool is_exec = operation.actions.size() > 1;
    KV_CHECK(!is_exec || response.items().size() == operation.actions.size(),
             "EXEC must return one reply for each command");
    KV_CHECK(record_reply(operation.actions[i], is_exec ? response.items()[i] : *response.reply),
             "the reply does not fit its command");
  }
}

void RespWorkloads::take_history(check::History& history, ClientCounters& counters) {
  for (check::Operation& operation : history_) {
    const bool is_ok = operation.outcome == check::Outcome::kOk;
    const bool is_void = operation.outcome == check::Outcome::kFailed || check::is_read(operation);
    ++counters.issued;
    ++(is_ok ? counters.succeeded : is_void ? counters.failed : counters.unknown);
    if (!operation.actions.empty() && (is_ok || !is_void)) history.push_back(std::move(operation));
  }
}

}  // namespace kvcluster::sim
