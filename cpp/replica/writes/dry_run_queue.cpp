#include "replica/writes/dry_run_queue.hpp"

#include <algorithm>

#include "base/check.hpp"

namespace kvcluster::replica {

std::vector<QueuedWrite> DryRunQueue::admit(std::vector<QueuedWrite> requests, bool is_stalled) {
  if (!is_stalled && empty() && std::ranges::none_of(requests, &QueuedWrite::needs_dry_run)) {
    return requests;
  }
  for (QueuedWrite& request : requests) {
    if (request.needs_dry_run) ++dry_runs_;
    queue_.push_back(std::move(request));
  }
  return {};
}

QueuedWrite DryRunQueue::pop() {
  KV_CHECK(!empty(), "the dry run queue must not be empty");
  QueuedWrite request = std::move(queue_.front());
  queue_.pop_front();
  needed_bytes_ = 0;
  if (request.needs_dry_run) --dry_runs_;
  KV_CHECK(dry_runs_ <= queue_.size(), "only queued writes may be counted as dry runs");
  return request;
}

std::vector<QueuedWrite> DryRunQueue::take_from(NodeId node) {
  std::vector<QueuedWrite> taken;
  if (!empty() && front().origin.node == node) needed_bytes_ = 0;
  for (QueuedWrite& write : std::exchange(queue_, {})) {
    if (write.origin.node != node) {
      queue_.push_back(std::move(write));
    } else {
      if (write.needs_dry_run) --dry_runs_;
      taken.push_back(std::move(write));
    }
  }
  return taken;
}

void DryRunQueue::move_to_back(const Connections& connections) {
  if (connections.empty()) return;
  const std::uint64_t first = front().origin.sequence;
  std::vector<QueuedWrite> moved;
  for (QueuedWrite& write : std::exchange(queue_, {})) {
    if (!write.must_follow(connections)) {
      queue_.push_back(std::move(write));
    } else {
      moved.push_back(std::move(write));
    }
  }
  for (QueuedWrite& write : moved) queue_.push_back(std::move(write));
  if (front().origin.sequence != first) needed_bytes_ = 0;
}

}  // namespace kvcluster::replica
