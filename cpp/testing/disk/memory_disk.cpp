#include "testing/disk/memory_disk.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/check.hpp"
#include "base/random.hpp"
#include "testing/disk/flat_tree.hpp"

namespace kvcluster::storage {
namespace {

constexpr std::size_t kSectorBytes = 512;

std::string directory_of(const std::string& name) {
  const auto slash = name.rfind('/');
  return slash == std::string::npos ? "" : name.substr(0, slash);
}

// Removes and returns the entry for `name` and, for a directory, all entries under it.
template <typename Names>
Names extract_names(Names& names, const std::string& name) {
  Names extracted;
  std::erase_if(names, [&](const auto& entry) {
    const bool matches = entry.first == name || entry.first.starts_with(name + "/");
    if (matches) extracted.insert(entry);
    return matches;
  });
  return extracted;
}

}  // namespace

struct MemoryDisk::Inode {
  bool is_directory = false;
  Bytes live;
  Bytes durable;
  // Sectors in which `live` and `durable` may differ.
  std::set<std::size_t> dirty;

  void mark_dirty(std::size_t from, std::size_t to) {
    for (std::size_t sector = from / kSectorBytes; sector * kSectorBytes < to; ++sector) {
      dirty.insert(dirty.end(), sector);
    }
  }
  void write(std::size_t offset, BytesView bytes) {
    if (live.size() < offset + bytes.size()) {
      mark_dirty(live.size(), offset);
      live.resize(offset + bytes.size(), '\0');
    }
    live.replace(offset, bytes.size(), bytes);
    mark_dirty(offset, offset + bytes.size());
  }
  void sync() {
    durable.resize(live.size(), '\0');
    for (const std::size_t sector : dirty) {
      const std::size_t start = sector * kSectorBytes;
      if (start >= live.size()) continue;
      durable.replace(start, std::min(kSectorBytes, live.size() - start), live, start,
                      std::min(kSectorBytes, live.size() - start));
    }
    dirty.clear();
  }
  // Models a failed fsync: the pages are marked clean but never reach the disk.
  void fail_sync() { dirty.clear(); }

  void crash(Random& random) {
    if (live.size() != durable.size() && random.chance(1, 2)) {
      durable.resize(live.size(), '\0');  // the new size is durable, the data may not be
    }
    for (const std::size_t sector : dirty) {
      const std::size_t start = sector * kSectorBytes;
      if (start >= durable.size()) continue;
      const std::size_t size =
          std::min({kSectorBytes, durable.size() - start, live.size() - start});
      const std::uint64_t outcome = random.below(3);
      const std::size_t kept =
          outcome == 0 ? 0
                       : (outcome == 1 ? size : static_cast<std::size_t>(random.below(size + 1)));
      durable.replace(start, kept, live, start, kept);
    }
    live = durable;
    dirty.clear();
  }
};

// State shared by the disk and its open files.
struct MemoryDisk::SharedState {
  std::uint64_t operations = 0;
  std::map<std::uint64_t, ErrorCode> failures;
  std::uint64_t power_off_at = UINT64_MAX;
  std::uint64_t capacity = UINT64_MAX;
  std::uint64_t used = 0;
  std::uint64_t restarts = 0;
  std::function<void(Kind, const std::string&)> observer;

  // Counts an operation and returns the error injected for it, if any.
  std::optional<Error> begin_operation(Kind kind, const std::string& name) {
    if (observer && operations < power_off_at) observer(kind, name);
    const std::uint64_t number = operations++;
    if (number >= power_off_at) {
      return Error{ErrorCode::kIo, fmt::format("{}: the power is off", name)};
    }
    const auto failure = failures.find(number);
    if (failure == failures.end()) return std::nullopt;
    const ErrorCode code = failure->second;
    failures.erase(failure);
    return Error{code, fmt::format("{}: injected failure at operation {}", name, number)};
  }
  [[nodiscard]] bool powered() const { return operations <= power_off_at; }
};

class MemoryDisk::OpenFile final : public File {
 public:
  OpenFile(std::shared_ptr<SharedState> shared, std::shared_ptr<Inode> inode, std::string name)
      : controls_(std::move(shared)),
        inode_(std::move(inode)),
        name_(std::move(name)),
        restarts_at_open_(controls_->restarts) {}

  Result<std::size_t> read_at(std::uint64_t offset, std::span<char> out) override {
    KV_TRY(check_open());
    if (offset >= inode_->live.size()) return std::size_t{0};
    const std::size_t count = std::min(out.size(), inode_->live.size() - offset);
    inode_->live.copy(out.data(), count, static_cast<std::size_t>(offset));
    return count;
  }

  Status write_at(std::uint64_t offset, BytesView bytes) override {
    KV_TRY(check_open());
    const auto start = static_cast<std::size_t>(offset);
    if (auto error = controls_->begin_operation(Kind::kWrite, name_)) {
      const std::size_t part = std::min(bytes.size() / 2, writable_bytes(start));
      if (controls_->powered() && part > 0) write(start, bytes.substr(0, part));
      return std::unexpected(std::move(*error));
    }
    const std::size_t writable = std::min(bytes.size(), writable_bytes(start));
    if (writable > 0) write(start, bytes.substr(0, writable));
    if (writable < bytes.size()) {
      return fail(ErrorCode::kDiskFull,
                  fmt::format("cannot write {}: no space left on device", name_));
    }
    return {};
  }

  Status sync_data() override {
    KV_TRY(check_open());
    if (auto error = controls_->begin_operation(Kind::kSync, name_)) {
      if (controls_->powered()) inode_->fail_sync();
      return std::unexpected(std::move(*error));
    }
    inode_->sync();
    return {};
  }

  Result<std::uint64_t> size() const override {
    KV_TRY(check_open());
    return inode_->live.size();
  }

  Status fill_zero(std::uint64_t from, std::uint64_t to) override {
    if (from >= to) return {};
    if (writable_bytes(static_cast<std::size_t>(from)) < to - from) {
      KV_TRY(check_open());
      if (auto error = controls_->begin_operation(Kind::kWrite, name_))
        return std::unexpected(std::move(*error));
      return fail(ErrorCode::kDiskFull,
                  fmt::format("cannot write {}: no space left on device", name_));
    }
    return write_at(from, Bytes(static_cast<std::size_t>(to - from), '\0'));
  }

 private:
  [[nodiscard]] Status check_open() const {
    if (restarts_at_open_ == controls_->restarts) return {};
    return fail(ErrorCode::kIo, fmt::format("{}: opened before the crash", name_));
  }
  // Returns the number of bytes that fit at `offset`.
  [[nodiscard]] std::size_t writable_bytes(std::size_t offset) const {
    const std::uint64_t free = controls_->capacity - std::min(controls_->capacity, controls_->used);
    const std::uint64_t max_size = inode_->live.size() + std::min(free, UINT64_MAX / 2);
    return offset < max_size ? static_cast<std::size_t>(max_size - offset) : 0;
  }
  void write(std::size_t offset, BytesView bytes) {
    const std::size_t before = inode_->live.size();
    inode_->write(offset, bytes);
    controls_->used += inode_->live.size() - before;
  }

  std::shared_ptr<SharedState> controls_;
  std::shared_ptr<Inode> inode_;
  std::string name_;
  std::uint64_t restarts_at_open_;
};

MemoryDisk::MemoryDisk() : shared_(std::make_shared<SharedState>()) {}
MemoryDisk::~MemoryDisk() = default;

void MemoryDisk::apply(const DirectoryChange& change, Names& names) {
  if (!change.from.empty()) {
    for (auto& [name, inode] : extract_names(names, change.from)) {
      names[change.name + name.substr(change.from.size())] = inode;
    }
  }
  if (change.inode) {
    names[change.name] = change.inode;
  } else {
    extract_names(names, change.name);
  }
}

void MemoryDisk::change(DirectoryChange change) {
  apply(change, live_);
  changes_.push_back(std::move(change));
}

Result<std::unique_ptr<File>> MemoryDisk::open(const std::string& name, OpenMode mode) {
  auto found = live_.find(name);
  if (mode != OpenMode::kCreateNew) {
    if (found == live_.end()) {
      return fail(ErrorCode::kNotFound, fmt::format("cannot open {}: no such file", name));
    }
    return std::make_unique<OpenFile>(shared_, found->second, name);
  }
  if (auto error = shared_->begin_operation(Kind::kCreate, name))
    return std::unexpected(std::move(*error));
  const std::string directory = directory_of(name);
  if (!directory.empty() && !live_.contains(directory)) {
    return fail(ErrorCode::kNotFound, fmt::format("cannot create {}: no such directory", name));
  }
  if (found != live_.end()) shared_->used -= found->second->live.size();
  change({directory, name, std::make_shared<Inode>(), {}});
  return std::make_unique<OpenFile>(shared_, live_.at(name), name);
}

Result<std::unique_ptr<Tree>> MemoryDisk::open_tree(const std::string& directory, OpenMode mode) {
  return open_flat_tree(*this, directory, mode, {cold_interval_, Random(operations())});
}

Status MemoryDisk::rename(const std::string& from, const std::string& to) {
  if (auto error = shared_->begin_operation(Kind::kRename, to))
    return std::unexpected(std::move(*error));
  const auto found = live_.find(from);
  if (found == live_.end()) {
    return fail(ErrorCode::kNotFound, fmt::format("cannot rename {}: no such file", from));
  }
  if (const auto old = live_.find(to); old != live_.end()) {
    shared_->used -= old->second->live.size();
  }
  change({directory_of(to), to, found->second, from});
  return {};
}

Status MemoryDisk::remove(const std::string& name) {
  if (auto error = shared_->begin_operation(Kind::kRemove, name))
    return std::unexpected(std::move(*error));
  const auto found = live_.find(name);
  if (found == live_.end()) return {};
  shared_->used -= found->second->live.size();
  change({directory_of(name), name, nullptr, {}});
  return {};
}

Result<std::vector<std::string>> MemoryDisk::list(const std::string& directory) {
  if (!directory.empty() && !live_.contains(directory)) {
    return fail(ErrorCode::kNotFound, fmt::format("cannot list {}: no such directory", directory));
  }
  std::vector<std::string> names;
  for (const auto& [name, inode] : live_) {
    if (directory_of(name) != directory) continue;
    names.push_back(directory.empty() ? name : name.substr(directory.size() + 1));
  }
  return names;
}

Status MemoryDisk::sync_directory(const std::string& directory) {
  if (auto error = shared_->begin_operation(Kind::kDirectorySync, directory))
    return std::unexpected(std::move(*error));
  std::erase_if(changes_, [&](const DirectoryChange& change) {
    // Also persist the removal of an earlier directory with the same name. Replaying that removal
    // later would delete the entries of this directory.
    const bool removes_predecessor = change.name == directory && change.inode == nullptr;
    if (change.directory != directory && !removes_predecessor) return false;
    apply(change, durable_);
    return true;
  });
  return {};
}

Status MemoryDisk::make_directory(const std::string& name) {
  if (auto error = shared_->begin_operation(Kind::kCreate, name))
    return std::unexpected(std::move(*error));
  if (live_.contains(name)) return {};
  auto inode = std::make_shared<Inode>();
  inode->is_directory = true;
  change({directory_of(name), name, std::move(inode), {}});
  return {};
}

Result<bool> MemoryDisk::exists(const std::string& name) { return live_.contains(name); }

void MemoryDisk::crash(std::uint64_t seed) {
  Random random(seed);
  auto survivors = static_cast<std::size_t>(random.below(changes_.size() + 1));
  for (std::size_t i = 0; i < survivors; ++i) apply(changes_[i], durable_);
  // Drop the entries whose directory did not survive.
  std::erase_if(durable_, [&](const auto& entry) {
    const std::string directory = directory_of(entry.first);
    return !directory.empty() && !durable_.contains(directory);
  });
  std::set<const Inode*> crashed;  // never iterated, so pointer order does not matter
  for (const auto& [name, inode] : durable_) {
    if (crashed.insert(inode.get()).second) inode->crash(random);
  }
  live_ = durable_;
  restart();
}

void MemoryDisk::set_observer(std::function<void(Kind, const std::string&)> observer) {
  shared_->observer = std::move(observer);
}

std::uint64_t MemoryDisk::used_bytes() const { return shared_->used; }

void MemoryDisk::crash_without_loss() { restart(); }

void MemoryDisk::wipe() {
  live_.clear();
  restart();
  shared_->operations = 0;
  shared_->capacity = UINT64_MAX;
}

void MemoryDisk::crash_and_revert_to(const MemoryDisk& copy) {
  live_ = std::move(copy.clone()->live_);
  restart();
}

void MemoryDisk::restart() {
  changes_.clear();
  durable_ = live_;
  ++shared_->restarts;
  shared_->failures.clear();
  shared_->power_off_at = UINT64_MAX;
  shared_->used = 0;
  for (const auto& [name, inode] : live_) {
    inode->sync();
    shared_->used += inode->live.size();
  }
}

std::uint64_t MemoryDisk::operations() const { return shared_->operations; }

void MemoryDisk::fail_at(std::uint64_t operation, ErrorCode code) {
  shared_->failures[operation] = code;
}

void MemoryDisk::clear_failures() { shared_->failures.clear(); }

void MemoryDisk::fail_from(std::uint64_t operation) { shared_->power_off_at = operation; }

void MemoryDisk::set_capacity(std::uint64_t bytes) { shared_->capacity = bytes; }

std::uint64_t MemoryDisk::free_bytes() const {
  return shared_->capacity - std::min(shared_->capacity, shared_->used);
}

void MemoryDisk::flip_bit(const std::string& name, std::uint64_t offset, unsigned bit) {
  const auto start = static_cast<std::size_t>(offset);
  const char byte = static_cast<char>(static_cast<unsigned char>(live_.at(name)->live.at(start)) ^
                                      (1U << (bit % 8)));
  overwrite(name, offset, BytesView(&byte, 1));
}

void MemoryDisk::overwrite(const std::string& name, std::uint64_t offset, BytesView bytes) {
  Inode& inode = *live_.at(name);
  const auto start = static_cast<std::size_t>(offset);
  KV_CHECK(start + bytes.size() <= inode.live.size(), "overwrite extends past the end of the file");
  inode.live.replace(start, bytes.size(), bytes);
  if (start + bytes.size() <= inode.durable.size())
    inode.durable.replace(start, bytes.size(), bytes);
}

const Bytes& MemoryDisk::contents(const std::string& name) const { return live_.at(name)->live; }

std::unique_ptr<MemoryDisk> MemoryDisk::clone() const {
  auto copy = std::make_unique<MemoryDisk>();
  copy->shared_->operations = shared_->operations;
  copy->shared_->capacity = shared_->capacity;
  copy->shared_->used = shared_->used;
  std::map<const Inode*, std::shared_ptr<Inode>> copies;  // never iterated
  const auto copy_of = [&](const std::shared_ptr<Inode>& inode) -> std::shared_ptr<Inode> {
    if (!inode) return nullptr;
    auto& cloned = copies[inode.get()];
    if (!cloned) cloned = std::make_shared<Inode>(*inode);
    return cloned;
  };
  for (const auto& [name, inode] : live_) copy->live_[name] = copy_of(inode);
  for (const auto& [name, inode] : durable_) copy->durable_[name] = copy_of(inode);
  for (const DirectoryChange& change : changes_) {
    copy->changes_.push_back({change.directory, change.name, copy_of(change.inode), change.from});
  }
  return copy;
}

}  // namespace kvcluster::storage
