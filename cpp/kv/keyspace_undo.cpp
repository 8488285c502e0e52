// Changes of the keyspace that may be taken back.
#include <optional>
#include <ranges>
#include <utility>
#include <vector>

#include "base/codec.hpp"
#include "kv/keyspace.hpp"

namespace kvcluster::kv {
namespace {

// What watchers are told once it is kept.
class HeldChanges final : public ChangeObserver {
 public:
  void changed(const Change& change) override {
    Held& held = hold(change.key, change.value);
    held.kind = change.kind;
    held.database = change.database;
  }
  void message_added(BytesView stream, StreamId id, BytesView fields) override {
    hold(stream, fields).id = id;
  }
  void published(const Publication& publication) override { published_.push_back(publication); }
  void flushed() override { flushed_ = true; }
  void applied(Index /*index*/) override {}
  void restored(Index /*index*/) override {}

  void clear() {
    constexpr std::size_t kKeptRoom = 64;
    constexpr std::size_t kKeptBytes = std::size_t{64} << 10U;
    bytes_.clear();
    if (bytes_.capacity() > kKeptBytes) bytes_.shrink_to_fit();
    held_.clear();
    if (held_.capacity() > kKeptRoom) held_.shrink_to_fit();
    published_ = std::vector<Publication>();
    flushed_ = false;
  }
  void tell(ChangeObserver& observer) const {
    if (flushed_) observer.flushed();
    for (const Publication& publication : published_) observer.published(publication);
    for (Decoder in(bytes_); const Held& held : held_) {
      const BytesView key = in.raw(held.key_bytes);
      const BytesView value = in.raw(held.value_bytes);
      if (held.kind) {
        observer.changed({*held.kind, key, value, held.database});
      } else {
        observer.message_added(key, held.id, value);
      }
    }
  }

 private:
  struct Held {
    std::optional<ChangeKind> kind{};  // nullopt: a message of a stream
    StreamId id{};
    std::size_t key_bytes = 0;
    std::size_t value_bytes = 0;
    Database database = 0;
  };
  Held& hold(BytesView key, BytesView value) {
    bytes_.append(key).append(value);
    Held& held = held_.emplace_back();
    held.key_bytes = key.size();
    held.value_bytes = value.size();
    return held;
  }

  std::vector<Held> held_;
  Bytes bytes_;  // their keys and values, one after the other
  std::vector<Publication> published_;
  bool flushed_ = false;
};

}  // namespace

struct Keyspace::Before {
  MultisetHash hash;
  Databases databases{};
  std::uint64_t session_count = 0;
  std::uint64_t own_count = 0;
  std::uint64_t longest_value = 0;
  ExpiryStart expiry_start{};
  ChangeObserver* observer = nullptr;
  HeldChanges changes{};
};

Keyspace::Keyspace(Table& table, StateHash& hash)
    : table_(table), hash_(hash), before_(std::make_unique<Before>(hash.sum())) {}

Keyspace::~Keyspace() = default;

void Keyspace::begin_undoable() {
  before_->hash = hash_.sum();
  before_->databases = databases_;
  before_->session_count = session_count_;
  before_->own_count = own_count_;
  before_->longest_value = longest_value_;
  before_->expiry_start = expiry_start_;
  before_->observer = observer_;
  if (observer_ != nullptr) observer_ = &before_->changes;
  pages_.write_back();
  table_.begin();
}

void Keyspace::keep_changes() {
  table_.keep();
  observer_ = before_->observer;
  if (observer_ != nullptr) before_->changes.tell(*observer_);
  before_->changes.clear();
  erased_before_.clear();
}

void Keyspace::undo_changes() {
  table_.undo();
  pages_.restored();
  hash_.undo(before_->hash);
  databases_ = before_->databases;
  session_count_ = before_->session_count;
  own_count_ = before_->own_count;
  longest_value_ = before_->longest_value;
  for (const auto& [place, revision] : std::views::reverse(erased_before_)) *place = revision;
  expiry_start_ = std::move(before_->expiry_start);
  before_->changes.clear();
  keep_changes();
}

}  // namespace kvcluster::kv
