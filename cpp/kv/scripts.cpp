#include "kv/scripts.hpp"

#include <absl/cleanup/cleanup.h>

#include "kv/script/run.hpp"
#include "kv/user_rights.hpp"

namespace kvcluster::kv {

Reply Scripts::run(BytesView user, BytesView id, Loader load,
                   absl::FunctionRef<Reply(Interpreter&)> use) {
  const auto found = index_.find(Key(user, id));
  const bool is_new = found == index_.end();
  const auto entry = is_new ? entries_.emplace(entries_.end()) : found->second;
  absl::Cleanup discard = [&] { erase(entry); };
  if (is_new) {
    entry->user = user;
    entry->id = id;
    index_.emplace(Key(entry->user, entry->id), entry);
    const Status loaded = load(entry->interpreter);
    if (!loaded) return Reply::error(loaded.error().context);
  }
  Reply reply = use(entry->interpreter);
  const std::size_t bytes = entry->interpreter.heap_bytes();
  if (bytes > kMaxHeapBytes) return reply;

  std::move(discard).Cancel();
  heap_bytes_ = heap_bytes_ + bytes - std::exchange(entry->heap_bytes, bytes);
  entries_.splice(entries_.end(), entries_, entry);
  while (entries_.size() > kMaxInterpreters || heap_bytes_ > kMaxHeapBytes) erase(entries_.begin());
  return reply;
}

void Scripts::evict(BytesView id) {
  for (auto next = entries_.begin(); next != entries_.end();) {
    const auto entry = next++;
    if (entry->id == id) erase(entry);
  }
}

void Scripts::erase(Entries::iterator entry) {
  heap_bytes_ -= entry->heap_bytes;
  index_.erase(Key(entry->user, entry->id));
  entries_.erase(entry);
}

std::shared_ptr<const UserRights> Scripts::rights_of(const std::shared_ptr<const UserMap>& users,
                                                     BytesView name) {
  if (users_ != users) rights_.clear();
  users_ = users;
  const auto user = users->find(name);
  if (user == users->end()) return nullptr;
  auto& rights = rights_[Bytes(name)];
  if (rights == nullptr) {
    rights = std::make_shared<const UserRights>(user->second.selectors, commands_of_scripts());
  }
  return rights;
}

}  // namespace kvcluster::kv
