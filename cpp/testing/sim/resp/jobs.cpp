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
  on_pop_final(client);  // this pop is a write, too
  Job& job = jobs_.at(value);
  Consumer& consumer = consumers_.at(client.connection());
  consumer.last = &job.deliveries.emplace_back(Delivery{client.host().id(), consumer.requested_at});
  if (job.deliveries.size() > 1) world_.coverage.hit(Path::kJobRepeated);
  if (final_deliveries(job) > 1)
    client.report(Check::kRedelivery, fmt::format("received {} after its pop was final", value));
}

void Jobs::on_pop_final(const RespClient& client) {
  if (Delivery* const last = std::exchange(consumers_[client.connection()].last, nullptr))
    last->final_at = world_.scheduler.now();
}

std::ptrdiff_t Jobs::final_deliveries(const Job& job) const {
  // A clone does not know the connections of the original node, so it redelivers their pops.
  if (world_.profile.clone_interval != Duration{}) return 0;
  return std::ranges::count_if(job.deliveries, [this](const Delivery& delivery) {
    const Instant end = std::min(delivery.final_at, world_.scheduler.now());
    return !world_.outages.had_outage(delivery.node, delivery.requested_at, end) &&
           world_.invariants.members().find(NodeId(delivery.node)) != nullptr;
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
  const auto was_sent = [this](const Bytes& value) {
    return std::ranges::any_of(consumers_, [&](const auto& consumer) {
      const auto& stream = consumer.second.stream;
      return stream && stream->sent_in_time().contains(value + "\r\n");
    });
  };
  for (const auto& [value, job] : jobs_) {
    const kv::Reply position = host.state().read(encode_words({"LPOS", job.key, value}));
    const bool is_stored = std::holds_alternative<std::int64_t>(position.value);
    if (is_stored && final_deliveries(job) > 0)
      world_.invariants.report(Check::kRedelivery, host.id(),
                               value + " returned after a final pop");
    if (job.is_acknowledged && job.deliveries.empty() && !is_stored &&
        !pending_pushes.contains(value) && !was_sent(value)) {
      world_.invariants.report(Check::kRedelivery, host.id(), value + " was lost");
    }
  }
}

}  // namespace kvcluster::sim
