#include "testing/sim/resp/jobs.hpp"

#include <algorithm>

#include "testing/sim/workload/requests.hpp"

namespace kvcluster::sim {

void Jobs::on_pop_sent(const RespClient& client) {
  Consumer& consumer = consumers_[client.connection()];
  consumer.stream = client.stream();
  consumer.requested_at = world_.scheduler.now();
}

void Jobs::on_received(const RespClient& client, const Bytes& value) {
  if (!jobs_.contains(value))
    return client.report(Check::kRedelivery, "received a job that was never pushed");
  on_write_succeeded(client);  // this pop is a write, too
  Job& job = jobs_.at(value);
  Consumer& consumer = consumers_.at(client.connection());
  consumer.last = &job.deliveries.emplace_back(client.host().id(), consumer.requested_at);
  if (job.deliveries.size() > 1) world_.coverage.hit(Path::kJobRepeated);
  if (final_deliveries(job) > 1)
    client.report(Check::kRedelivery, fmt::format("received {} after its pop was final", value));
}

void Jobs::on_pop_final(const RespClient& client) {
  if (Delivery* const last = std::exchange(consumers_[client.connection()].last, nullptr))
    last->final_at = world_.scheduler.now();
}

void Jobs::on_write_succeeded(const RespClient& client) {
  if (Delivery* const last = consumers_[client.connection()].last)
    last->is_followed_by_write = true;
  on_pop_final(client);
}

void Jobs::on_dropped(const RespClient& client) {
  consumers_.at(client.connection()).last->is_dropped = true;
  world_.coverage.hit(Path::kJobDropped);
}

std::ptrdiff_t Jobs::final_deliveries(const Job& job) const {
  // A clone does not know the connections of the original node, so it redelivers their pops.
  if (world_.profile.clone_interval != Duration{}) return 0;
  return std::ranges::count_if(job.deliveries, [this](const Delivery& delivery) {
    if (world_.invariants.members().find(NodeId(delivery.node)) == nullptr) return false;
    const Instant end = std::min(delivery.final_at, world_.scheduler.now());
    return delivery.is_followed_by_write ||
           (!world_.outages.had_outage(delivery.node, delivery.requested_at, end) &&
            !world_.outages.has_failed_request(delivery.node, delivery.requested_at, end));
  });
}

void Jobs::check_stored(const Host& host) const {
  const kv::PendingPops& pending = host.state().keyspace().pending_pops();
  Bytes pending_pushes;
  for (const auto& [owner, count] : pending.counts()) {
    pending.scan(owner, Index{}, [&](Index /*index*/, BytesView push) {
      pending_pushes += push;
      return true;
    });
  }
  const auto times_sent = [this](const Bytes& value) {
    std::size_t count = 0;
    for (const auto& [connection, consumer] : consumers_) {
      const BytesView sent = consumer.stream ? consumer.stream->sent_in_time() : BytesView();
      for (std::size_t at = 0; (at = sent.find(value + "\r\n", at)) != BytesView::npos; ++at)
        ++count;
    }
    return count;
  };
  for (const auto& [value, job] : jobs_) {
    const kv::Reply position = host.state().read(encode_words({"LPOS", job.key, value}));
    const bool is_stored = std::holds_alternative<std::int64_t>(position.value);
    if (is_stored && final_deliveries(job) > 0)
      world_.invariants.report(Check::kRedelivery, host.id(),
                               value + " returned after a final pop");
    const bool is_dropped = !job.deliveries.empty() && job.deliveries.back().is_dropped;
    const bool is_owed =
        is_dropped ? to_number(host.state().read(encode_words({"SISMEMBER", kRecords, value}))) == 0
                   : job.is_acknowledged && job.deliveries.empty();
    if (is_owed && !is_stored && !pending_pushes.contains(value) &&
        times_sent(value) == job.deliveries.size()) {
      const char* const fate = is_dropped ? " was neither recorded nor returned" : " was lost";
      world_.invariants.report(Check::kRedelivery, host.id(), value + fate);
    }
  }
}

}  // namespace kvcluster::sim
