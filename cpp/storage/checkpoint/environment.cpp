#include "storage/checkpoint/environment.hpp"

#include <fmt/format.h>

#include <charconv>
#include <utility>

#include "base/crc32c.hpp"
#include "storage/checkpoint/record_checksum.hpp"

namespace kvcluster::storage {
namespace {

constexpr std::string_view kCheckpointPrefix = "checkpoint-";
constexpr BytesView kMetaKey = "meta";
constexpr std::string_view kCorruptPages = "corrupt page on the path to a record";
constexpr std::string_view kChecksumMismatch = "record checksum mismatch";

constexpr std::size_t kMaxVerifiedRecords = 65'536;

std::uint8_t space_id(kv::Space space) { return static_cast<std::uint8_t>(space); }

}  // namespace

Environment::Environment(const Disk& disk, std::uint64_t number, std::unique_ptr<Tree> tree)
    : path_(fmt::format("{}{}{}/{}", disk.path(), disk.path().empty() ? "" : "/", name_of(number),
                        kDataFile)),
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

Result<std::shared_ptr<Environment>> Environment::open(Disk& disk, std::uint64_t number,
                                                       OpenMode mode) {
  if (mode == OpenMode::kCreateNew) KV_TRY(disk.make_directory(name_of(number)));
  auto tree = disk.open_tree(name_of(number), mode);
  if (!tree) return std::unexpected(std::move(tree).error());
  return std::shared_ptr<Environment>(new Environment(disk, number, std::move(*tree)));
}

// --- ReadTransaction

ReadTransaction::ReadTransaction(std::shared_ptr<Environment> environment,
                                 std::unique_ptr<TreeView> view)
    : environment_(std::move(environment)), view_(std::move(view)) {}

Result<ReadTransaction> ReadTransaction::begin(std::shared_ptr<Environment> environment) {
  auto view = environment->tree().begin_read();
  if (!view) return std::unexpected(std::move(view).error());
  return ReadTransaction(std::move(environment), std::move(*view));
}

ReadTransaction& ReadTransaction::operator=(ReadTransaction&& other) noexcept {
  view_ = std::move(other.view_);  // closes the old view before its environment
  environment_ = std::move(other.environment_);
  verified_records_ = std::move(other.verified_records_);
  return *this;
}

Status ReadTransaction::renew() {
  auto view = environment_->tree().begin_read();
  if (!view) return std::unexpected(std::move(view).error());
  view_ = std::move(*view);
  verified_records_.clear();
  return {};
}

std::optional<BytesView> ReadTransaction::get(kv::Space space, BytesView key) const {
  return find(space_id(space), key);
}

std::optional<BytesView> ReadTransaction::meta() const { return find(kMetaSpace, kMetaKey); }

std::optional<BytesView> ReadTransaction::find(std::uint8_t space, BytesView key) const {
  if (key.empty()) return std::nullopt;
  const TreeSearch search = view_->find(space, key);
  const BytesView value = verify(space, search);
  return search.is_match ? std::optional(value) : std::nullopt;
}

BytesView ReadTransaction::verify(std::uint8_t space, const TreeSearch& search) const {
  if (search.is_corrupt) throw_corrupt(kCorruptPages);
  if (search.before) static_cast<void>(verify(space, search.before->key, search.before->stored));
  if (!search.at_or_after) return {};
  return verify(space, search.at_or_after->key, search.at_or_after->stored);
}

BytesView ReadTransaction::verify(std::uint8_t space, BytesView key, BytesView stored) const {
  const bool is_large = stored.size() >= kLargeRecordBytes;
  if (is_large && verified_records_.contains({stored.data(), crc32c(key)})) {
    return stored.substr(0, stored.size() - kRecordChecksumBytes);
  }
  if (is_large) view_->read_ahead(stored);
  const auto value = checked_value(space, key, stored);
  if (!value) throw_corrupt(kChecksumMismatch);
  if (is_large) {
    if (verified_records_.size() >= kMaxVerifiedRecords) verified_records_.clear();
    verified_records_.emplace(stored.data(), crc32c(key));
  }
  return *value;
}

void ReadTransaction::throw_corrupt(std::string_view what) const {
  throw kv::CorruptRecord(fmt::format("{}: {}", environment_->path(), what));
}

// --- ReadCursor

ReadCursor::ReadCursor(const ReadTransaction& transaction, kv::Space space)
    : transaction_(transaction),
      space_(space_id(space)),
      cursor_(transaction.view_->new_cursor(space_)) {}

void ReadCursor::seek(BytesView from) {
  const TreeSearch search = cursor_->seek(from);
  value_ = transaction_.verify(space_, search);
  valid_ = search.at_or_after.has_value();
  record_ = search.at_or_after.value_or(TreeRecord{});
}

void ReadCursor::next() {
  const BytesView previous = record_.key;
  const LookupResult found = cursor_->next(record_);
  if (found == LookupResult::kCorrupt) transaction_.throw_corrupt(kCorruptPages);
  valid_ = found == LookupResult::kFound;
  if (!valid_) return;
  value_ = transaction_.verify(space_, record_.key, record_.stored);
  if (record_.key <= previous) transaction_.throw_corrupt("the keys are out of order");
}

// --- WriteTransaction

WriteTransaction::WriteTransaction(std::unique_ptr<TreeWriter> writer)
    : writer_(std::move(writer)) {}

Result<WriteTransaction> WriteTransaction::begin(Environment& environment) {
  auto writer = environment.tree().begin_write();
  if (!writer) return std::unexpected(std::move(writer).error());
  return WriteTransaction(std::move(*writer));
}

Status WriteTransaction::put(kv::Space space, BytesView key, BytesView value) {
  return writer_->put(space_id(space), key, value, /*append=*/false);
}

Status WriteTransaction::append(kv::Space space, BytesView key, BytesView value) {
  return writer_->put(space_id(space), key, value, /*append=*/true);
}

Status WriteTransaction::erase(kv::Space space, BytesView key) {
  return writer_->erase(space_id(space), key);
}

Status WriteTransaction::clear() { return writer_->clear(); }

Status WriteTransaction::put_meta(BytesView meta) {
  return writer_->put(kMetaSpace, kMetaKey, meta, /*append=*/false);
}

Status WriteTransaction::commit() { return writer_->commit(); }

}  // namespace kvcluster::storage
