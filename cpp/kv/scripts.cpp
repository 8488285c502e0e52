// Each is a record of the keyspace's own, under its SHA-1:
//   varint index of the entry that brought it | u8 whether it was loaded | text
#include "kv/scripts.hpp"

#include <algorithm>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/command_table.hpp"
#include "kv/script/interpreter.hpp"
#include "kv/user_rights.hpp"

namespace kvcluster::kv {

Scripts::Scripts(Keyspace& keyspace) : keyspace_(keyspace) {}

Scripts::~Scripts() = default;

std::optional<Bytes> Scripts::text(BytesView sha1) const {
  if (!has(sha1)) return std::nullopt;
  const auto record = keyspace_.own_record(sha1);
  if (!record) return std::nullopt;  // damaged: what is computed from here on is thrown away
  Decoder in(*record);
  in.varint();
  in.u8();
  return Bytes(in.raw(in.remaining()));
}

void Scripts::add(BytesView sha1, BytesView text, const Known& known) {
  Bytes record;
  Encoder encoder(record);
  encoder.varint(known.index);
  encoder.boolean(known.is_loaded);
  encoder.raw(text);
  keyspace_.write_own_record(sha1, record);
  known_.insert_or_assign(Bytes(sha1), known);
  count(known, 1);
}

void Scripts::remove(Iterator script) {
  keyspace_.erase_own_record(script->first);
  count(script->second, -1);
  known_.erase(script);
}

void Scripts::count(const Known& known, int by) {
  const auto bytes = static_cast<std::ptrdiff_t>(known.bytes) * by;
  if (known.is_loaded) {
    loaded_bytes_ += bytes;
  } else {
    passing_ += by;
    passing_bytes_ += bytes;
  }
}

void Scripts::pass(BytesView sha1, BytesView text, Index index) {
  if (has(sha1)) return;
  add(sha1, text, {.index = index.value(), .is_loaded = false, .bytes = text.size()});
  while (passing_ > kMaxPassing || passing_bytes_ > kMaxPassingBytes) {
    // Of one entry there may be several: then the first by name goes.
    remove(std::ranges::min_element(known_, {}, [](const auto& script) {
      return std::pair(script.second.is_loaded, script.second.index);
    }));
  }
}

bool Scripts::load(BytesView sha1, BytesView text, Index index) {
  const auto known = known_.find(sha1);
  if (known != known_.end() && known->second.is_loaded) return true;
  if (loaded_bytes_ + static_cast<std::ptrdiff_t>(text.size()) > kMaxLoadedBytes) return false;
  if (known != known_.end()) remove(known);
  add(sha1, text, {.index = index.value(), .is_loaded = true, .bytes = text.size()});
  return true;
}

void Scripts::flush() {
  while (!known_.empty()) remove(known_.begin());
}

void Scripts::restore() {
  known_.clear();
  loaded_bytes_ = passing_ = passing_bytes_ = 0;
  keyspace_.scan_own_records([this](BytesView sha1, BytesView record) {
    if (sha1.starts_with('@')) return;  // no script
    Decoder in(record);
    Known known{.index = in.varint(), .is_loaded = in.boolean()};
    KV_CHECK(in.ok(), "a stored script is damaged");
    known.bytes = in.remaining();
    known_.emplace(sha1, known);
    count(known, 1);
  });
}

std::shared_ptr<const UserRights> Scripts::rights_of(const std::shared_ptr<const UserMap>& users,
                                                     BytesView name) {
  if (users_ != users) rights_.clear();
  users_ = users;
  const auto user = users->find(name);
  if (user == users->end()) return nullptr;
  auto& rights = rights_[Bytes(name)];
  if (rights == nullptr) {
    const auto commands = data_commands();
    rights = std::make_shared<const UserRights>(
        user->second.selectors, std::vector<const Command*>(commands.begin(), commands.end()));
  }
  return rights;
}

Interpreter& Scripts::interpreter() {
  if (interpreter_ == nullptr) interpreter_ = std::make_unique<Interpreter>();
  return *interpreter_;
}

}  // namespace kvcluster::kv
