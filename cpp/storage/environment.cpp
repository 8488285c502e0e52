#include "storage/environment.hpp"

#include <fmt/format.h>

#include <charconv>
#include <cstring>
#include <utility>

#include "base/check.hpp"
#include "storage/record_checksum.hpp"

namespace kvcluster::storage {
namespace {

constexpr std::string_view kCheckpointPrefix = "checkpoint-";
constexpr BytesView kMetaKey = "meta";
constexpr std::string_view kCannotBeRead = "the pages to a record are damaged";
constexpr std::string_view kWrongChecksum =
    "a record does not have the checksum that was written with it";

// To be remembered as checked. Others cost less than that.
constexpr std::size_t kLongRecord = std::size_t{16} << 10U;
constexpr std::size_t kMostRemembered = 65'536;

std::uint8_t number_of(kv::Space space) { return static_cast<std::uint8_t>(space); }

}  // namespace

Environment::Environment(const Disk& disk, std::uint64_t number, std::unique_ptr<Tree> tree)
    : path_(fmt::format("{}{}{}", disk.path(), disk.path().empty() ? "" : "/", name_of(number))),
      number_(number),
      tree_(std::move(tree)) {}

std::string Environment::name_of(std::uint64_t number) {
  return fmt::format("{}{}", kCheckpointPrefix, number);
}

std::optional<std::uint64_t> Environment::number_of(std::string_view name) {
  if (!name.starts_with(kCheckpointPrefix)) return std::nullopt;
  name.remove_prefix(kCheckpointPrefix.size());
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(name.data(), name.data() + name.size(), number);
  if (error != std::errc{} || end != name.data() + name.size()) return std::nullopt;
  return number;
}

Result<std::shared_ptr<Environment>> Environment::make(Disk& disk, std::uint64_t number,
                                                       const EnvironmentOptions& options) {
  KV_TRY(disk.make_directory(name_of(number)));
  auto tree = make_tree(disk, name_of(number), options.map_bytes);
  if (!tree) return std::unexpected(std::move(tree).error());
  return std::shared_ptr<Environment>(new Environment(disk, number, std::move(*tree)));
}

Result<std::shared_ptr<Environment>> Environment::open(Disk& disk, std::uint64_t number,
                                                       std::uint64_t commit,
                                                       const EnvironmentOptions& options) {
  auto tree = open_tree(disk, name_of(number), commit, options.map_bytes);
  if (!tree) return std::unexpected(std::move(tree).error());
  return std::shared_ptr<Environment>(new Environment(disk, number, std::move(*tree)));
}

Status Environment::grow() {
  const std::scoped_lock lock(views_mutex_);
  if (views_ != 0) {
    return fail(ErrorCode::kBusy, fmt::format("cannot grow the map of {} while it is read", path_));
  }
  return tree_->set_map_bytes(2 * tree_->map_bytes());
}

void Environment::shrink_away(std::shared_ptr<Environment> environment, const Rest& rest) {
  if (rest && environment.use_count() == 1) environment->tree_->shrink_away(rest);
  environment.reset();
}

// --- ReadTransaction

ReadTransaction::ReadTransaction(std::shared_ptr<Environment> environment,
                                 std::unique_ptr<TreeView> view)
    : environment_(std::move(environment)), view_(std::move(view)), holds_view_(true) {}

Result<ReadTransaction> ReadTransaction::begin(std::shared_ptr<Environment> environment) {
  std::unique_ptr<TreeView> view;
  {
    const std::scoped_lock lock(environment->views_mutex_);
    auto taken = environment->tree_->view();
    if (!taken) return std::unexpected(std::move(taken).error());
    view = std::move(*taken);
    ++environment->views_;
  }
  return ReadTransaction(std::move(environment), std::move(view));
}

ReadTransaction::~ReadTransaction() { release(); }

ReadTransaction::ReadTransaction(ReadTransaction&& other) noexcept
    : environment_(std::move(other.environment_)),
      view_(std::move(other.view_)),
      holds_view_(std::exchange(other.holds_view_, false)),
      damage_(std::move(other.damage_)),
      checked_(std::move(other.checked_)) {}

ReadTransaction& ReadTransaction::operator=(ReadTransaction&& other) noexcept {
  if (this == &other) return *this;
  release();
  view_ = std::move(other.view_);  // the old one ends before its environment
  environment_ = std::move(other.environment_);
  holds_view_ = std::exchange(other.holds_view_, false);
  damage_ = std::move(other.damage_);
  checked_ = std::move(other.checked_);
  return *this;
}

TreeSpace ReadTransaction::space() const {
  KV_CHECK(holds_view_, "a transaction is read only while it holds a view");
  return view_->space();
}

void ReadTransaction::release() {
  checked_.clear();
  if (!std::exchange(holds_view_, false)) return;
  const std::scoped_lock lock(environment_->views_mutex_);
  view_->release();
  --environment_->views_;
}

Status ReadTransaction::renew() {
  release();
  const std::scoped_lock lock(environment_->views_mutex_);
  KV_TRY(view_->renew());
  holds_view_ = true;
  ++environment_->views_;
  return {};
}

std::optional<BytesView> ReadTransaction::get(kv::Space space, BytesView key) const {
  return find(number_of(space), key);
}

std::optional<BytesView> ReadTransaction::meta() const { return find(kMetaSpace, kMetaKey); }

std::optional<BytesView> ReadTransaction::find(std::uint8_t space, BytesView key) const {
  KV_CHECK(holds_view_, "a transaction is read only while it holds a view");
  if (key.empty()) return std::nullopt;
  BytesView stored;
  const Found found = view_->find(space, key, stored);
  if (found == Found::kDamaged) note_damage(kCannotBeRead);
  return found == Found::kYes ? checked(space, key, stored) : std::nullopt;
}

std::optional<BytesView> ReadTransaction::checked(std::uint8_t space, BytesView key,
                                                  BytesView stored) const {
  const bool is_long = stored.size() >= kLongRecord;
  if (is_long && checked_.contains(stored.data())) {
    return stored.substr(0, stored.size() - kRecordChecksumBytes);
  }
  const auto value = checked_value(space, key, stored);
  if (!value) {
    note_damage(kWrongChecksum);
  } else if (is_long) {
    if (checked_.size() >= kMostRemembered) checked_.clear();
    checked_.insert(stored.data());
  }
  return value;
}

void ReadTransaction::note_damage(std::string_view what) const {
  if (!damage_.empty()) return;
  damage_ = fmt::format("{}/{}: {}", environment_->path_, kPagesFile, what);
}

void ReadTransaction::scan(kv::Space space, BytesView from,
                           const kv::Table::Visitor& visitor) const {
  ReadCursor cursor(*this, space);
  for (cursor.seek(from); cursor.valid(); cursor.next()) {
    if (!visitor(cursor.key(), cursor.value())) return;
  }
}

bool ReadTransaction::fetch(kv::Space space, std::span<const BytesView> keys,
                            std::size_t records) const {
  KV_CHECK(holds_view_, "a transaction is read only while it holds a view");
  return keys.empty() || view_->fetch(number_of(space), keys, records);
}

// --- ReadCursor

ReadCursor::ReadCursor(const ReadTransaction& transaction, kv::Space space)
    : transaction_(transaction), space_(number_of(space)) {
  KV_CHECK(transaction.holds_view_, "a cursor lives inside a view");
  cursor_ = transaction.view_->walk(space_);
}

void ReadCursor::check(Found found) {
  valid_ = false;
  if (found == Found::kDamaged) transaction_.note_damage(kCannotBeRead);
  if (found != Found::kYes) return;
  const auto value = transaction_.checked(space_, record_.key, record_.stored);
  if (!value) return;
  valid_ = true;
  value_ = *value;
}

// --- WriteTransaction

WriteTransaction::WriteTransaction(std::unique_ptr<TreeChange> change)
    : change_(std::move(change)) {}

Result<WriteTransaction> WriteTransaction::begin(Environment& environment) {
  auto change = environment.tree_->change();
  if (!change) return std::unexpected(std::move(change).error());
  return WriteTransaction(std::move(*change));
}

Status WriteTransaction::store(std::uint8_t space, BytesView key, BytesView value, bool last) {
  const auto place = change_->place(space, key, value.size() + kRecordChecksumBytes, last);
  if (!place) return std::unexpected(place.error());
  const std::uint32_t checksum = record_checksum(space, key, value);
  if (!value.empty()) std::memcpy(*place, value.data(), value.size());
  std::memcpy(*place + value.size(), &checksum, sizeof(checksum));
  return {};
}

Status WriteTransaction::put(kv::Space space, BytesView key, BytesView value) {
  return store(number_of(space), key, value, false);
}

Status WriteTransaction::append(kv::Space space, BytesView key, BytesView value) {
  return store(number_of(space), key, value, true);
}

Status WriteTransaction::erase(kv::Space space, BytesView key) {
  return change_->erase(number_of(space), key);
}

Status WriteTransaction::clear(kv::Space space) { return change_->clear(number_of(space)); }

Status WriteTransaction::put_meta(BytesView meta) {
  return store(kMetaSpace, kMetaKey, meta, false);
}

Status WriteTransaction::commit() { return change_->commit(); }

}  // namespace kvcluster::storage
