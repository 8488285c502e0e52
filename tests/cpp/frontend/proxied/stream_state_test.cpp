// Properties that hold for every local command and subcommand.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <map>
#include <set>

#include "frontend/commands/local_commands.hpp"
#include "frontend/proxied/proxied_fixture.hpp"

namespace kvcluster::frontend {
namespace {

// Valid arguments for the commands that need some.
const std::multimap<BytesView, BytesView> kArguments = {{"acl|deluser", "other"},
                                                        {"acl|dryrun", "ann GET k"},
                                                        {"acl|getuser", "ann"},
                                                        {"acl|log", ""},
                                                        {"acl|log", "RESET"},
                                                        {"acl|setuser", "other on"},
                                                        {"auth", "ann pw"},
                                                        {"client|caching", "YES"},
                                                        {"client|kill", "ID 999"},
                                                        {"client|no-evict", "ON"},
                                                        {"client|no-touch", "ON"},
                                                        {"client|pause", "0"},
                                                        {"client|reply", "ON"},
                                                        {"client|reply", "OFF"},
                                                        {"client|reply", "SKIP"},
                                                        {"client|setinfo", "LIB-NAME n"},
                                                        {"client|setinfo", "LIB-VER 1"},
                                                        {"client|setname", "name"},
                                                        {"client|tracking", "ON"},
                                                        {"client|tracking", "OFF"},
                                                        {"client|unblock", "999"},
                                                        {"cluster|keyslot", "k"},
                                                        {"command|getkeys", "GET k"},
                                                        {"command|getkeysandflags", "GET k"},
                                                        {"config|get", "maxclients"},
                                                        {"config|set", "maxclients 50"},
                                                        {"config|set", "session-timeout 70"},
                                                        {"echo", "e"},
                                                        {"hello", "2"},
                                                        {"hello", "3 AUTH ann pw SETNAME n"},
                                                        {"kv.backup|end", "1"},
                                                        {"kv.backup|log", "1"},
                                                        {"kv.backup|read", "1 0"},
                                                        {"kv.member|join", "127.0.0.1:9002"},
                                                        {"kv.member|move", "2 127.0.0.1:9009"},
                                                        {"kv.member|remove", "2"},
                                                        {"kv.minindex", "1"},
                                                        {"kv.watch", "p"},
                                                        {"latency|history", "e"},
                                                        {"psubscribe", "c"},
                                                        {"psync", "? -1"},
                                                        {"pubsub|numsub", "c"},
                                                        {"replconf", "CAPA EOF"},
                                                        {"replconf", "RDB-ONLY 1"},
                                                        {"select", "2"},
                                                        {"sentinel|failover", "m"},
                                                        {"sentinel|get-master-addr-by-name", "m"},
                                                        {"sentinel|master", "m"},
                                                        {"sentinel|replicas", "m"},
                                                        {"sentinel|sentinels", "m"},
                                                        {"sentinel|slaves", "m"},
                                                        {"ssubscribe", "c"},
                                                        {"subscribe", "c"},
                                                        {"wait", "0 1"},
                                                        {"waitaof", "0 0 1"},
                                                        {"watch", "k missing"}};

struct SampleCommand {
  Bytes name;  // as in "client|list"
  Bytes line;
  bool is_admin = false;
};

std::vector<SampleCommand> sample_commands() {
  std::vector<SampleCommand> samples;
  const auto add = [&](const Bytes& name, std::uint32_t flags) {
    Bytes line = name + ' ';
    std::ranges::replace(line, '|', ' ');
    const bool is_admin = (flags & kAdmin) != 0;
    if (!kArguments.contains(name)) samples.push_back({name, line, is_admin});
    for (auto [next, end] = kArguments.equal_range(name); next != end; ++next)
      samples.push_back({name, line + Bytes(next->second), is_admin});
  };
  for (const LocalCommand& command : local_commands()) {
    if (command.subcommands.empty()) add(Bytes(command.name), command.flags);
    for (const kv::Subcommand& each : command.subcommands)
      add(kv::full_name(command, each.name), command.flags | each.flags);
  }
  return samples;
}

class StreamState : public ProxiedTest {
 protected:
  StreamState() { call("SET k v; ACL SETUSER ann on >pw +@all ~* &*"); }

  // Omits what describes the socket, and ClientState::last_write, which WAIT can do without.
  std::string state_of(const Proxied& proxied) {
    const ClientState& client = *clients.parts().registry.all().at(proxied.socket->id);
    const Listeners& listeners = clients.parts().listeners;
    const auto watches = listeners.watches.tracking_totals();
    const Transaction& transaction = client.transaction;
    std::string text = fmt::format(
        "resp={} db={} user={},{},{} name={} lib={},{} reply={} readonly={},{} kv={},{} no={},{} "
        "multi={},{},{},{} failed_watch={} id={} channels={} watches={},{} tied={},{},{},{},{}",
        static_cast<int>(client.version), client.database, client.authenticated, client.user,
        client.password.value_or("-"), client.name, client.library_name, client.library_version,
        static_cast<int>(client.reply_mode), client.readonly, client.min_index.value(),
        client.understands_kv_errors, client.chooses_node, client.no_evict, client.no_touch,
        transaction.active(), transaction.failed(), transaction.size(),
        transaction.selected().value_or(99), transaction.has_failed_watch(), client.client_id,
        client.subscribed.names, listeners.watches.size(), watches.prefixes,
        listeners.monitors.connections.size(), client.tracking_enabled,
        client.rdb.accepts_delimiter, client.rdb.is_rdb_only, client.log_proof.first.value());
    for (const kv::Watched& watched : transaction.watched()) {
      text += fmt::format(" watch={},{},{},{}", watched.database, watched.key, watched.revision,
                          watched.field_expiry_ms);
    }
    return text;
  }
};

TEST_F(StreamState, SurvivesTwoMovesAfterEveryCommandUnlessTheStreamEnds) {
  for (const char* const before :
       {"PING", "MULTI", "CLIENT REPLY SKIP",
        "HELLO 3; SUBSCRIBE a; PSUBSCRIBE b; KV.WATCH w; CLIENT TRACKING ON BCAST PREFIX t; CLIENT "
        "REPLY SKIP",
        "HELLO 3 AUTH ann pw SETNAME old; CLIENT SETINFO LIB-NAME old; CLIENT NO-EVICT ON; "
        "HSETEX h EX 999 FIELDS 1 f v; WATCH h; SELECT 1; WATCH k; READONLY; KV.MININDEX 2"}) {
    for (const SampleCommand& sample : sample_commands()) {
      SCOPED_TRACE(before + ("; " + sample.line));
      replace_node();
      Proxied& user = open(before);
      EXPECT_THAT(call(user, sample.line), ::testing::Not(::testing::HasSubstr("wrong number of")))
          << "add the command to kArguments";
      // A command that stays unanswered, such as SAVE, waits for a part of the node that is fake.
      if (!user.socket->is_open || user.stream.ends_at_move() || user.stream.has_unanswered_input())
        continue;
      const std::string original = state_of(user);
      for (int i = 0; i < 2; ++i) {
        EXPECT_THAT(move(user), ::testing::AnyOf("", "[invalidate nil]"));
        ASSERT_TRUE(user.socket->is_open);
        EXPECT_EQ(state_of(user), original);
      }
    }
  }
}

TEST_F(StreamState, FailedWatchStillAbortsTheTransaction) {
  Proxied& user = open("ACL SETUSER ann -watch; AUTH ann pw");
  call(user, "WATCH k");
  move(user);
  EXPECT_THAT(call(user, "MULTI; EXEC"), ::testing::StartsWith("OK -EXECABORT"));
}

TEST_F(StreamState, IsThatOfTheLastAnsweredCommand) {
  Proxied& user = open("SELECT 1");
  holds_requests = true;
  EXPECT_EQ(call(user, "INCR n; SELECT 2; PING"), "");
  EXPECT_EQ(move(user), "1 OK PONG");
  EXPECT_EQ(call("SELECT 1; GET n"), "OK 1");
}

TEST_F(StreamState, AdministrativeCommandIsHarmlessToRepeatOrNeverRunsTwice) {
  // These are writes, change only their connection, or change nothing.
  const std::set<BytesView> repeatable = {"acl deluser other",
                                          "acl dryrun ann GET k",
                                          "acl getuser ann",
                                          "acl list ",
                                          "acl load ",
                                          "acl log ",
                                          "acl save ",
                                          "acl setuser other on",
                                          "acl users ",
                                          "client list ",
                                          "client no-evict ON",
                                          "config get maxclients",
                                          "config set session-timeout 70",
                                          "kv.member list ",
                                          "kv.upgrade status ",
                                          "lastsave ",
                                          "latency doctor ",
                                          "latency histogram ",
                                          "latency history e",
                                          "latency latest ",
                                          "module list ",
                                          "monitor ",
                                          "psync ? -1",
                                          "replconf CAPA EOF",
                                          "replconf RDB-ONLY 1",
                                          "role ",
                                          "slowlog get ",
                                          "slowlog len "};
  for (const SampleCommand& sample : sample_commands()) {
    const bool runs_again =
        !sample.is_admin || sample.name.ends_with("|help") || repeatable.contains(sample.line);
    Proxied& user = open();
    send(user, sample.line);
    EXPECT_EQ(move(user).starts_with("-UNCERTAIN the node failed"), !runs_again) << sample.line;
    // A move queues an open transaction again, and queuing runs a local command.
    if (runs_again) continue;
    EXPECT_THAT(call(open("MULTI"), sample.line), ::testing::StartsWith("-ERR")) << sample.line;
  }
}

}  // namespace
}  // namespace kvcluster::frontend
