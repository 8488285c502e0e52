// Each is a record of the keyspace's own, under its SHA-1:
//   varint index of the entry that brought it | u8 whether it was loaded | text
#include "kv/scripts.hpp"

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/script/run.hpp"
#include "kv/user_rights.hpp"

namespace kvcluster::kv {

Scripts::Scripts(Keyspace& keyspace) : keyspace_(keyspace) {}

Scripts::~Scripts() = default;

std::optional<Scripts::Script> Scripts::by_sha1(BytesView sha1) const {
  if (last_ && last_->sha1 == sha1) return last_;
  const auto known = known_.find(sha1);
  if (known == known_.end()) return std::nullopt;
  return last_ =
             Script{.sha1 = known->first, .text = known->second.text, .head = known->second.head};
}

std::optional<Scripts::Script> Scripts::by_text(BytesView text) const {
  if (last_ && last_->text == text) return last_;
  const auto known = by_text_.find(text);
  if (known == by_text_.end()) return std::nullopt;
  return by_sha1(known->second);
}

void Scripts::add(BytesView sha1, Known known) {
  Bytes record;
  Encoder encoder(record);
  encoder.varint(known.index);
  encoder.boolean(known.is_loaded);
  encoder.raw(known.text);
  keyspace_.write_own_record(sha1, record);
  remember(sha1, std::move(known));
}

void Scripts::remember(BytesView sha1, Known known) {
  const auto head = script_head(known.text);
  KV_CHECK(head, "a stored script is damaged");
  known.head = *head;
  (known.is_loaded ? loaded_bytes_ : passing_bytes_) += std::ssize(known.text);
  const auto script = known_.emplace(sha1, std::move(known)).first;
  by_text_.emplace(script->second.text, script->first);
  if (!script->second.is_loaded) passing_.emplace(script->second.index, script->first);
}

void Scripts::remove(Iterator script) {
  keyspace_.erase_own_record(script->first);
  const Known& known = script->second;
  (known.is_loaded ? loaded_bytes_ : passing_bytes_) -= std::ssize(known.text);
  passing_.erase({known.index, script->first});
  by_text_.erase(BytesView(known.text));
  known_.erase(script);
  last_.reset();
}

void Scripts::pass(BytesView sha1, BytesView text, Index index) {
  if (has(sha1)) return;
  add(sha1, {.index = index.value(), .is_loaded = false, .text = Bytes(text)});
  while (passing_.size() > kMaxPassing || passing_bytes_ > kMaxPassingBytes) {
    remove(known_.find(passing_.begin()->second));
  }
}

bool Scripts::load(BytesView sha1, BytesView text, Index index) {
  const auto known = known_.find(sha1);
  if (known != known_.end() && known->second.is_loaded) return true;
  if (loaded_bytes_ + static_cast<std::ptrdiff_t>(text.size()) > kMaxLoadedBytes) return false;
  const std::size_t loaded = known_.size() - passing_.size();
  if (loaded >= kMaxLoaded && keyspace_.level() >= kLongValuesLevel) return false;
  if (known != known_.end()) remove(known);
  add(sha1, {.index = index.value(), .is_loaded = true, .text = Bytes(text)});
  return true;
}

void Scripts::flush() {
  while (!known_.empty()) remove(known_.begin());
}

void Scripts::restore() {
  last_.reset();
  by_text_.clear();
  passing_.clear();
  known_.clear();
  loaded_bytes_ = passing_bytes_ = 0;
  keyspace_.scan_own_records([this](BytesView sha1, BytesView record) {
    if (sha1.starts_with('@') || sha1.starts_with('#')) return;  // other state, or a library
    Decoder in(record);
    Known known{.index = in.varint(), .is_loaded = in.boolean()};
    KV_CHECK(in.ok(), "a stored script is damaged");
    known.text = in.raw(in.remaining());
    remember(sha1, std::move(known));
  });
  functions_.restore();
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

Interpreter& Scripts::interpreter(FeatureLevel level) {
  auto& chosen = level < kFunctionsLevel ? older_interpreter_ : interpreter_;
  if (chosen == nullptr) chosen = std::make_unique<Interpreter>(level);
  return *chosen;
}

}  // namespace kvcluster::kv
