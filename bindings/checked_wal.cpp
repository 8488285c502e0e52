#include "checked_wal.hpp"

#include <unistd.h>

#include <stdexcept>
#include <utility>

#include "errors.hpp"
#include "storage/posix_disk.hpp"

namespace kvcluster::python {

using storage::LogTerms;
using storage::open_posix_disk;
using storage::Wal;
using storage::WalIdentity;
using storage::WalOptions;
using storage::WalPosition;
using storage::WalRecovered;

namespace {

// Upper bound on the size of a segment's header, marks and seal.
constexpr std::uint64_t kSegmentOverheadBytes = 4096;

void check_options(const WalOptions& options) {
  require(options.segment_bytes >= kSegmentOverheadBytes, "segment_bytes must be at least 4096");
}

}  // namespace

void CheckedWal::create(const std::string& directory, const WalOptions& options,
                        const WalIdentity& identity) {
  check_options(options);
  const auto disk = value_or_throw(open_posix_disk(directory));
  if (value_or_throw(disk->exists("wal"))) {
    require(value_or_throw(disk->list("wal")).empty(), "the directory already contains a log");
  }
  value_or_throw(Wal::create(*disk, options, identity));
}

CheckedWal::CheckedWal(const std::string& directory, const WalOptions& options,
                       const WalIdentity& identity)
    : owner_pid_(getpid()) {
  check_options(options);
  disk_ = value_or_throw(open_posix_disk(directory));
  WalRecovered opened = value_or_throw(Wal::open(*disk_, options, identity));
  wal_ = std::move(opened.wal);
  terms_.reset(opened.log_base);
  for (const raft::Entry& entry : opened.entries) terms_.append(entry.id());
  recovered_ = {.hard_state = opened.hard_state,
                .log_base = opened.log_base,
                .entries = std::move(opened.entries),
                .torn_bytes = opened.torn_bytes};
}

// Checks the PID first: in a forked child, the mutex may be held by a thread that no longer exists.
std::unique_lock<std::mutex> CheckedWal::acquire_lock() const {
  require(owner_pid_ == getpid(), "the log cannot be used in a forked process");
  return std::unique_lock(mutex_);
}

Wal& CheckedWal::require_open() const {
  require(wal_ != nullptr, "the log is closed");
  return *wal_;
}

void CheckedWal::check_hard_state(const raft::HardState& hard_state) const {
  require(hard_state.current_term >= wal_->hard_state().current_term, "terms must not decrease");
}

void CheckedWal::check(const raft::PersistBatch& batch) const {
  if (batch.hard_state) check_hard_state(*batch.hard_state);
  LogTerms terms = terms_;
  if (batch.log_reset) terms.reset(*batch.log_reset);
  if (batch.truncate_from) {
    const Index from = *batch.truncate_from;
    require(from > terms.base().index && from <= terms.last().index.next(),
            "a truncation must start inside the log");
    terms.truncate_from(from);
  }
  raft::EntryId previous = terms.last();
  for (const raft::Entry& entry : batch.entries) {
    require(entry.index == previous.index.next(), "log entries must be consecutive, without gaps");
    require(entry.term >= previous.term, "terms must not decrease");
    previous = entry.id();
  }
}

void CheckedWal::append(const raft::PersistBatch& batch) {
  const auto lock = acquire_lock();
  Wal& wal = require_open();
  check(batch);
  value_or_throw(wal.append(batch));
  if (batch.log_reset) terms_.reset(*batch.log_reset);
  if (batch.truncate_from) terms_.truncate_from(*batch.truncate_from);
  for (const raft::Entry& entry : batch.entries) terms_.append(entry.id());
}

void CheckedWal::sync() {
  const auto lock = acquire_lock();
  value_or_throw(require_open().sync());
}

void CheckedWal::write_mark() {
  const auto lock = acquire_lock();
  value_or_throw(require_open().write_mark());
}

void CheckedWal::reset(raft::EntryId base, const raft::HardState& hard_state) {
  const auto lock = acquire_lock();
  Wal& wal = require_open();
  check_hard_state(hard_state);
  value_or_throw(wal.reset(base, hard_state));
  terms_.reset(base);
}

void CheckedWal::compact(Index through) {
  const auto lock = acquire_lock();
  Wal& wal = require_open();
  value_or_throw(wal.compact(through));
  wal.spares().shrink();
  value_or_throw(wal.spares().remove_obsolete());
  if (wal.base().index > terms_.base().index) terms_.advance_base(wal.base().index);
}

void CheckedWal::close() {
  const auto lock = acquire_lock();
  wal_.reset();
}

WalPosition CheckedWal::durable_position() const {
  const auto lock = acquire_lock();
  return require_open().durable_position();
}

WalPosition CheckedWal::appended_position() const {
  const auto lock = acquire_lock();
  return require_open().appended_position();
}

raft::EntryId CheckedWal::base() const {
  const auto lock = acquire_lock();
  return require_open().base();
}

raft::EntryId CheckedWal::last() const {
  const auto lock = acquire_lock();
  return require_open().last();
}

raft::HardState CheckedWal::hard_state() const {
  const auto lock = acquire_lock();
  return require_open().hard_state();
}

std::size_t CheckedWal::segment_count() const {
  const auto lock = acquire_lock();
  return require_open().segment_count();
}

}  // namespace kvcluster::python
