// Changes of the keyspace that may be taken back.
#include <optional>
#include <ranges>
#include <utility>
#include <vector>

#include "kv/keyspace.hpp"

namespace kvcluster::kv {
namespace {

// What watchers are told once it is kept.
class HeldChanges final : public ChangeObserver {
 public:
  void changed(const Change& change) override {
    held_.push_back({.kind = change.kind,
                     .key = Bytes(change.key),
                     .value = Bytes(change.value),
                     .database = change.database});
  }
  void message_added(BytesView stream, StreamId id, BytesView fields) override {
    held_.push_back({.id = id, .key = Bytes(stream), .value = Bytes(fields)});
  }
  void published(const Publication& publication) override { published_.push_back(publication); }
  void flushed() override { flushed_ = true; }
  void applied(Index /*index*/) override {}
  void restored(Index /*index*/) override {}

  void tell(ChangeObserver& observer) const {
    if (flushed_) observer.flushed();
    for (const Publication& publication : published_) observer.published(publication);
    for (const Held& held : held_) {
      if (held.kind) {
        observer.changed({*held.kind, held.key, held.value, held.database});
      } else {
        observer.message_added(held.key, held.id, held.value);
      }
    }
  }

 private:
  struct Held {
    std::optional<ChangeKind> kind{};  // nullopt: a message of a stream
    StreamId id{};
    Bytes key{};
    Bytes value{};
    Database database = 0;
  };
  std::vector<Held> held_;
  std::vector<Publication> published_;
  bool flushed_ = false;
};

}  // namespace

struct Keyspace::Before {
  MultisetHash hash;
  Databases databases;
  std::uint64_t session_count;
  std::uint64_t longest_value;
  ExpiryStart expiry_start;
  ChangeObserver* observer;
  HeldChanges changes;
};

Keyspace::Keyspace(Table& table, StateHash& hash) : table_(table), hash_(hash) {}

Keyspace::~Keyspace() = default;

void Keyspace::begin_undoable() {
  before_ = std::make_unique<Before>(hash_.sum(), databases_, session_count_, longest_value_,
                                     expiry_start_, observer_, HeldChanges());
  if (observer_ != nullptr) observer_ = &before_->changes;
  pages_.write_back();
  table_.begin();
}

void Keyspace::keep_changes() {
  table_.keep();
  observer_ = before_->observer;
  if (observer_ != nullptr) before_->changes.tell(*observer_);
  before_.reset();
  erased_before_.clear();
}

void Keyspace::undo_changes() {
  table_.undo();
  pages_.restored();
  hash_.undo(before_->hash);
  databases_ = before_->databases;
  session_count_ = before_->session_count;
  longest_value_ = before_->longest_value;
  for (const auto& [place, revision] : std::views::reverse(erased_before_)) *place = revision;
  expiry_start_ = std::move(before_->expiry_start);
  before_->changes = {};
  keep_changes();
}

}  // namespace kvcluster::kv
