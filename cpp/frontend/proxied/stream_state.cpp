#include "frontend/proxied/stream_state.hpp"

#include <algorithm>
#include <initializer_list>
#include <string>
#include <utility>
#include <vector>

#include "base/codec.hpp"
#include "base/mutant.hpp"
#include "frontend/local_limits.hpp"
#include "frontend/proxied/journal.hpp"
#include "kv/arguments.hpp"
#include "kv/codec/request_format.hpp"

namespace kvcluster::frontend {
namespace {

constexpr int kUnderstandsKvErrors = 1;
constexpr int kChoosesNode = 2;
constexpr int kFailedWatch = 4;
// These flags need feature level 7.
constexpr int kIsRedirectTarget = 8;
constexpr int kHasRedirect = 16;
constexpr int kHasEventClasses = 32;

using Redirectors = StreamTraits::Redirectors;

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

// Omits REDIRECT, because its target may not have arrived yet.
void add_tracking(const Tracking& tracking, Bytes& out) {
  constexpr BytesView kModes[] = {"", "OPTIN", "OPTOUT", "BCAST"};
  std::vector<BytesView> words = {"CLIENT", "TRACKING", "ON"};
  if (tracking.mode != Tracking::Mode::kReads)
    words.push_back(kModes[std::to_underlying(tracking.mode)]);
  if (tracking.no_loop) words.emplace_back("NOLOOP");
  for (const Bytes& prefix : tracking.prefixes) words.insert(words.end(), {"PREFIX", prefix});
  wire::encode_command(words, out);
}

void add_rest(const ClientState& client, const Tracking* tracking, BytesView event_classes,
              Bytes& out) {
  const bool moves = client.stream.moves_listeners;
  const bool is_target = moves && client.stream.redirectors != Redirectors::kNone;
  const bool has_redirect = tracking != nullptr && tracking->redirect_stream;
  const bool has_classes = moves && !client.subscribed.empty() && !event_classes.empty();
  Bytes argument;
  Encoder encoder(argument);
  encoder.u8(static_cast<std::uint8_t>((client.understands_kv_errors ? kUnderstandsKvErrors : 0) |
                                       (client.chooses_node ? kChoosesNode : 0) |
                                       (client.transaction.has_failed_watch() ? kFailedWatch : 0) |
                                       (is_target ? kIsRedirectTarget : 0) |
                                       (has_redirect ? kHasRedirect : 0) |
                                       (has_classes ? kHasEventClasses : 0)));
  if (has_redirect) encoder.varint(*tracking->redirect_stream);
  if (has_classes) encoder.bytes(event_classes);
  for (const kv::Watched& watched : client.transaction.watched()) {
    encoder.varint(watched.revision);
    encoder.varint(watched.field_expiry_ms);
  }
  if (argument != BytesView("\0", 1)) add_command({wire::kStreamCommand, argument}, out);
}

}  // namespace

std::optional<Bytes> encode_stream_state(const ClientState& client, Parts& parts) {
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
  const bool tracks = client.tracking_enabled && client.stream.moves_listeners;
  const Tracking* const tracking =
      tracks ? &parts.listeners.watches.tracked(client.id)->tracking : nullptr;
  if (tracks) add_tracking(*tracking, out);
  add_rest(client, tracking, parts.view.options().notify_keyspace_events, out);
  if (client.reply_mode != ReplyMode::kOn)
    add_command({"CLIENT", "REPLY", client.reply_mode == ReplyMode::kOff ? "OFF" : "SKIP"}, out);
  if (out.size() > wire::kMaxStreamStateBytes) return std::nullopt;
  return out;
}

std::optional<Bytes> restore_stream_state(BytesView argument, ClientState& client,
                                          KeyWatches& watches) {
  Decoder in(argument);
  const std::uint8_t flags = in.u8();
  client.understands_kv_errors = (flags & kUnderstandsKvErrors) != 0;
  client.chooses_node = (flags & kChoosesNode) != 0;
  if ((flags & kFailedWatch) != 0) client.transaction.on_command("watch");
  if ((flags & kIsRedirectTarget) != 0) client.stream.redirectors = Redirectors::kOfSameProxy;
  if ((flags & kHasRedirect) != 0) {
    // The target needs no check, because it belongs to the same proxy, whose ID is secret.
    if (!client.tracking_enabled) return std::nullopt;
    Tracking& tracking = watches.tracked(client.id)->tracking;
    tracking.redirect_stream = in.varint();
    tracking.redirect = ClientIds::of_stream(client.stream.proxy, *tracking.redirect_stream);
  }
  Bytes event_classes((flags & kHasEventClasses) != 0 ? in.bytes() : BytesView());
  if (mutated(Mutant::kWatchRenewedByMove)) return event_classes;
  for (kv::Watched& watched : client.transaction.watched()) {
    watched.revision = in.varint() & ~kWatchedDatabaseBits;
    watched.field_expiry_ms = in.varint();
  }
  if (!in.finished()) return std::nullopt;
  return event_classes;
}

Bytes encode_watches(const ClientState& client, KeyWatches& watches) {
  Bytes encoded;
  Encoder out(encoded);
  for (const KeyWatch& watch : watches.of(client.id)) {
    if (watch.tracked) continue;
    out.varint(watch.database);
    out.varint(watch.reader->cursor.next.value());
    out.bytes(watch.prefix);
  }
  return encoded;
}

// A revision that this node no longer has ends its watch with COMPACTED, as for a slow client.
bool restore_watches(BytesView encoded, const ClientState& client, Parts& parts) {
  if (encoded.empty()) return true;
  const node::ChangeRing* const ring = parts.view.changes();
  const settings::NodeOptions& options = parts.view.options();
  if (ring == nullptr || client.version != wire::RespVersion::kResp3 ||
      kv::is_listed("kv.watch", options.disabled_commands))
    return false;
  const auto commands = parts.callbacks.all_commands();
  const kv::Command& command = **std::ranges::find(commands, "kv.watch", &kv::Command::name);
  kv::Meter meter = unlimited_meter(parts.view);
  KeyWatches& watches = parts.listeners.watches;
  for (Decoder in(encoded); !in.finished();) {
    const std::uint64_t database = in.varint();
    Index from(in.varint());
    const BytesView args[] = {command.name, in.bytes()};
    if (!in.ok() || database >= options.databases || from == Index{} ||
        from > ring->last().next() ||
        watches.of(client.id).size() >=
            KeyWatches::kMaxPerConnection + (client.tracking_enabled ? 1 : 0) ||
        (client.permissions != nullptr && client.permissions->check(command, args, meter)))
      return false;
    if (mutated(Mutant::kWatchRestartsAtMove)) from = ring->last().next();
    watches.add(client.id, *ring, args[1], from, static_cast<kv::Database>(database));
  }
  return true;
}

bool is_listening(const ClientState& client, Listeners& listeners) {
  return listeners.contains(client) || client.stream.redirectors != Redirectors::kNone;
}

// RESP2 has no pushes, so only a subscriber can get an invalidation, as a message.
wire::Invalidation invalidation_as_target(const ClientState& client) {
  using enum wire::Invalidation;
  if (client.version == wire::RespVersion::kResp3) return kPush;
  return client.subscribed.empty() ? kNone : kMessage;
}

wire::Invalidation invalidation_of(const ClientState& client, Listeners& listeners) {
  using enum wire::Invalidation;
  if (client.stream.redirectors != Redirectors::kNone) return invalidation_as_target(client);
  const TrackedKeys* const tracked = listeners.watches.tracked(client.id);
  const bool has_cache = tracked != nullptr && tracked->tracking.redirect == 0;
  return has_cache && client.version == wire::RespVersion::kResp3 ? kPush : kNone;
}

bool is_tied_to_node(const ClientState& client, Listeners& listeners) {
  if (client.rdb.accepts_delimiter || client.rdb.is_rdb_only || client.log_proof.first != Index{})
    return true;
  if (!is_listening(client, listeners)) return false;
  const TrackedKeys* const tracked = listeners.watches.tracked(client.id);
  return !client.stream.moves_listeners || listeners.monitors.connections.contains(client.id) ||
         client.subscribed.of(ChannelKind::kChannel).contains(kSwitchChannel) ||
         !Journal::fits(client.subscribed) || client.stream.redirectors == Redirectors::kOthers ||
         (tracked != nullptr && tracked->tracking.redirect != 0 &&
          !tracked->tracking.redirect_stream);
}

}  // namespace kvcluster::frontend
