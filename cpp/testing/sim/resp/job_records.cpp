// A worker that pops a job on one connection and records it on another connection of the same node,
// as Celery does. It drops a job that it cannot record.
//
// The job returns if its node lost contact before the pop's confirmation was due, and that outage
// made the record fail.
#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {

Task RespWorkloads::record_jobs(RespClient& consumer, RespClient& recorder, Host& host) {
  // A node confirms a pop 0.1 s after the reply. Allow for the reply's latency and for clock drift.
  constexpr Duration kConfirmDelay = std::chrono::milliseconds(90);
  Random& random = consumer.random();
  const Bytes key = fmt::format("tasks.{}", host.id());
  for (bool has_job = false;;) {
    co_await consumer.sleep_up_to(std::chrono::milliseconds(300));
    if (!recorder.is_open()) recorder.connect_to(host, Link::kPrompt);
    if (!has_job) {
      const Bytes job = unique_value() + ":";
      jobs_.on_push_sent(key, job);
      const Response pushed = co_await recorder.call("RPUSH", key, job);
      has_job = pushed.ok();
      if (has_job) jobs_.on_push_acknowledged(job);
      continue;
    }
    co_await consumer.sleep(pause_before_fault(random, std::chrono::seconds(1), kConfirmDelay));
    if (!recorder.is_open()) continue;
    if (!consumer.is_open()) consumer.connect_to(host, Link::kPrompt);
    jobs_.on_pop_sent(consumer);
    Response response = co_await consumer.call("BLPOP", key, 0.01);
    has_job = false;
    if (response.items().empty()) continue;
    const Bytes job = to_text(response.items().back());
    jobs_.on_received(consumer, job);
    const Instant due = now() + kConfirmDelay;

    co_await consumer.sleep_up_to(random.chance(1, 2) ? kConfirmDelay : 3 * kConfirmDelay);
    if (random.chance(1, 2)) response = co_await recorder.call("SISMEMBER", Jobs::kRecords, job);
    if (response.ok()) response = co_await recorder.call("SADD", Jobs::kRecords, job);
    const Instant contact = world_.outages.last_contact(host.id());
    const bool is_outage = now() - contact > Outages::kMinOutage || consumer.stream()->has_exited();
    // A follower that does not forward refuses the record even after the outage has ended.
    // "`OOM` and other refusals return nothing".
    if (response.is_error("READONLY") || response.is_error("OOM")) continue;
    if (!response.ok() && contact < due && is_outage) jobs_.on_dropped(consumer);
  }
}

}  // namespace kvcluster::sim
