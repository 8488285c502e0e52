#include "frontend/proxied/stream_state.hpp"

#include <initializer_list>
#include <string>
#include <utility>
#include <vector>

#include "base/codec.hpp"
#include "base/mutant.hpp"
#include "kv/codec/request_format.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster::frontend {
namespace {

constexpr int kUnderstandsKvErrors = 1;
constexpr int kChoosesNode = 2;
constexpr int kFailedWatch = 4;

// Each WATCH sends all watched keys again. This bound allows about a thousand short ones.
constexpr std::size_t kMaxMovableWatchBytes = std::size_t{160} << 10U;
constexpr std::uint64_t kWatchedDatabaseBits = (kv::kDatabases - std::uint64_t{1})
                                               << kv::kWatchedDatabaseShift;

void add_command(std::initializer_list<BytesView> words, Bytes& out) {
  wire::encode_command(words, out);
}

void add_watches_and_database(const ClientState& client, Bytes& out) {
  kv::Database selected = 0;
  const auto select = [&](kv::Database database) {
    if (std::exchange(selected, database) != database)
      add_command({"SELECT", std::to_string(database)}, out);
  };
  for (auto keys = client.transaction.watched(); !keys.empty();) {
    select(keys.front().database);
    std::vector<BytesView> words = {"WATCH"};
    for (; !keys.empty() && keys.front().database == selected; keys = keys.subspan(1))
      words.push_back(keys.front().key);
    wire::encode_command(words, out);
  }
  select(client.database);
}

void add_rest(const ClientState& client, Bytes& out) {
  Bytes argument;
  Encoder encoder(argument);
  encoder.u8(static_cast<std::uint8_t>((client.understands_kv_errors ? kUnderstandsKvErrors : 0) |
                                       (client.chooses_node ? kChoosesNode : 0) |
                                       (client.transaction.has_failed_watch() ? kFailedWatch : 0)));
  for (const kv::Watched& watched : client.transaction.watched()) {
    encoder.varint(watched.revision);
    encoder.varint(watched.field_expiry_ms);
  }
  if (argument != BytesView("\0", 1)) add_command({wire::kStreamCommand, argument}, out);
}

}  // namespace

std::optional<Bytes> encode_stream_state(const ClientState& client) {
  if (client.transaction.watched_bytes() > kMaxMovableWatchBytes) return std::nullopt;
  Bytes out;
  if (client.password) add_command({"AUTH", client.user, *client.password}, out);
  // Unlike CLIENT SETNAME, HELLO needs no permission.
  if (client.version != wire::RespVersion::kResp2 || !client.name.empty()) {
    add_command({"HELLO", std::to_string(static_cast<int>(client.version)), "SETNAME", client.name},
                out);
  }
  if (client.authenticated && !client.library_name.empty())
    add_command({"CLIENT", "SETINFO", "LIB-NAME", client.library_name}, out);
  if (client.authenticated && !client.library_version.empty())
    add_command({"CLIENT", "SETINFO", "LIB-VER", client.library_version}, out);
  add_watches_and_database(client, out);
  if (client.readonly) add_command({"READONLY"}, out);
  if (client.min_index != Index{})
    add_command({"KV.MININDEX", std::to_string(client.min_index.value())}, out);
  if (client.no_evict) add_command({"CLIENT", "NO-EVICT", "ON"}, out);
  if (client.no_touch) add_command({"CLIENT", "NO-TOUCH", "ON"}, out);
  add_rest(client, out);
  if (client.reply_mode != ReplyMode::kOn)
    add_command({"CLIENT", "REPLY", client.reply_mode == ReplyMode::kOff ? "OFF" : "SKIP"}, out);
  if (out.size() > wire::kMaxStreamStateBytes) return std::nullopt;
  return out;
}

bool restore_stream_state(BytesView argument, ClientState& client) {
  Decoder in(argument);
  const std::uint8_t flags = in.u8();
  client.understands_kv_errors = (flags & kUnderstandsKvErrors) != 0;
  client.chooses_node = (flags & kChoosesNode) != 0;
  if ((flags & kFailedWatch) != 0) client.transaction.on_command("watch");
  if (mutated(Mutant::kWatchRenewedByMove)) return true;
  for (kv::Watched& watched : client.transaction.watched()) {
    watched.revision = in.varint() & ~kWatchedDatabaseBits;
    watched.field_expiry_ms = in.varint();
  }
  return in.finished();
}

bool is_tied_to_node(const ClientState& client, Listeners& listeners) {
  return client.tracking_enabled || listeners.contains(client) || client.rdb.accepts_delimiter ||
         client.rdb.is_rdb_only || client.log_proof.first != Index{};
}

}  // namespace kvcluster::frontend
