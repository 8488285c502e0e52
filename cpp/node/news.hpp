// What the entries that a node has applied in one turn mean to the clients that wait.
#pragma once

#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "kv/change.hpp"

namespace kvcluster::node {

struct News {
  struct Message {
    Index index;  // of the entry that published it
    kv::Publication publication;
  };

  // The keys that changed, while anybody waits for one.
  std::vector<std::pair<kv::Database, Bytes>> keys{};
  bool all_keys = false;  // any key may have changed
  std::vector<Message> messages{};
  // A snapshot took the place of the entries up to here, and their messages are lost; 0: none did.
  Index skipped_to{};

  [[nodiscard]] bool empty() const { return keys.empty() && !all_keys && messages.empty(); }
};

}  // namespace kvcluster::node
