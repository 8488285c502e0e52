// KV.WATCH and KV.UNWATCH. The Watcher of a connection sends the changes (connection/watcher.hpp).
#include <fmt/format.h>

#include "base/integer.hpp"
#include "frontend/commands/local_commands.hpp"
#include "frontend/reply/client_errors.hpp"

namespace kvcluster::frontend {
namespace {

void run_kv_watch(const CommandCall& call, Listeners& listeners) {
  if (call.client.version != wire::RespVersion::kResp3) {
    return call.send_error("ERR KV.WATCH requires RESP3 push messages. Send HELLO 3 first.");
  }
  std::optional<std::int64_t> requested;
  if (call.args.size() == 4 && equals_ignoring_case(call.args[2], "from")) {
    requested = parse_integer(call.args[3]);
    if (!requested || *requested < 1)
      return call.send_error("ERR FROM revision must be a positive integer");
  } else if (call.args.size() != 2) {
    return call.send_error("ERR syntax error; use KV.WATCH prefix [FROM revision]");
  }
  const BytesView prefix = call.args[1];
  if (const auto error = not_serving_error(call.view)) return call.send_error(*error);
  const node::ChangeRing* const ring = call.view.changes();
  if (ring == nullptr) return call.send_error("TRYAGAIN this node's state is being repaired");
  KeyWatches& watches = listeners.watches;
  if (watches.has(call.client.id, prefix)) {
    return call.send_error(
        "ERR this connection is already watching that prefix. Run KV.UNWATCH first.");
  }
  if (watches.of(call.client.id).size() >= KeyWatches::kMaxPerConnection) {
    return call.send_error(fmt::format("ERR a connection can watch at most {} prefixes",
                                       KeyWatches::kMaxPerConnection),
                           LimitKind::kWatches);
  }
  if (call.catch_up.start()) return;
  if (call.catch_up.failed()) return call.send(call.catch_up.error());
  const StreamHooks* const stream = call.submitter.stream();
  const Index from = requested           ? Index(static_cast<std::uint64_t>(*requested))
                     : stream != nullptr ? stream->next_write().value_or(ring->last().next())
                                         : ring->last().next();
  if (from < ring->oldest())
    return call.send_error(compacted_error(from, ring->oldest()), LimitKind::kWatchHistory);
  if (from > ring->last().next()) {
    return call.send_error(
        fmt::format("ERR revision {} is in the future: the cluster is at {}. Read the keys again, "
                    "then watch from the current revision.",
                    from.value(), ring->last().value()));
  }
  watches.add(call.client.id, *ring, prefix, from, call.client.database);
  call.send(kv::Reply::integer(static_cast<std::int64_t>(from.value())));
}

void run_kv_unwatch(const CommandCall& call, Listeners& listeners) {
  if (call.args.size() > 2) return call.send_error("ERR syntax error; use KV.UNWATCH [prefix]");
  KeyWatches& watches = listeners.watches;
  const std::size_t removed = call.args.size() == 2 ? watches.remove(call.client.id, call.args[1])
                                                    : watches.remove_prefixes(call.client.id);
  call.send(kv::Reply::integer(static_cast<std::int64_t>(removed)));
}

}  // namespace

constexpr LocalFamily kWatcherCommands = {
    {"kv.unwatch", "[prefix]", kFast, "kvcluster",
     "Stops watching one prefix or all prefixes, and returns the number removed.",
     handler<run_kv_unwatch>},
    {"kv.watch", "prefix [FROM revision]", kReadonly, "kvcluster",
     "Streams the changes to keys with a prefix, in order, starting at a revision.",
     handler<run_kv_watch>},
};

}  // namespace kvcluster::frontend
