#include "net/flush_queue.hpp"

#include <algorithm>
#include <cstddef>
#include <utility>

namespace kvcluster::net {

Flushable::~Flushable() {
  if (scheduled_) std::ranges::replace(flush_queue_->scheduled_, this, nullptr);
}

void Flushable::schedule_flush() {
  if (scheduled_) return;
  scheduled_ = true;
  flush_queue_->scheduled_.push_back(this);
}

void Flushable::schedule_early_flush() {
  schedule_flush();
  is_early_ = flush_queue_->has_early_ = true;
}

FlushQueue::~FlushQueue() {
  for (Flushable* const item : scheduled_) {
    if (item != nullptr) item->scheduled_ = false;
  }
}

void FlushQueue::flush() {
  if (std::exchange(has_early_, false)) flush_scheduled(/*only_early=*/true);
  flush_scheduled(/*only_early=*/false);
  scheduled_.clear();
}

void FlushQueue::flush_scheduled(bool only_early) {
  std::size_t flushed = 0;
  // Iterate by index, because a failed flush may schedule or destroy other objects.
  for (std::size_t i = 0; i < scheduled_.size(); ++i) {
    Flushable* const item = scheduled_[i];
    if (item == nullptr || (only_early && !item->is_early_)) continue;
    scheduled_[i] = nullptr;
    item->scheduled_ = item->is_early_ = false;
    item->flush();
    if (++flushed % kFlushesPerReport == 0 && on_progress) on_progress();
  }
}

}  // namespace kvcluster::net
