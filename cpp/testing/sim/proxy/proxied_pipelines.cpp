// Connections that send pipelines to lists of their own, and change their state in between.
//
// An acknowledged write is applied once and in order, and a write that got an error never is. A
// read sees exactly the earlier writes. A transaction commits if and only if its watched list is
// unchanged. The database, the name and an open transaction last as long as the connection. A
// planned stop of the proxy applies no unanswered write, unless the proxy reports a failure. Every
// error and every close needs a stated limit.
#include <fmt/ranges.h>

#include <algorithm>

#include "testing/sim/proxy/proxied_workloads.hpp"
#include "testing/sim/workload/requests.hpp"

namespace kvcluster::sim {
namespace {

constexpr const char* kPushScript = "return redis.call('RPUSH', KEYS[1], ARGV[1])";

bool appends(const std::vector<Bytes>& command) {
  return command[0] == "RPUSH" || command[0] == "EVAL";
}

}  // namespace

// What the replies so far say about a connection.
struct ProxiedWorkloads::Session {
  Bytes key;
  kv::Database database = 0;
  Bytes name{};
  std::optional<std::vector<Bytes>> queued{};     // the values of the open transaction
  std::map<kv::Database, std::size_t> watched{};  // the length of the list at WATCH
  bool has_failed_watch = false;
};

auto ProxiedWorkloads::make_pipeline(Random& random, const Session& session) -> std::vector<Words> {
  std::vector<Words> commands;
  bool in_transaction = session.queued.has_value();
  for (std::uint64_t left = random.chance(1, 3) ? 1 : random.between(2, 8); left > 0; --left) {
    const std::uint64_t choice = random.below(in_transaction ? 2 : 14);
    const Bytes value = make_value(random, unique_value(), 150);
    if (!in_transaction && random.chance(1, 12)) {  // a write that is not applied, and one that is
      commands.push_back({"BLPOP", value, "0.001"});
      commands.push_back({"LPUSH", value, "later"});
    }
    const std::vector<Words> choices = {
        {"RPUSH", session.key, value},
        {in_transaction ? "EXEC" : "MULTI"},
        {"RPUSH", session.key, value},
        {"RPUSH", session.key, value},
        {"EVAL", kPushScript, "1", session.key, value},
        {"LLEN", session.key},
        {"LLEN", session.key},
        {"LRANGE", session.key, "-3", "-1"},
        {"EXISTS", "absent"},
        {"WATCH", session.key},
        {"SELECT", std::to_string(kFirstDatabase + random.below(2))},
        {"CLIENT", "SETNAME", unique_value()},
        {"CLIENT", "GETNAME"},
        {"MULTI"}};
    commands.push_back(choices[choice]);
    if (commands.back().size() == 1) in_transaction = !in_transaction;
  }
  return commands;
}

Task ProxiedWorkloads::send_pipelines(RespClient& client) {
  Random& random = client.random();
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(500));
    CheckedConnection connection = connect_checked(client);
    Session session{unique_value()};
    for (bool is_first = true; client.is_open(); is_first = false) {
      if (!is_first && random.chance(2, 3))
        co_await client.sleep(pause_(random, std::chrono::milliseconds(1500)));
      std::vector<Words> commands = make_pipeline(random, session);
      if (is_first) commands.insert(commands.begin(), {"SELECT", std::to_string(kFirstDatabase)});
      for (const Words& command : commands) client.send(command);
      connection.on_sent();
      // Until their replies arrive, the values count as unknown in both databases.
      const auto set_unknown = [&](std::span<const Words> unanswered) {
        std::vector<Bytes> values = session.queued.value_or(std::vector<Bytes>());
        for (const Words& command : unanswered) {
          if (appends(command)) values.push_back(command.back());
        }
        for (const int offset : {0, 1})
          lists_[{static_cast<kv::Database>(kFirstDatabase + offset), session.key}].unknown =
              values;
      };
      for (auto rest = std::span<const Words>(commands); !rest.empty(); rest = rest.subspan(1)) {
        set_unknown(rest);
        const Response response = co_await client.listen(kMaxPause);
        if (!response.reply && client.is_open())
          client.report(Check::kProxy, "the pause never ends");
        if (!session.has_failed_watch || !response.is_error("EXECABORT"))
          connection.check(rest.front(), response);
        session.has_failed_watch |= rest.front()[0] == "WATCH" && !response.ok();
        if (!response.reply && connection.end().has_ended_without_doubt()) {
          session.queued.reset();
          set_unknown({});
        }
        if (!response.reply || response.is_error("APPLIED")) {
          client.disconnect();
          break;
        }
        check_reply(client, session, rest.front(), response);
        set_unknown(rest.subspan(1));
        if (rest.size() == 1) connection.on_answered();
      }
    }
  }
}

void ProxiedWorkloads::check_reply(RespClient& client, Session& session, const Words& command,
                                   const Response& response) {
  const Bytes& name = command[0];
  std::vector<Bytes>& list = lists_[{session.database, session.key}].acknowledged;
  if (name == "EXEC") return check_exec(client, session, response);
  const bool is_local = name == "SELECT" || name == "CLIENT" || name == "MULTI";
  if (response.outcome() == check::Outcome::kFailed && !is_local) return;
  Bytes expected = "OK";
  Bytes actual = to_text(*response.reply);
  if (session.queued) {
    session.queued->push_back(command.back());
    expected = "QUEUED";
  } else if (appends(command) || name == "LLEN") {
    if (appends(command)) list.push_back(command.back());
    expected = std::to_string(list.size());
  } else if (name == "LRANGE") {
    expected = fmt::format(
        "{}", fmt::join(std::span(list).last(std::min<std::size_t>(list.size(), 3)), ""));
    for (const kv::Reply& item : response.items()) actual += to_text(item);
  } else if (name == "BLPOP") {
    expected = response.is_nil() ? "" : "nil";
  } else if (name == "EXISTS" || name == "LPUSH") {
    expected = name == "LPUSH" ? "1" : "0";
  } else if (name == "WATCH") {
    session.watched.try_emplace(session.database, list.size());
  } else if (name == "MULTI") {
    session.queued.emplace();
  } else if (name == "SELECT") {
    session.database = static_cast<kv::Database>(std::stoi(command[1]));
  } else if (command[1] == "SETNAME") {
    session.name = command[2];
  } else {
    expected = session.name;
  }
  if (actual != expected) {
    client.report(Check::kProxy, fmt::format("{} returned '{}' instead of '{}'", name,
                                             actual.substr(0, 100), expected.substr(0, 100)));
  }
}

// A transaction may abort without a change if it watches a missing list, because the history of
// deletions and changes is bounded.
void ProxiedWorkloads::check_exec(RespClient& client, Session& session, const Response& response) {
  const std::vector<Bytes> values = *std::exchange(session.queued, std::nullopt);
  bool is_changed = false;
  bool watches_missing_key = false;
  for (const auto& [database, length] : std::exchange(session.watched, {})) {
    is_changed |= lists_[{database, session.key}].acknowledged.size() != length;
    watches_missing_key |= length == 0;
  }
  if (response.outcome() == check::Outcome::kFailed) {
    if (to_text(*response.reply).contains("without MULTI"))
      client.report(Check::kProxy, "the transaction was forgotten");
    return;
  }
  if (response.is_nil() != is_changed && (is_changed || !watches_missing_key))
    return client.report(Check::kProxy, is_changed ? "EXEC ignored a change" : "EXEC aborted");
  if (response.is_nil()) return;
  std::vector<Bytes>& list = lists_[{session.database, session.key}].acknowledged;
  bool is_exact = response.items().size() == values.size();
  for (std::size_t i = 0; i < values.size() && is_exact; ++i) {
    list.push_back(values[i]);
    is_exact = to_number(response.items()[i]) == std::ssize(list);
  }
  if (!is_exact)
    client.report(Check::kProxy, "EXEC returned other lengths than its list must have");
}

void ProxiedWorkloads::check_lists(const Host& host) const {
  for (const auto& [name, list] : lists_) {
    const Response stored{
        host.state().read(encode_words({"LRANGE", name.second, "0", "-1"}, name.first))};
    bool is_right = stored.items().size() >= list.acknowledged.size();
    auto unknown = list.unknown.begin();
    for (std::size_t i = 0; i < stored.items().size() && is_right; ++i) {
      const Bytes value = to_text(stored.items()[i]);
      if (i < list.acknowledged.size()) {
        is_right = value == list.acknowledged[i];
        continue;
      }
      unknown = std::find(unknown, list.unknown.end(), value);
      is_right = unknown != list.unknown.end();
      if (is_right) ++unknown;
    }
    if (is_right) continue;
    world_.invariants.report(
        Check::kProxy, host.id(),
        fmt::format("{} has {} values, which are not the {} acknowledged ones and unanswered ones",
                    name.second, stored.items().size(), list.acknowledged.size()));
  }
}

}  // namespace kvcluster::sim
