// The subcommands of CLIENT that set up client-side caching (see commands/tracking.hpp).
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "frontend/commands/handlers.hpp"
#include "kv/commands/parse_command.hpp"

namespace kvcluster::frontend {
namespace {

using kv::invalid_argument;
using kv::Reply;

// Indexed by Tracking::Mode.
constexpr std::array<BytesView, 4> kTrackingModes = {"", "optin", "optout", "bcast"};

// `tracked` holds the prefixes from earlier commands, or is nullptr.
Status add_prefix(BytesView prefix, const TrackedKeys* tracked, Tracking& tracking) {
  const auto next = tracking.prefixes.lower_bound(prefix);
  const bool covers_next = next != tracking.prefixes.end() && next->starts_with(prefix);
  const Bytes* const other = covers_next ? &*next : tracking.prefix_of(prefix);
  if (other == nullptr) {
    tracking.prefixes.emplace(prefix);
    tracking.prefix_bytes += prefix.size();
    return {};
  }
  if (*other == prefix) return {};
  const Bytes overlap =
      tracked != nullptr && tracked->tracking.prefixes.contains(*other)
          ? fmt::format("'{}' overlaps with an existing prefix '{}'", prefix, *other)
          : fmt::format("'{}' overlaps with another provided prefix '{}'", *other, prefix);
  return invalid_argument(
      fmt::format("ERR Prefix {}. Prefixes for a single client must not overlap.", overlap));
}

// The target must belong to the same user, so that other users get no unsolicited messages.
Status set_redirection(const CommandCall& call, BytesView text, Tracking& tracking,
                       ClientRegistry& registry) {
  const auto id = kv::parse_number(text);
  if (!id) return std::unexpected(id.error());
  const auto target = registry.find(*id);
  KV_TRY(target);
  if (*target == nullptr || (*target)->user != call.client.user)
    return invalid_argument("ERR The client ID you want redirect to does not exist");
  tracking.redirect = *id;
  const StreamTraits& stream = (*target)->stream;
  const bool has_same_proxy = call.client.is_stream && stream.proxy == call.client.stream.proxy;
  tracking.redirect_stream = has_same_proxy ? std::optional(stream.number) : std::nullopt;
  return {};
}

// The target's proxy must learn that it has to empty a cache at a move, or to close the target.
void notify_target(const Tracking& tracking, ClientRegistry& registry, Listeners& listeners) {
  using enum StreamTraits::Redirectors;
  ClientState* const target = registry.find(tracking.redirect).value_or(nullptr);
  if (target == nullptr || !target->is_stream) return;
  target->stream.redirectors =
      std::max(target->stream.redirectors, tracking.redirect_stream ? kOfSameProxy : kOthers);
  listeners.due_streams.insert(target->id);
}

Status set_tracking_flag(BytesView option, Tracking& tracking) {
  if (equals_ignoring_case(option, "noloop")) {
    tracking.no_loop = true;
    return {};
  }
  const auto* const found = std::ranges::find_if(
      kTrackingModes, [&](BytesView name) { return equals_ignoring_case(option, name); });
  if (option.empty() || found == kTrackingModes.end()) return kv::syntax_error();
  const auto mode = static_cast<Tracking::Mode>(found - kTrackingModes.begin());
  const Tracking::Mode previous = std::exchange(tracking.mode, mode);
  if (previous == Tracking::Mode::kReads || previous == mode) return {};
  return invalid_argument("ERR OPTIN, OPTOUT and BCAST are not compatible");
}

Status parse_tracking(const CommandCall& call, const TrackedKeys* tracked, Tracking& tracking,
                      ClientRegistry& registry) {
  for (std::size_t i = 3; i < call.args.size(); ++i) {
    const BytesView option = call.args[i];
    const bool has_value = i + 1 < call.args.size();
    Status status;
    if (has_value && equals_ignoring_case(option, "prefix")) {
      status = add_prefix(call.args[++i], tracked, tracking);
    } else if (has_value && equals_ignoring_case(option, "redirect")) {
      status = set_redirection(call, call.args[++i], tracking, registry);
    } else {
      status = set_tracking_flag(option, tracking);
    }
    if (!status) return status;
  }
  return {};
}

Status check_mode_change(Tracking::Mode from, Tracking::Mode to) {
  const auto involves = [&](Tracking::Mode mode) { return from == mode || to == mode; };
  const bool is_broadcast = involves(Tracking::Mode::kBroadcast);
  if (from == to || (involves(Tracking::Mode::kReads) && !is_broadcast)) return {};
  return invalid_argument(
      fmt::format("ERR You can't switch {} before disabling tracking for this client, and then "
                  "re-enabling it with a different mode.",
                  is_broadcast ? "BCAST mode on/off" : "OPTIN/OPTOUT mode"));
}

Status start_tracking(const CommandCall& call, ClientRegistry& registry, Listeners& listeners) {
  const TrackedKeys* const tracked = listeners.watches.tracked(call.client.id);
  Tracking tracking;
  if (tracked != nullptr) {
    tracking.prefixes = tracked->tracking.prefixes;
    tracking.prefix_bytes = tracked->tracking.prefix_bytes;
  }
  KV_TRY(parse_tracking(call, tracked, tracking, registry));
  const bool is_broadcast = tracking.mode == Tracking::Mode::kBroadcast;
  if (tracked != nullptr) KV_TRY(check_mode_change(tracked->tracking.mode, tracking.mode));
  if (!is_broadcast && !tracking.prefixes.empty())
    return invalid_argument("ERR PREFIX option requires BCAST mode to be enabled");
  if (is_broadcast && tracking.prefixes.empty()) tracking.prefixes.emplace();
  const node::ChangeRing* const ring = call.view.changes();
  if (ring == nullptr) return invalid_argument("TRYAGAIN this node's state is being repaired");
  notify_target(tracking, registry, listeners);
  listeners.watches.track(call.client.id, *ring, std::move(tracking));
  return {};
}

}  // namespace

Reply client_tracking(const CommandCall& call, ClientRegistry& registry, Listeners& listeners) {
  const bool on = equals_ignoring_case(call.args[2], "on");
  if (!on && !equals_ignoring_case(call.args[2], "off")) return Reply::error("ERR syntax error");
  if (!on) {
    listeners.watches.stop_tracking(call.client.id);
  } else if (const Status started = start_tracking(call, registry, listeners); !started) {
    return Reply::error(started.error());
  }
  call.client.tracking_enabled = on;
  return Reply::ok();
}

Reply client_caching(const CommandCall& call, Listeners& listeners) {
  TrackedKeys* const tracked = listeners.watches.tracked(call.client.id);
  if (tracked == nullptr) {
    return Reply::error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
        "OPTOUT mode enabled");
  }
  const bool yes = equals_ignoring_case(call.args[2], "yes");
  if (!yes && !equals_ignoring_case(call.args[2], "no")) return Reply::error("ERR syntax error");
  if (tracked->tracking.mode != (yes ? Tracking::Mode::kOptIn : Tracking::Mode::kOptOut)) {
    return Reply::error(
        fmt::format("ERR CLIENT CACHING {} is only valid when tracking is enabled in {} mode.",
                    yes ? "YES" : "NO", yes ? "OPTIN" : "OPTOUT"));
  }
  tracked->caching = true;
  return Reply::ok();
}

Reply client_getredir(const CommandCall& call, Listeners& listeners) {
  const TrackedKeys* const tracked = listeners.watches.tracked(call.client.id);
  return Reply::integer(tracked == nullptr ? -1 : tracked->tracking.redirect);
}

Reply client_trackinginfo(const CommandCall& call, Listeners& listeners) {
  const TrackedKeys* const tracked = listeners.watches.tracked(call.client.id);
  std::vector<Reply> flags = {Reply::bulk(tracked == nullptr ? "off" : "on")};
  std::vector<Reply> prefixes;
  if (tracked != nullptr) {
    const Tracking::Mode mode = tracked->tracking.mode;
    if (mode != Tracking::Mode::kReads)
      flags.push_back(Reply::bulk(kTrackingModes.at(std::to_underlying(mode))));
    if (tracked->caching)
      flags.push_back(Reply::bulk(mode == Tracking::Mode::kOptIn ? "caching-yes" : "caching-no"));
    if (tracked->tracking.no_loop) flags.push_back(Reply::bulk("noloop"));
    if (tracked->redirect_broken) flags.push_back(Reply::bulk("broken_redirect"));
    std::ranges::transform(tracked->tracking.prefixes, std::back_inserter(prefixes), Reply::bulk);
  }
  return Reply::map({{Reply::bulk("flags"), Reply::set(std::move(flags))},
                     {Reply::bulk("redirect"), client_getredir(call, listeners)},
                     {Reply::bulk("prefixes"), Reply::array(std::move(prefixes))}});
}

}  // namespace kvcluster::frontend
