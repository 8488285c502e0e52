#include "kvstore/cli_options.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <filesystem>
#include <optional>
#include <utility>
#include <vector>

#include "base/help_formatter.hpp"
#include "kvstore/cli_flags.hpp"
#include "kvstore/config_file.hpp"
#include "kvstore/environment.hpp"
#include "kvstore/peer_list.hpp"
#include "net/ip_address.hpp"
#include "settings/setting_text.hpp"

namespace kvcluster::kvstore {
namespace {

constexpr const char* kDescription =
    "kvstore runs one node of kvcluster, a replicated, durable, linearizable key-value store that "
    "uses the Redis protocol.";

auto invalid_usage(std::string message) {
  return fail(ErrorCode::kInvalidArgument, std::move(message));
}

// `own_port` is the port advertised to peers.
Status check_ports(const settings::NodeOptions& node, std::uint16_t own_port) {
  const auto same = [](std::optional<std::uint16_t> a, std::optional<std::uint16_t> b) {
    return a && b && *a == *b && *a != 0;
  };
  const std::uint16_t port = node.no_plain_port ? std::uint16_t{0} : node.port;
  if (same(node.tls_port, port) || same(node.tls_port, node.peer_port) ||
      same(node.tls_port, node.http_port)) {
    return invalid_usage("--tls-port must differ from --port, --peer-port and --http-port");
  }
  if (same(node.peer_port, port)) {
    return invalid_usage("--peer-port must differ from --port; omit --peer-port to share one port");
  }
  if (same(node.http_port, port)) return invalid_usage("--http-port must differ from --port");
  if (same(node.http_port, node.peer_port))
    return invalid_usage("--http-port must differ from --peer-port");
  const auto hosts = net::parse_listen_hosts(node.host);
  for (const settings::PeerAddress& peer : node.peers) {
    if (own_port != 0 && peer.port == own_port &&
        (std::ranges::count(hosts, peer.host, &net::ListenHost::name) != 0 ||
         peer.host == node.advertised_host())) {
      return invalid_usage(
          fmt::format("--peers: {}:{} is this node's own address; list only the other nodes",
                      peer.host, peer.port));
    }
  }
  return {};
}

// An unset shell variable expands to nothing. That must not turn off TLS or select other data.
Status check_empty_arguments(std::span<const std::string> arguments) {
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    const std::string& word = arguments[i];
    if (!word.starts_with("--")) continue;
    const std::string flag = word.substr(0, word.find('='));
    if (may_be_empty(flag)) continue;
    const bool is_next_empty = i + 1 < arguments.size() && arguments[i + 1].empty();
    if (word == flag + "=" || (word == flag && is_next_empty)) {
      return invalid_usage(flag + " is empty. Give a value, or omit the flag");
    }
  }
  return {};
}

// A node would ignore data that was put in the wrong place, and form an empty cluster instead.
Status check_misplaced_data(const std::filesystem::path& directory) {
  std::error_code error;  // Opening the directory later reports any problem.
  const auto is_data_directory = [](const std::filesystem::path& path) {
    std::error_code ignored;
    return std::filesystem::is_regular_file(path / "identity", ignored);
  };
  if (is_data_directory(directory)) return {};
  for (std::filesystem::directory_iterator entry(directory, error);
       !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    const std::filesystem::path& path = entry->path();
    const char* advice = nullptr;
    if (path.extension() == ".kvbackup")
      advice = "Move it out, and restore it with 'kvcluster restore'";
    if (path.extension() == ".rdb")
      advice = "Move it out, start the node, and run 'kvcluster import'";
    if (is_data_directory(path)) advice = "Use it as --data-dir, or move its contents up";
    if (advice == nullptr) continue;
    return invalid_usage(
        fmt::format("the node would start empty in {} and ignore the data in {}. {}. To start "
                    "empty, move it elsewhere",
                    directory.native(), path.native(), advice));
  }
  return {};
}

// Derives and validates the settings that depend on other settings. `config` may be empty.
Status finalize_options(const std::vector<std::string>& peers, const std::filesystem::path& config,
                        settings::NodeOptions& node) {
  const auto id = node.id == kNoNode ? std::nullopt : std::optional(node.id);
  const std::uint16_t own_port =
      node.advertised_peer_port(node.peer_port.value_or(node.main_port().value_or(0)));
  const auto items = settings::split_list(fmt::format("{}", fmt::join(peers, ",")));
  if (items.empty() && !peers.empty()) return invalid_usage("--peers lists no node");
  auto members = parse_peers(items, id, own_port);
  if (!members) return std::unexpected(std::move(members).error());
  node.id = members->self;
  node.peers = std::move(members->peers);
  if (node.data_dir.empty()) {
    node.data_dir = config.parent_path() / fmt::format("data/node-{}", node.id.value());
  }
  KV_TRY(check_misplaced_data(node.data_dir));
  KV_TRY(check_ports(node, own_port));
  if (node.heartbeat_interval >= node.election_timeout.min) {
    const std::chrono::milliseconds unit(1);
    return invalid_usage(
        fmt::format("--heartbeat-ms {} must be well below the minimum election timeout of {} ms",
                    node.heartbeat_interval / unit, node.election_timeout.min / unit));
  }
  return check(node);
}

CliExit usage_error(std::string_view message, const Environment& environment) {
  std::string line = "kvstore: ";
  for (const char each : message) {  // A value may contain a line break.
    line += static_cast<unsigned char>(each) < ' ' ? fmt::format("\\x{:02x}", int{each})
                                                   : std::string(1, each);
  }
  for (const EnvironmentFlag& item : environment.flags) {
    if (message.contains(item.flag))
      line += fmt::format("; {} is set by {}", item.flag, item.variable);
  }
  return {ExitCode::kUsage, line + " (see kvstore --help)"};
}

}  // namespace

std::expected<CliOptions, CliExit> parse_command_line(std::span<const std::string> arguments,
                                                      std::span<const std::string> variables) {
  CliOptions options;
  std::vector<std::string> peers;
  CLI::App app(kDescription, "kvstore");
  app.formatter(std::make_shared<HelpFormatter>());
  app.config_formatter(make_config_reader(app));
  declare_flags(app, peers, options);
  const Environment environment = read_environment(app, variables, arguments);
  options.unknown_variables = environment.unknown_variables;
  if (const Status status = check_empty_arguments(arguments); !status) {
    return std::unexpected(usage_error(status.error().context, environment));
  }
  // CLI11 expects the arguments in reverse order.
  std::vector<std::string> reversed(arguments.rbegin(), arguments.rend());
  for (const EnvironmentFlag& item : environment.flags)
    reversed.push_back(item.flag + "=" + item.value);
  try {
    app.parse(std::move(reversed));
  } catch (const CLI::CallForHelp&) {
    return std::unexpected(CliExit{ExitCode::kStopped, app.help()});
  } catch (const CLI::CallForVersion& version) {
    return std::unexpected(CliExit{ExitCode::kStopped, version.what()});
  } catch (const CLI::ParseError& error) {
    return std::unexpected(usage_error(error.what(), environment));
  }
  if (options.never_dumps) options.node.dump_at_stop = false;
  const std::vector<std::string>& configs = app.get_config_ptr()->results();
  const std::string config = configs.empty() ? "" : configs.back();
  if (const Status status = finalize_options(peers, config, options.node); !status) {
    return std::unexpected(usage_error(status.error().context, environment));
  }
  return options;
}

}  // namespace kvcluster::kvstore
