#include "migrate/rdb_export.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "base/integer.hpp"
#include "kv/big_endian.hpp"
#include "kv/collection/hash.hpp"
#include "kv/commands/queue/redelivery.hpp"
#include "kv/commands/scripting/stored_libraries.hpp"
#include "kv/machine/dry_run.hpp"
#include "kv/rdb/crc64.hpp"
#include "kv/rdb/format.hpp"
#include "kv/rdb/packed.hpp"
#include "kv/rdb/writer.hpp"
#include "kv/record/root_pages.hpp"

namespace kvcluster::migrate {
namespace {

kv::rdb::KeyspaceView view_at(const kv::StateMachine& state, const kv::Keyspace& keyspace,
                              WallMillis wall_ms) {
  const std::int64_t now =
      std::max(saturated_add(static_cast<std::int64_t>(wall_ms), -state.wall_offset()),
               static_cast<std::int64_t>(state.cluster_time()));
  return {keyspace, static_cast<WallMillis>(now), state.wall_offset()};
}

std::uint64_t live_field_ttls(const kv::rdb::KeyspaceView& view, const kv::Record& record) {
  if (!record.has_expiring_fields() || record.is_expired(view.now)) return 0;
  std::uint64_t count = 0;
  kv::Hash(view.keyspace, record.value, view.now).for_each([&](const kv::Item& field) {
    if (field.expire_at_ms != 0) ++count;
  });
  return count;
}

// The version precedes the keys in the file, so it is derived from the counts of the databases.
// These include the TTLs that have passed, which are at the start of the expiry index.
bool has_live_field_ttls(const kv::rdb::KeyspaceView& view) {
  const kv::Databases& databases = view.keyspace.databases();
  std::uint64_t hashes = 0;
  for (const kv::ExpiringKeys& expiring : databases.expiring) hashes += expiring.hashes;
  if (hashes == 0) return false;
  Bytes key;
  std::ignore = view.keyspace.expiry_index().scan({}, [&](BytesView position) {
    const kv::KeyLookup found = view.keyspace.find_at(position, key);
    if (found.record.first_expiry() > view.now) return false;
    if (!found.record.has_expiring_fields() || !databases.owner_of(found.partition)) return true;
    return live_field_ttls(view, found.record) == 0 && --hashes > 0;
  });
  return hashes > 0;
}

// The pages of a collection are found by lookups, which the read-ahead of a scan does not cover.
class CollectionReadAhead {
 public:
  CollectionReadAhead(const kv::Keyspace& keyspace, const ExportOptions& options)
      : keyspace_(keyspace), options_(options) {}

  // Must be called for each key of a scan.
  void advance(kv::Partition partition, const kv::ScannedKey& current) {
    if (keys_ahead_ > 0) --keys_ahead_;
    const kv::RootPages own = kv::root_pages_of(current.record);
    if (own.empty() || !options_.read_ahead_pages) return;
    if (keys_ahead_ == 0) {
      std::vector<std::uint64_t> roots;
      keyspace_.scan(partition, current.position, [&](const kv::ScannedKey& next) {
        for (const std::uint64_t root : kv::root_pages_of(next.record)) roots.push_back(root);
        return ++keys_ahead_ < kBatchSize;
      });
      is_complete_ = read_ahead_trees(std::move(roots));
    }
    if (!is_complete_) read_ahead_trees({own.begin(), own.end()});
  }

 private:
  static constexpr std::size_t kBatchSize = 128;       // enough reads to keep an SSD busy
  static constexpr std::size_t kMaxBytes = 8U << 20U;  // must stay in a small page cache

  // Reads the trees breadth-first. Returns false if they are too large.
  bool read_ahead_trees(std::vector<std::uint64_t> pages) {
    for (std::size_t next = 0, end = 0, bytes = 0; next < pages.size(); ++next) {
      if (bytes >= kMaxBytes) return false;
      if (next == end) {
        std::vector<Bytes> keys;
        while (end < std::min(pages.size(), next + kBatchSize))
          keys.push_back(kv::big_endian_bytes(pages[end++]));
        options_.read_ahead_pages(std::vector<BytesView>(keys.begin(), keys.end()));
      }
      const kv::Page page = keyspace_.pages().get(pages[next]);
      bytes += page.bytes().size();
      kv::append_owned_pages(page, 0, page.size(), pages);
    }
    return true;
  }

  const kv::Keyspace& keyspace_;
  const ExportOptions& options_;
  std::size_t keys_ahead_ = 0;  // the rest of the batch, including the current key
  bool is_complete_ = false;    // all pages of the batch were read
};

class Exporter final : private kv::rdb::Output {
 public:
  Exporter(const kv::StateMachine& state, const kv::Keyspace& keyspace,
           const ExportOptions& options, ExportSink sink)
      : state_(state),
        view_(view_at(state, keyspace, options.wall_ms)),
        new_listpacks_(options.new_listpacks),
        field_ttls_(!options.drop_field_ttls && has_live_field_ttls(view_)),
        sink_(sink),
        read_ahead_(keyspace, options) {}

  ExportSummary run() && {
    raw(fmt::format("REDIS{:04}",
                    field_ttls_ ? kv::rdb::kFieldExpiryVersion : kv::rdb::kDefaultVersion));
    kv::visit_libraries(view_.keyspace, [this](const auto& library) { write_library(library); });
    for (kv::Database database = 0; database < kv::kDatabases; ++database) write_database(database);
    if (summary_.unportable_stream) write_listpack_check();
    count_omitted_state();
    opcode(Opcode::kEof);
    u64(kv::rdb::crc64(crc_, chunk_));
    flush();
    return std::move(summary_);
  }

 private:
  using Opcode = kv::rdb::Opcode;

  void raw(BytesView bytes) override {
    constexpr std::size_t kChunkBytes = 1U << 20U;
    while (!bytes.empty()) {
      if (chunk_.size() == kChunkBytes) flush();
      const BytesView piece = bytes.substr(0, kChunkBytes - chunk_.size());
      chunk_ += piece;
      bytes.remove_prefix(piece.size());
    }
  }

  bool use_new_listpack_encoding() override {
    if (!summary_.unportable_stream) summary_.unportable_stream = Slice::copy_of(key_);
    return new_listpacks_;
  }

  void flush() {
    crc_ = kv::rdb::crc64(crc_, chunk_);
    sink_(chunk_);
    chunk_.clear();
  }

  void opcode(Opcode code) { u8(std::to_underlying(code)); }

  void write_library(const kv::Library& library) {
    opcode(Opcode::kFunction);
    string(library.source);
    ++summary_.libraries;
    if (library.source.contains("server.register_function"))
      summary_.valkey_libraries.push_back(library.name);
  }

  void write_database(kv::Database database) {
    const kv::Databases& databases = view_.keyspace.databases();
    if (databases.keys[database] == 0) return;
    opcode(Opcode::kSelectDb);
    length(database);
    opcode(Opcode::kResizeDb);  // a hint, so the counts may include expired keys
    length(databases.keys[database]);
    length(databases.expiring[database].count);
    view_.keyspace.scan(databases.partitions[database], {}, [&](const kv::ScannedKey& scanned) {
      read_ahead_.advance(databases.partitions[database], scanned);
      if (!scanned.record.is_expired(view_.now)) {
        write_key(scanned.key, scanned.record);
        count_field_ttls(database, scanned);
      } else if (!scanned.record.is_expired(state_.cluster_time())) {
        ++summary_.expired_keys;
      }
      return true;
    });
  }

  void write_key(BytesView key, const kv::Record& record) {
    key_ = key;
    if (record.expire_at_ms != 0) {
      opcode(Opcode::kExpireMs);
      u64(view_.unix_time(record.expire_at_ms));
    }
    const bool has_ttls = field_ttls_ && record.has_expiring_fields();
    u8(has_ttls ? kv::rdb::kHashWithExpiries : kv::rdb::written_encoding(record.type));
    string(key);
    if (has_ttls) {
      kv::rdb::write_hash_with_ttls(view_, record.value, *this);
    } else {
      kv::rdb::write_value(view_, record, *this);
    }
    ++summary_.keys;
  }

  // A server does not parse a stream while it loads it, so one that expects the other listpack
  // encoding would start, and crash when a client reads the stream. It does parse a list of unknown
  // length. Such a list makes that server fail during the load, and the others drop it as expired.
  void write_listpack_check() {
    opcode(Opcode::kAux);
    string("%kvcluster");  // the prefix makes the server log the value
    string(fmt::format(
        "If the load fails now, this server cannot read a stream in the file. Start "
        "kvcluster again, and follow docs/runbooks/migration.md#6-go-back {} --new-listpacks",
        new_listpacks_ ? "without" : "with"));
    opcode(Opcode::kExpireMs);
    u64(1);
    u8(kv::rdb::kListOfListpacks);
    string("kvcluster:listpack-encoding-check");
    length(1);
    length(kv::rdb::kPackedNode);
    string(kv::rdb::ListpackWriter::sample(new_listpacks_));
  }

  void count_field_ttls(kv::Database database, const kv::ScannedKey& hash) {
    const std::uint64_t count = live_field_ttls(view_, hash.record);
    if (count == 0) return;
    summary_.field_ttls += count;
    if (++summary_.hashes <= ExportSummary::kMaxListedHashes)
      summary_.first_hashes.emplace_back(database, Slice::copy_of(hash.key));
  }

  void count_omitted_state() {
    for (const auto& [name, user] : *state_.users()) {
      if (name != kv::kHistoryUser && user != kv::default_user()) ++summary_.users;
    }
  }

  const kv::StateMachine& state_;
  kv::rdb::KeyspaceView view_;
  bool new_listpacks_;
  bool field_ttls_;
  ExportSink sink_;
  CollectionReadAhead read_ahead_;
  BytesView key_;  // valid during write_key()
  Bytes chunk_;
  std::uint64_t crc_ = 0;  // of the bytes before chunk_
  ExportSummary summary_;
};

}  // namespace

ExportSummary export_rdb(const kv::StateMachine& state, const ExportOptions& options,
                         ExportSink sink) {
  // An RDB file cannot hold pending pops, so their elements are put back into their keys.
  kv::DryRun returned = state.dry_run();
  const kv::PendingPops& pending = returned.keyspace().pending_pops();
  while (!pending.counts().empty()) {
    Bytes request;
    kv::encode_redelivery(pending, pending.counts().begin()->first, request);
    returned.run_direct({.time = state.cluster_time(), .request = request});
  }
  return Exporter(state, returned.keyspace(), options, sink).run();
}

}  // namespace kvcluster::migrate
