// Tests for parsing and validating the kvstore command line.
#include "kvstore/cli_options.hpp"

#include <fmt/core.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "settings/setting_text.hpp"

namespace kvcluster::kvstore {
namespace {

using Variables = std::vector<std::string>;

// Parses space-separated arguments. `line` excludes the program name.
std::expected<CliOptions, CliExit> parse(const std::string& line, const Variables& variables = {}) {
  std::istringstream words(line);
  std::vector<std::string> arguments;
  for (std::string word; words >> word;) arguments.push_back(word);
  return parse_command_line(arguments, variables);
}

settings::NodeOptions parse_ok(const std::string& line, const Variables& variables = {}) {
  const auto options = parse(line, variables);
  EXPECT_TRUE(options) << line << ": " << (options ? "" : options.error().text);
  return options ? options->node : settings::NodeOptions{};
}

// Expects parsing to fail and returns the one-line error message.
std::string parse_error(const std::string& line, const Variables& variables = {}) {
  const auto options = parse(line, variables);
  EXPECT_FALSE(options) << line;
  if (options) return {};
  EXPECT_EQ(options.error().code, ExitCode::kUsage);
  EXPECT_EQ(options.error().text.find('\n'), std::string::npos);
  EXPECT_TRUE(options.error().text.starts_with("kvstore: "));
  return options.error().text;
}

bool contains(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

// A file that is deleted on destruction.
class TemporaryFile {
 public:
  TemporaryFile(const std::string& content, mode_t mode) {
    std::string name = (std::filesystem::temp_directory_path() / "cli_options_XXXXXX").string();
    const int fd = ::mkstemp(name.data());
    EXPECT_GE(fd, 0);
    ::close(fd);
    path_ = name;
    std::ofstream(path_) << content;
    EXPECT_EQ(::chmod(path_.c_str(), mode), 0);
  }
  ~TemporaryFile() { std::remove(path_.c_str()); }
  TemporaryFile(const TemporaryFile&) = delete;
  TemporaryFile& operator=(const TemporaryFile&) = delete;
  [[nodiscard]] const std::string& path() const { return path_; }

 private:
  std::string path_;
};

const settings::PeerAddress kPeer2{NodeId(2), "127.0.0.1", 9002};
const settings::PeerAddress kPeer3{NodeId(3), "127.0.0.1", 9003};

TEST(CliOptions, PortOnlyPeers) {
  const settings::NodeOptions node = parse_ok("--id 1 --port 9001 --peers 9002,9003");
  EXPECT_EQ(node.id, NodeId(1));
  EXPECT_EQ(node.port, 9001);
  EXPECT_EQ(node.host, "127.0.0.1");
  EXPECT_EQ(node.peers, (std::vector<settings::PeerAddress>{kPeer2, kPeer3}));
  EXPECT_EQ(node.data_dir, "data/node-1");
}

TEST(CliOptions, IdsFollowAscendingPorts) {
  const settings::NodeOptions node = parse_ok("--id 2 --port 9002 --peers 9003,9001");
  EXPECT_EQ(node.peers,
            (std::vector<settings::PeerAddress>{{NodeId(1), "127.0.0.1", 9001}, kPeer3}));
  EXPECT_EQ(parse_ok("--port 9003 --peers 9001,9002").id, NodeId(3));
}

TEST(CliOptions, RejectsIdThatConflictsWithPorts) {
  const std::string line = parse_error("--id 1 --port 9002 --peers 9001,9003");
  EXPECT_TRUE(contains(line, "port 9002 is node 2")) << line;
  EXPECT_TRUE(contains(line, "--peers 2@127.0.0.1:9002,3@127.0.0.1:9003")) << line;
}

TEST(CliOptions, PeersWithIdsAndHosts) {
  const settings::NodeOptions node =
      parse_ok("--id 5 --port 9001 --peers 9@db.example:7000,2@[::1]:9002");
  EXPECT_EQ(node.id, NodeId(5));
  EXPECT_EQ(node.peers, (std::vector<settings::PeerAddress>{{NodeId(2), "::1", 9002},
                                                            {NodeId(9), "db.example", 7000}}));
}

TEST(CliOptions, RejectsInvalidPeers) {
  EXPECT_TRUE(contains(parse_error("--id 1 --peers 9002,x"), "'x' is neither a port"));
  EXPECT_TRUE(contains(parse_error("--id 1 --peers 9002,70000"), "'70000' is neither a port"));
  EXPECT_TRUE(contains(parse_error("--id 1 --peers 0"), "'0' is neither a port"));
  EXPECT_TRUE(contains(parse_error("--id 1 --peers 9002,9002"), "9002 is listed twice"));
  EXPECT_TRUE(contains(parse_error("--id 1 --port 9001 --peers 9001,9002"), "own port"));
  EXPECT_TRUE(contains(parse_error("--id 1 --port 0 --peers 9002"), "requires a nonzero --port"));
  EXPECT_TRUE(contains(parse_error("--id 1 --peers 9002,3@127.0.0.1:9003"), "either ports only"));
  EXPECT_TRUE(contains(parse_error("--peers 2@127.0.0.1:9002"), "requires --id"));
  EXPECT_TRUE(contains(parse_error("--id 1 --peers 0@127.0.0.1:9002"), "a positive ID"));
  EXPECT_TRUE(contains(parse_error("--id 1 --peers 2@127.0.0.1"), "host and port"));
  EXPECT_TRUE(contains(parse_error("--id 1 --peers 1@127.0.0.1:9002"), "own ID"));
  EXPECT_TRUE(contains(parse_error("--id 1 --peers 2@127.0.0.1:9001"), "own address"));
  EXPECT_TRUE(contains(parse_error("--id 1 --peers 2@127.0.0.1:9002,2@127.0.0.1:9003"),
                       "node 2 is listed twice"));
  EXPECT_TRUE(contains(parse_error("--id 1 --peers 2@127.0.0.1:9002,3@127.0.0.1:9002"),
                       "127.0.0.1:9002 is listed twice"));
}

TEST(CliOptions, RejectsTooManyPeers) {
  std::string peers = "9100";
  for (int port = 9101; port < 9131; ++port) peers += "," + std::to_string(port);
  EXPECT_TRUE(contains(parse_error("--id 1 --peers " + peers), "at most 31 members"));
}

TEST(CliOptions, DefaultsToSingleNode) {
  const settings::NodeOptions node = parse_ok("");
  EXPECT_EQ(node.id, NodeId(1));
  EXPECT_TRUE(node.peers.empty());
}

TEST(CliOptions, RejectsInvalidNumbers) {
  EXPECT_TRUE(contains(parse_error("--id 0"), "--id"));
  EXPECT_TRUE(contains(parse_error("--id x"), "--id"));
  EXPECT_TRUE(contains(parse_error("--port 70000"), "--port"));
  EXPECT_TRUE(contains(parse_error("--max-request-bytes 0"), "--max-request-bytes"));
  EXPECT_TRUE(contains(parse_error("--max-connections 0"), "--max-connections"));
  EXPECT_TRUE(contains(parse_error("--heartbeat-ms 0"), "--heartbeat-ms"));
}

TEST(CliOptions, DefaultsMatchNodeOptions) {
  settings::NodeOptions expected;
  expected.id = NodeId(1);
  expected.data_dir = "data/node-1";
  expected.port = 9001;
  const settings::NodeOptions node = parse_ok("");
  const auto setting_values = [](const settings::NodeOptions& options) {
    std::vector<std::string> values;
    settings::for_each_setting(options,
                               [&values](const settings::Setting& setting, const auto& value) {
                                 if (setting.unit != settings::kNoFlag)
                                   values.push_back(text_of(setting, value));
                               });
    return values;
  };
  EXPECT_EQ(setting_values(node), setting_values(expected));
}

TEST(CliOptions, DurationUnitsAndBounds) {
  EXPECT_EQ(parse_ok("--request-timeout-ms 70").request_timeout, std::chrono::milliseconds(70));
  EXPECT_TRUE(contains(parse_error("--request-timeout-ms 0"), "--request-timeout-ms"));
  EXPECT_TRUE(contains(parse_error("--leader-wait-ms 3600001"), "--leader-wait-ms"));
}

TEST(CliOptions, RejectsUnknownFlag) {
  EXPECT_TRUE(contains(parse_error("--prot 9001"), "--prot"));
}

TEST(CliOptions, ValidatesElectionAndHeartbeatTimes) {
  EXPECT_TRUE(contains(parse_error("--election-timeout-ms 300-150"), "MIN must be below MAX"));
  EXPECT_TRUE(contains(parse_error("--election-timeout-ms 300-300"), "MIN must be below MAX"));
  EXPECT_TRUE(contains(parse_error("--election-timeout-ms 300"), "MIN-MAX"));
  EXPECT_TRUE(contains(parse_error("--election-timeout-ms a-b"), "MIN-MAX"));
  EXPECT_TRUE(contains(parse_error("--heartbeat-ms 150"), "well below"));
  const settings::NodeOptions node = parse_ok("--election-timeout-ms 1500-3000 --heartbeat-ms 500");
  EXPECT_EQ(node.election_timeout.min, std::chrono::milliseconds(1500));
  EXPECT_EQ(node.election_timeout.max, std::chrono::milliseconds(3000));
  EXPECT_EQ(node.heartbeat_interval, std::chrono::milliseconds(500));
}

TEST(CliOptions, PortsMustDiffer) {
  EXPECT_TRUE(contains(parse_error("--port 9001 --peer-port 9001"), "--peer-port"));
  EXPECT_TRUE(contains(parse_error("--port 9001 --http-port 9001"), "--http-port"));
  EXPECT_TRUE(contains(parse_error("--peer-port 9101 --http-port 9101"), "--http-port"));
  const settings::NodeOptions node = parse_ok("--port 0 --peer-port 0 --http-port 0");
  EXPECT_EQ(node.peer_port, 0);
  EXPECT_EQ(node.http_port, 0);
}

TEST(CliOptions, PortOnlyPeersUsePeerPort) {
  const settings::NodeOptions node =
      parse_ok("--id 2 --port 7001 --peer-port 9102 --peers 9101,9103");
  EXPECT_EQ(node.peers.front().port, 9101);
}

TEST(CliOptions, AdvertisedPorts) {
  const settings::NodeOptions shared = parse_ok("--port 9001 --advertise-port 19001");
  EXPECT_EQ(shared.advertised_port(9001), 19001);
  EXPECT_EQ(shared.advertised_peer_port(9001), 19001);
  const std::string separate_ports = "--port 9001 --peer-port 9101 --advertise-port 19001";
  EXPECT_EQ(parse_ok(separate_ports).advertised_peer_port(9101), 9101);
  const settings::NodeOptions both = parse_ok(separate_ports + " --advertise-peer-port 19101");
  EXPECT_EQ(both.advertised_port(9001), 19001);
  EXPECT_EQ(both.advertised_peer_port(9101), 19101);
  EXPECT_TRUE(
      contains(parse_error("--id 1 --port 9001 --advertise-port 7001 --peers 2@127.0.0.1:7001"),
               "this node's own address"));
  EXPECT_TRUE(contains(parse_error("--advertise-port 0"), "cannot advertise port 0"));
  EXPECT_TRUE(contains(parse_error("--advertise-peer-port 0"), "cannot advertise port 0"));
}

TEST(CliOptions, NonLoopbackHostRequiresPassword) {
  EXPECT_TRUE(contains(parse_error("--host 0.0.0.0"), "--requirepass-file"));
  EXPECT_EQ(parse_ok("--host ::1").host, "::1");
  EXPECT_EQ(parse_ok("--host localhost").host, "localhost");
  const TemporaryFile file("secret\n", 0600);
  EXPECT_EQ(parse_ok("--host 10.0.0.1 --requirepass-file " + file.path()).password, "secret");
}

TEST(CliOptions, WildcardHostRequiresAdvertise) {
  const TemporaryFile file("secret\n", 0600);
  const std::string password = " --requirepass-file " + file.path();
  for (const std::string wildcard : {"0.0.0.0", "::", "0:0::0"}) {
    const std::string host = fmt::format("--host {} {}", wildcard, password);
    EXPECT_TRUE(contains(parse_error(host), "--advertise HOST"));
    EXPECT_TRUE(contains(parse_error("--advertise " + wildcard), "cannot advertise"));
    const settings::NodeOptions node = parse_ok(host + " --advertise kv1.local");
    EXPECT_EQ(node.host, wildcard);
    EXPECT_EQ(node.advertised_host(), "kv1.local");
  }
  EXPECT_EQ(parse_ok("--host localhost").advertised_host(), "localhost");
}

TEST(CliOptions, RejectsAdvertisedAddressAsPeer) {
  EXPECT_TRUE(contains(parse_error("--id 1 --port 9001 --advertise kv1 --peers 2@kv1:9001"),
                       "this node's own address"));
}

TEST(CliOptions, RejectsInvalidPasswordFile) {
  const TemporaryFile writable("secret\n", 0602);
  EXPECT_TRUE(contains(parse_error("--requirepass-file " + writable.path()), "chmod 600"));
  const TemporaryFile empty("\n", 0600);
  EXPECT_TRUE(contains(parse_error("--requirepass-file " + empty.path()), "first line is empty"));
  const TemporaryFile large(std::string(600, 'x'), 0600);
  EXPECT_TRUE(contains(parse_error("--requirepass-file " + large.path()), "longer than 512"));
  EXPECT_TRUE(contains(parse_error("--requirepass-file /nonexistent/file"), "No such file"));
  EXPECT_TRUE(contains(parse_error("--requirepass-file /"), "regular file"));
}

TEST(CliOptions, ClusterEnabledNeedsForwarding) {
  EXPECT_TRUE(parse_ok("", {"KVSTORE_CLUSTER_ENABLED=true"}).cluster_enabled);
  EXPECT_FALSE(parse_ok("").cluster_enabled);
  EXPECT_TRUE(contains(parse_error("--cluster-enabled --follower-mode reject"), "requires"));
}

TEST(CliOptions, ParsesEnumFlags) {
  EXPECT_EQ(parse_ok("--follower-mode reject").follower_mode, settings::FollowerMode::kReject);
  EXPECT_EQ(parse_ok("").follower_mode, settings::FollowerMode::kProxy);
  EXPECT_TRUE(contains(parse_error("--follower-mode other"), "--follower-mode"));
  EXPECT_EQ(parse_ok("--log-format json").log_format, settings::LogFormat::kJson);
  EXPECT_TRUE(contains(parse_error("--log-level loud"), "--log-level"));
}

TEST(CliOptions, ConfigFileUsesFlagNames) {
  const TemporaryFile file(
      "id = 2\nport = 9002\npeers = [\"9001\", \"9003\"]\nelection-timeout-ms = \"200-400\"\n"
      "bootstrap = true\n",
      0600);
  const settings::NodeOptions node = parse_ok("--config " + file.path());
  EXPECT_EQ(node.id, NodeId(2));
  EXPECT_EQ(node.peers.size(), 2U);
  EXPECT_EQ(node.election_timeout.max, std::chrono::milliseconds(400));
  EXPECT_TRUE(node.bootstrap);
}

TEST(CliOptions, FlagsOverrideConfigFile) {
  const TemporaryFile file("port = 9002\npriority = 3\n", 0600);
  const settings::NodeOptions node = parse_ok("--port 7000 --config " + file.path());
  EXPECT_EQ(node.port, 7000);
  EXPECT_EQ(node.priority, 3U);
}

TEST(CliOptions, RejectsUnknownConfigKey) {
  const TemporaryFile file("prot = 9002\n", 0600);
  EXPECT_TRUE(contains(parse_error("--config " + file.path()), "prot"));
}

TEST(CliOptions, RejectsRepeatedConfigKey) {
  const TemporaryFile file("port = 1\nid = 1\nport = 2\n", 0600);
  EXPECT_TRUE(
      contains(parse_error("--config " + file.path()),
               ":3: Error while parsing key-value pair: cannot redefine existing integer 'port'"));
}

TEST(CliOptions, PathsInConfigFileAreRelativeToIt) {
  const TemporaryFile password("secret\n", 0600);
  const std::filesystem::path path = password.path();
  const TemporaryFile file(
      "data-dir = 'd'\nlog-file = '/l'\nrequirepass-file = '" + path.filename().string() + "'",
      0600);
  const settings::NodeOptions node = parse_ok("--config " + file.path());
  EXPECT_EQ(node.password_file, password.path());
  EXPECT_EQ(node.data_dir, path.parent_path() / "d");
  EXPECT_EQ(node.log_file, "/l");
  EXPECT_EQ(parse_ok("--data-dir e --config " + file.path()).data_dir, "e");
}

settings::NodeOptions config_ok(const std::string& text) {
  return parse_ok("--config " + TemporaryFile(text, 0600).path());
}

std::string config_error(const std::string& text) {
  return parse_error("--config " + TemporaryFile(text, 0600).path());
}

TEST(CliOptions, ConfigFileIsToml) {
  const settings::NodeOptions node = config_ok(
      "\ufeffid = 1\r\ndata-dir = \"/srv/disk#1\"  # note\r\nmax-connections = 10_000\r\n"
      "peers = [\r\n  9002,  # note\r\n  \"9003\",\r\n]\r\nunixsocketperm = 0o770\r\n"
      "host = ['127.0.0.1', '::1']\r\nlease-reads = 'yes'\r\nlog-file = ''\r\n");
  EXPECT_EQ(node.data_dir, "/srv/disk#1");
  EXPECT_EQ(node.client_limits.max_connections, 10'000U);
  EXPECT_EQ(node.peers, (std::vector<settings::PeerAddress>{kPeer2, kPeer3}));
  EXPECT_EQ(node.socket_mode(), 0770U);
  EXPECT_EQ(node.host, "127.0.0.1,::1");
  EXPECT_TRUE(node.lease_reads);
  EXPECT_EQ(node.log_file, "");
  EXPECT_TRUE(config_ok("peers = []").peers.empty());
}

TEST(CliOptions, ListsTakeSpacesAndArrays) {
  EXPECT_EQ(config_ok("peers = '9002, 9003,'").peers,
            (std::vector<settings::PeerAddress>{kPeer2, kPeer3}));
  for (const char* text : {"join = ['a:1', 'b:2']", "join = 'a:1, b:2'"}) {
    EXPECT_EQ(join_addresses(config_ok(text)), (std::vector<Endpoint>{{"a", 1}, {"b", 2}}));
  }
  EXPECT_TRUE(contains(parse_error("--peers ,"), "lists no node"));
  EXPECT_TRUE(contains(parse_error("--join ,"), "lists no address"));
  EXPECT_TRUE(contains(config_error("port = [1, 2]"), "wrong type"));
}

TEST(CliOptions, RejectsEmptyValuesInConfigFile) {
  for (const char* text : {"allow-no-password = ''", "tls-cert-file = ''", "data-dir = ''",
                           "join = []", "peers = ['9002', '']", "eviction-databases = []"}) {
    EXPECT_TRUE(contains(config_error(text), " is empty")) << text;
  }
}

TEST(CliOptions, ErrorPrintsTheCorrectedLine) {
  const std::vector<std::pair<std::string, std::string>> lines{
      {"data-dir = /srv/kv  ; note", R"(data-dir = "/srv/kv")"},
      {"data-dir = \"/srv/kv", R"(data-dir = "/srv/kv")"},
      {"data-dir = \u201c/srv/kv\u201d", R"(data-dir = "/srv/kv")"},
      {"data-dir = /srv/Al's", R"(data-dir = "/srv/Al's")"},
      {"data-dir = 1.10", R"(data-dir = "1.10")"},
      {"memory-bytes=1GiB\r", R"(memory-bytes = "1GiB")"},
      {"host = ::1", R"(host = "::1")"},
      {"peers = [2@a:1, 3@b:1]", R"(peers = "2@a:1, 3@b:1")"},
      {"unixsocketperm = 0770", R"(unixsocketperm = "0770")"},
      {"id = 010", "id = 10"},
      {"port: 9002", "port = 9002"},
      {"lease-reads", "lease-reads = true"},
      {"lease-reads = no", R"(lease-reads = "no")"},
      {"; note", "# COMMENT"}};
  for (const auto& [line, corrected] : lines) {
    const std::string error = config_error("seed = 1\n" + line + "\npriority = 1\n");
    EXPECT_TRUE(contains(error, ":2: ")) << error;
    EXPECT_TRUE(contains(error, "Write the line as: " + corrected + " (see")) << error;
  }
  EXPECT_FALSE(contains(config_error("requirepass = hunter2"), "hunter2"));
}

TEST(CliOptions, RejectsOtherEncodingsOfConfigFile) {
  EXPECT_TRUE(contains(config_error("# note\rid = 2\r"), "LF or CRLF"));
  EXPECT_TRUE(contains(config_error(std::string("\xff\xfei\0d\0", 6)), "UTF-8"));
}

TEST(CliOptions, NumbersAreDecimal) {
  for (const char* line : {"--id 010", "--port 0x10", "--http-port 010", "--seed -1",
                           "--seed 99999999999999999999", "--max-connections 0100"}) {
    EXPECT_TRUE(contains(parse_error(line), "must be a whole number")) << line;
  }
  EXPECT_EQ(parse_ok("--id 02").id, NodeId(2));
}

TEST(CliOptions, SwitchTakesOnlyWordsForYesAndNo) {
  for (const std::string value : {"2", "1st", "+", "false\r", "\"false\""}) {
    EXPECT_TRUE(contains(parse_error("", {"KVSTORE_ALLOW_NO_PASSWORD=" + value}), "not in"));
  }
  EXPECT_TRUE(parse_ok("", {"KVSTORE_LEASE_READS=True"}).lease_reads);
  EXPECT_FALSE(parse_ok("", {"KVSTORE_LEASE_READS=OFF"}).lease_reads);
}

TEST(CliOptions, RejectsMalformedHosts) {
  for (const std::string host : {"kv1\n", "kv1 ", "\"kv1\"", "kv1:9001", "[::1]", "a,b", "$(POD)",
                                 "http://kv1", "010.0.0.1", "10.0.1"}) {
    EXPECT_TRUE(contains(parse_error("", {"KVSTORE_ADVERTISE=" + host}), "must be an IP address"));
  }
  EXPECT_TRUE(contains(parse_error("", {"KVSTORE_HOST=::1\r"}), "'::1\\x0d' must be"));
  EXPECT_TRUE(contains(parse_error("--id 1 --peers 2@010.0.0.1:1"), "must be an IP address"));
  EXPECT_TRUE(contains(parse_error("--join a/b:1"), "invalid address"));
  // The last one is the name of a container.
  for (const std::string host : {"kv_1.example.", "fe80::1%lo", "10.0.0.1", "012345678901"}) {
    EXPECT_EQ(parse_ok("--advertise " + host).advertise, host);
  }
}

TEST(CliOptions, RejectsPathWithRemainsOfAnEnvironmentFile) {
  for (const std::string path : {"/data\r", "/data ", " /data", "\"/data\""}) {
    EXPECT_TRUE(contains(parse_error("", {"KVSTORE_DATA_DIR=" + path}), "Remove them")) << path;
  }
  EXPECT_TRUE(contains(config_error(R"(data-dir = "my\new")"), "control character"));
  EXPECT_EQ(parse_ok("", {"KVSTORE_DATA_DIR=/Al's data"}).data_dir, "/Al's data");
}

TEST(CliOptions, RejectsTildeInEveryPath) {
  for (const std::string name :
       {"data-dir", "unixsocket", "peer-secret-file", "requirepass-file", "tls-cert-file",
        "tls-key-file", "tls-ca-file", "dump-file", "dump-link", "log-file", "ports-file"}) {
    EXPECT_TRUE(contains(parse_error("--" + name + "=~/kv"), "starts with ~")) << name;
    EXPECT_TRUE(contains(config_error(name + " = '~ada/kv'"), "starts with ~")) << name;
  }
  EXPECT_TRUE(contains(parse_error("", {"KVSTORE_DATA_DIR=~"}), "KVSTORE_DATA_DIR"));
  EXPECT_EQ(parse_ok("--data-dir ./~/kv").data_dir, "./~/kv");
}

// The second key lets a member of version 0.8.0 with the same file connect.
TEST(CliOptions, PeerSecretWithByteOrderMarkDialsWithoutItAndAcceptsBoth) {
  const std::string secret(32, 's');
  const TemporaryFile file("\ufeff" + secret + "\r\n", 0600);
  EXPECT_EQ(parse_ok("--peer-secret-file " + file.path()).peer_secret,
            secret + "\n\ufeff" + secret);
}

TEST(CliOptions, NeverTurnsAllAutomaticDumpsOff) {
  const std::string flags = "--dump-file d --dump-link l --dump-at-stop --dump-interval-ms ";
  EXPECT_EQ(parse_ok(flags + "never").dump_interval, Duration::zero());
  EXPECT_FALSE(parse_ok(flags + "never").needs_final_dump());
  EXPECT_TRUE(parse_ok(flags + "0").needs_final_dump());
}

TEST(CliOptions, UnitsWorkInEverySource) {
  const TemporaryFile file("memory-bytes = \"1 GiB\"  # comment\nslowlog-log-slower-than = '2ms'\n",
                           0600);
  const settings::NodeOptions node =
      parse_ok("--election-timeout-ms 500ms-1.5s --config " + file.path(),
               {"KVSTORE_SCRUB_INTERVAL_SECONDS=7d"});
  EXPECT_EQ(node.memory_bytes, 1U << 30U);
  EXPECT_EQ(node.slow_command_us, 2000);
  EXPECT_EQ(node.election_timeout.max, std::chrono::milliseconds(1500));
  EXPECT_EQ(node.scrub_interval, std::chrono::days(7));
  EXPECT_EQ(parse_ok("--slowlog-log-slower-than -1").slow_command_us, -1);
}

TEST(CliOptions, RejectsInvalidQuantities) {
  EXPECT_TRUE(contains(parse_error("--memory-bytes 1MiB"), "from 8MiB to 1TiB"));
  EXPECT_TRUE(contains(parse_error("--max-data-bytes -1"), "must be a size"));
  EXPECT_TRUE(contains(parse_error("--tcp-keepalive-seconds 500ms"), "steps of 1s"));
  EXPECT_TRUE(contains(parse_error("--election-timeout-ms 100-2s"), "two units"));
}

TEST(CliOptions, EnvironmentRanksBetweenFlagsAndConfigFile) {
  const TemporaryFile file("port = 1\npriority = 1\nseed = 1\nprimary = true\n", 0600);
  const settings::NodeOptions node = parse_ok(
      "--port=3 --peers 4",
      {"KVSTORE_CONFIG=" + file.path(), "KVSTORE_PORT=2", "KVSTORE_PEERS=5,6", "KVSTORE_PRIORITY=2",
       "KVSTORE_SEED=", "KVSTORE_PRIMARY=false", "KVSTORE_LEASE_READS=true"});
  EXPECT_EQ(node.port, 3);
  EXPECT_EQ(node.peers.size(), 1U);
  EXPECT_EQ(node.priority, 2U);
  EXPECT_EQ(node.seed, 1U);
  EXPECT_FALSE(node.primary);
  EXPECT_TRUE(node.lease_reads);
}

TEST(CliOptions, IgnoresVariablesThatAreNotSettings) {
  const auto options = parse("", {"KVSTORE_PORT=tcp://10.0.0.1:1", "KVSTORE_PORT_1_TCP_PORT=1",
                                  "KVSTORE_SERVICE_HOST=10.0.0.1", "KVCLUSTER_NODES=a:1",
                                  "KVSTORE_VERSION=1", "KVSTORE_PROT=1"});
  ASSERT_TRUE(options);
  EXPECT_EQ(options->node.port, 9001);
  EXPECT_EQ(options->unknown_variables, (Variables{"KVSTORE_VERSION", "KVSTORE_PROT"}));
}

TEST(CliOptions, ErrorNamesTheVariable) {
  EXPECT_TRUE(contains(parse_error("", {"KVSTORE_MEMORY_BYTES=much"}), "KVSTORE_MEMORY_BYTES"));
  EXPECT_TRUE(contains(parse_error("", {"KVSTORE_LEASE_READS=maybe"}), "KVSTORE_LEASE_READS"));
}

TEST(CliOptions, NoPasswordMayEqualAPeerSecret) {
  const std::string shared(32, 's');
  const TemporaryFile passwords("first\nalso:" + shared, 0600);
  const TemporaryFile secrets(std::string(32, 'x') + "\nalso:" + shared, 0600);
  const TemporaryFile marked("\ufeff" + shared, 0600);
  EXPECT_TRUE(contains(parse_error("--requirepass-file " + passwords.path() +
                                   " --peer-secret-file " + marked.path()),
                       "must differ from the peer secret"));
  EXPECT_TRUE(contains(parse_error("--requirepass-file " + passwords.path() +
                                   " --peer-secret-file " + secrets.path()),
                       "must differ from the peer secret"));
}

TEST(CliOptions, RejectsMissingConfigFile) {
  EXPECT_TRUE(contains(parse_error("--config /nonexistent.toml"), "/nonexistent.toml"));
}

TEST(CliOptions, HelpListsFlagsExamplesAndExitCodes) {
  const auto help = parse("--help");
  ASSERT_FALSE(help);
  EXPECT_EQ(help.error().code, ExitCode::kStopped);
  for (const char* part : {"--peers", "--follower-mode", "150-300", "Examples:", "Exit codes:",
                           "kvstore --id 1 --port 9001 --peers 9002,9003"}) {
    EXPECT_TRUE(contains(help.error().text, part)) << part;
  }
}

TEST(CliOptions, FlagForTestsWorksButIsHidden) {
  EXPECT_FALSE(contains(parse("--help").error().text, "--memtable-bytes"));
  EXPECT_EQ(parse("--memtable-bytes 1MiB").value().node.memtable_bytes, 1U << 20U);
}

TEST(CliOptions, VersionIsOneLine) {
  const auto version = parse("--version");
  ASSERT_FALSE(version);
  EXPECT_EQ(version.error().code, ExitCode::kStopped);
  EXPECT_EQ(version.error().text, "kvstore " KVCLUSTER_VERSION);
}

}  // namespace
}  // namespace kvcluster::kvstore
