#include "frontend/listeners/message_history.hpp"

#include <algorithm>

namespace kvcluster::frontend {
namespace {

std::size_t bytes_of(const MessageHistory::Entry& entry) {
  const kv::Publication& publication = entry.message.publication;
  return sizeof(entry) + publication.channel.capacity() + publication.message.capacity();
}

}  // namespace

std::size_t MessageHistory::add(const node::AppliedEvents::Message& message, Instant now,
                                std::size_t max_bytes) {
  const bool fits = message.publication.message.size() <= max_bytes;
  if (fits) bytes_ += bytes_of(entries_.emplace_back(message, now));
  trim(now, fits ? max_bytes : 0);
  if (!fits) complete_after_ = message.index;
  return sizeof(Entry) + message.publication.channel.size() + message.publication.message.size();
}

void MessageHistory::advance(Index index, const std::shared_ptr<const kv::UserMap>& users) {
  if (index <= through_) return;
  through_ = index;
  if (users == users_) return;
  std::erase_if(permissions_changed_by_,
                [&](const auto& each) { return !users->contains(each.first); });
  for (const auto& [name, user] : *users) {
    const auto old = users_->find(name);
    if (old == users_->end() || old->second.created_at != user.created_at ||
        (user.enabled && !old->second.enabled) || old->second.selectors != user.selectors)
      permissions_changed_by_[name] = index;
  }
  users_ = users;
}

void MessageHistory::restart(Index index, Instant now) {
  entries_.clear();
  bytes_ = 0;
  complete_after_ = restarted_after_ = index;
  restarted_at_ = now;
}

void MessageHistory::trim(Instant now, std::size_t max_bytes) {
  while (!entries_.empty() && (bytes_ > max_bytes || now - entries_.front().added_at > kMaxAge)) {
    complete_after_ = entries_.front().message.index;
    bytes_ -= bytes_of(entries_.front());
    entries_.pop_front();
  }
}

auto MessageHistory::after(Index index) const
    -> std::ranges::subrange<std::deque<Entry>::const_iterator> {
  const auto is_earlier = [index](const Entry& entry) { return entry.message.index <= index; };
  return {std::ranges::partition_point(entries_, is_earlier), entries_.end()};
}

bool MessageHistory::had_same_permissions(BytesView user, Index index) const {
  const auto found = permissions_changed_by_.find(user);
  return found == permissions_changed_by_.end() || found->second < index;
}

}  // namespace kvcluster::frontend
