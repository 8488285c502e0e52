#include "frontend/admin/client_queries.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <set>

#include "base/integer.hpp"
#include "frontend/admin/peer_queries.hpp"
#include "frontend/local_limits.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

// A parsed command. It selects the connections that pass all filters.
struct ClientQuery {
  // Peers are not clients, so the replication types match nothing.
  enum class Type : std::uint8_t { kNormal, kPubsub, kReplication };

  bool kills = false;
  bool skips_caller = false;
  std::set<std::int64_t> ids;
  std::optional<Type> type;
  std::optional<BytesView> address;
  std::optional<BytesView> local_address;
  std::optional<BytesView> user;
  std::int64_t min_age_seconds = 0;
};

auto invalid_query(std::string text = "ERR syntax error") {
  return fail(ErrorCode::kInvalidArgument, std::move(text));
}

Status parse_client_type(BytesView type, ClientQuery& query) {
  const auto is = [type](BytesView name) { return equals_ignoring_case(type, name); };
  if (is("normal")) {
    query.type = ClientQuery::Type::kNormal;
  } else if (is("pubsub")) {
    query.type = ClientQuery::Type::kPubsub;
  } else if (is("master") || is("replica") || is("slave")) {
    query.type = ClientQuery::Type::kReplication;
  } else {
    return invalid_query(fmt::format("ERR Unknown client type '{}'", type.substr(0, 128)));
  }
  return {};
}

Status parse_list_filter(Args options, ClientQuery& query) {
  if (options.empty()) return {};
  if (options.size() == 2 && equals_ignoring_case(options[0], "type"))
    return parse_client_type(options[1], query);
  if (options.size() == 1 || !equals_ignoring_case(options[0], "id")) return invalid_query();
  for (const BytesView text : options.subspan(1)) {
    const auto id = parse_integer(text);
    if (!id || *id < 1) return invalid_query("ERR Invalid client ID");
    query.ids.insert(*id);
  }
  return {};
}

Status parse_kill_filter(BytesView option, BytesView value, ClientQuery& query) {
  const auto is = [option](BytesView name) { return equals_ignoring_case(option, name); };
  if (is("type")) return parse_client_type(value, query);
  if (is("id")) {
    const auto id = parse_integer(value);
    if (!id || *id < 1) return invalid_query("ERR client-id should be greater than 0");
    query.ids = {*id};
  } else if (is("maxage")) {
    const auto age = parse_integer(value);
    if (!age) return invalid_query("ERR maxage is not an integer or out of range");
    if (*age < 1) return invalid_query("ERR maxage should be greater than 0");
    query.min_age_seconds = *age;
  } else if (is("addr")) {
    query.address = value;
  } else if (is("laddr")) {
    query.local_address = value;
  } else if (is("user")) {
    query.user = value;
  } else if (is("skipme")) {
    query.skips_caller = equals_ignoring_case(value, "yes");
    if (!query.skips_caller && !equals_ignoring_case(value, "no")) return invalid_query();
  } else {
    return invalid_query();
  }
  return {};
}

// `args` starts with the subcommand.
Result<ClientQuery> parse_client_query(Args args) {
  ClientQuery query;
  query.kills = equals_ignoring_case(args[0], "kill");
  const Args options = args.subspan(1);
  if (!query.kills) {
    KV_TRY(parse_list_filter(options, query));
  } else if (options.size() == 1) {
    query.address = options[0];
  } else {
    if (options.empty() || options.size() % 2 != 0) return invalid_query();
    query.skips_caller = true;
    for (std::size_t i = 0; i < options.size(); i += 2)
      KV_TRY(parse_kill_filter(options[i], options[i + 1], query));
  }
  return query;
}

bool selects(const ClientQuery& query, const NodeView& view, const ClientState& client) {
  const auto type =
      client.subscribed.empty() ? ClientQuery::Type::kNormal : ClientQuery::Type::kPubsub;
  const auto passes = [](const auto& filter, const auto& value) {
    return !filter || *filter == value;
  };
  return (query.ids.empty() || query.ids.contains(client.client_id)) && passes(query.type, type) &&
         passes(query.address, client.address) &&
         passes(query.local_address, client.local_address) && passes(query.user, client.user) &&
         (view.now() - client.connected_at) / std::chrono::seconds(1) >= query.min_age_seconds;
}

// A peer stops waiting unless this node reports progress. The lines are therefore joined
// afterwards, because a growing buffer would be copied in one long step.
Reply list_clients(NodeView& view, ClientRegistry& registry, const ClientQuery& query) {
  kv::Meter meter = unlimited_meter(view);
  std::vector<std::string> lines;
  std::size_t bytes = 0;
  for (const auto& [id, client] : registry.all()) {
    meter.tick();
    if (!selects(query, view, *client)) continue;
    bytes += lines.emplace_back(registry.describe(id)).size() + 1;
    meter.tick_bytes(lines.back().size());
  }
  Bytes text;
  text.reserve(bytes);
  for (const std::string& line : lines) {
    meter.tick_bytes(line.size());
    text.append(line).push_back('\n');
  }
  return {kv::BulkString{std::move(text)}};
}

// A client that kills its own connection still receives the reply.
Reply kill_clients(NodeView& view, ClientRegistry& registry, const ClientQuery& query,
                   std::uint64_t caller) {
  std::int64_t killed = 0;
  for (const auto& [id, client] : registry.all()) {
    if (client->is_closing() || (query.skips_caller && id == caller)) continue;
    if (!selects(query, view, *client)) continue;
    client->close(CloseReason::kKilled);
    if (id != caller) registry.kill(id);
    ++killed;
  }
  return Reply::integer(killed);
}

// `caller` is a connection id, or 0 for a client of another node.
Reply query_local_clients(NodeView& view, ClientRegistry& registry, Args words,
                          std::uint64_t caller) {
  const auto query = parse_client_query(words);
  if (!query) return Reply::error(query.error());
  return query->kills ? kill_clients(view, registry, *query, caller)
                      : list_clients(view, registry, *query);
}

Reply combine_answers(Reply total, const kv::Array& answers) {
  for (const Reply& answer : answers.items) {
    if (answer.value.index() != total.value.index()) return answer;  // an error
    if (auto* const lines = std::get_if<kv::BulkString>(&total.value)) {
      lines->bytes += std::get<kv::BulkString>(answer.value).bytes;
    } else {
      std::get<std::int64_t>(total.value) += std::get<std::int64_t>(answer.value);
    }
  }
  return total;
}

}  // namespace

HandlerResult run_client_query(const CommandCall& call, AccessControl& access,
                               ClientRegistry& registry, Presence& presence) {
  const Args args = call.args.subspan(1);
  const auto query = parse_client_query(args);
  if (!query) return Reply::error(query.error());
  if (query->user && access.find(*query->user) == nullptr)
    return Reply::error(fmt::format("ERR No such user '{}'", query->user->substr(0, 128)));
  // This node runs the command after its peers, so that it holds no large result while it waits.
  const auto finish = [&view = call.view, &connections = registry, caller = call.client.id,
                       copies = std::vector<Bytes>(args.begin(), args.end()),
                       returns_status = query->kills && args.size() == 2](const Reply& answers) {
    const std::vector<BytesView> words(copies.begin(), copies.end());
    Reply total = combine_answers(query_local_clients(view, connections, words, caller),
                                  std::get<kv::Array>(answers.value));
    if (!returns_status || total.is_error()) return total;
    return total == Reply::integer(0) ? Reply::error("ERR No such client") : Reply::ok();
  };
  return query_peers(presence, args, finish);
}

Reply answer_client_query(NodeView& view, ClientRegistry& registry, Args words) {
  Reply answer = query_local_clients(view, registry, words, 0);
  if (memory_of(answer) <= kv::kMaxRequestLimit) return answer;
  return Reply::error(
      fmt::format("ERR the client list of node {} exceeds {} bytes. Filter it by TYPE or ID",
                  view.options().id.value(), kv::kMaxRequestLimit),
      LimitKind::kClientList);
}

}  // namespace kvcluster::frontend
