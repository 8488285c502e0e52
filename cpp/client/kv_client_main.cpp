// kv_client, a command-line client that sends one command to the cluster.

#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <random>
#include <string>
#include <string_view>

#include "base/endpoint.hpp"
#include "base/flag_checks.hpp"
#include "base/help_formatter.hpp"
#include "base/secret_text.hpp"
#include "client/address.hpp"
#include "client/cluster_client.hpp"
#include "client/error_kind.hpp"
#include "client/kv_client_commands.hpp"
#include "client/reply_text.hpp"
#include "kv/error_line.hpp"
#include "net/certificate_tls.hpp"

namespace {

using namespace kvcluster;  // NOLINT(google-build-using-namespace): a main file

enum ExitCode : int {
  kSuccess = 0,
  kNotFound = 1,
  kUsage = 2,
  kNotApplied = 3,
  kUnknown = 4,
};

constexpr const char* kFooter = R"(Examples:
  kv_client --port 9001 put greeting hello
  kv_client --port 9002 get greeting
  kv_client --port 9001 --client-id worker-1 --seq 42 incr counter
      Increments once. A retry with the same --client-id and --seq returns the original reply.
  kv_client --nodes 127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003 put k v
      Fails over to another node if one is down.

Environment:
  KVCLUSTER_NODES, KVCLUSTER_USER, KVCLUSTER_PASSWORD_FILE, KVCLUSTER_CACERT, KVCLUSTER_CERT and
  KVCLUSTER_KEY supply defaults for the flags of the same names. --port overrides KVCLUSTER_NODES.

Exit codes:
  0  success
  1  not found, or revision mismatch (cas)
  2  invalid usage or rejected command; nothing was changed
  3  not applied: no node accepted the command in time, or the result of a read could not be printed
  4  outcome unknown: the write may still be applied, so retry only with --client-id and --seq.
     Also used if the write was applied but its reply was lost, or a script failed after writing.)";

struct Settings {
  std::string host = "127.0.0.1";
  std::uint16_t port = 0;
  std::string nodes;
  std::string user;
  std::string password_file;
  bool tls = false;
  net::CertificateFiles certificates;
  std::int64_t timeout_ms = 5000;
  bool json = false;
  client::Session session;
};

// Escapes the control characters with which stored data or a server could command a terminal.
std::string without_controls(std::string_view text) {
  std::string escaped;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const auto byte = static_cast<unsigned char>(text[i]);
    const unsigned next = i + 1 < text.size() ? static_cast<unsigned char>(text[i + 1]) : 0U;
    if (byte == 0xc2 && next >= 0x80 && next < 0xa0) {  // U+0080 to U+009F in UTF-8
      escaped += fmt::format("\\x{:02x}", next);
      ++i;
    } else if (byte == '\n' || byte == '\t' || (byte == '\r' && next == '\n') ||
               (byte >= 0x20 && byte != 0x7f)) {
      escaped += text[i];
    } else {
      escaped += fmt::format("\\x{:02x}", byte);
    }
  }
  return escaped;
}

int report(const Settings& settings, ExitCode code, const char* outcome, const std::string& error) {
  if (settings.json) {
    fmt::print("{}\n", client::error_json(outcome, error));
  } else {
    fmt::print(stderr, "kv_client: {}: {}\n", outcome, without_controls(error));
  }
  return code;
}

// Returns the first password of --password-file, or "" if it is unset.
// Errors: kIo, kInvalidArgument.
Result<std::string> read_password(const Settings& settings) {
  if (settings.password_file.empty()) return std::string();
  std::ifstream file(settings.password_file);
  std::string text(std::size_t{1} << 20U, '\0');  // the bound for an endless file
  file.read(text.data(), std::ssize(text));
  if (!file.eof()) return fail(ErrorCode::kIo, "cannot read " + settings.password_file);
  text.resize(static_cast<std::size_t>(file.gcount()));
  const auto passwords = parse_secrets(text);
  if (passwords) return std::string(passwords->front());
  return fail(ErrorCode::kInvalidArgument,
              settings.password_file + ": " + passwords.error().context);
}

// The TLS options are named as in redis-cli. Any of them enables TLS. Errors: kInvalidArgument.
Result<std::shared_ptr<const net::ClientTls>> load_tls(const Settings& settings) {
  const net::CertificateFiles& files = settings.certificates;
  if (!settings.tls && files.ca.empty() && files.certificate.empty()) return nullptr;
  return net::ClientTls::load(files);
}

// Returns false if writing to standard output fails, for example on a full disk.
[[nodiscard]] bool print(const Settings& settings, const kv::Reply& reply, client::Shape shape) {
  std::string text = settings.json ? client::to_json(reply, shape) : client::to_text(reply, shape);
  if (!settings.json && isatty(STDOUT_FILENO) != 0) text = without_controls(text);
  text += '\n';
  return std::fwrite(text.data(), 1, text.size(), stdout) == text.size() &&
         std::fflush(stdout) == 0;
}

int report_error_reply(const Settings& settings, const std::string& text) {
  const client::ErrorKind kind = client::classify_error(text);
  if (kind == client::ErrorKind::kApplied) return report(settings, kUnknown, "applied", text);
  if (kv::error_code(text) == "SCRIPTFAILED") return report(settings, kUsage, "not applied", text);
  const bool is_command_error =
      kind == client::ErrorKind::kRefused || kv::error_code(text) == "ERR";
  return report(settings, is_command_error ? kUsage : kNotApplied, "refused", text);
}

// A node reports whether a failed script has written data only if the script runs in a session
// (KV.ONCE). Each script therefore gets its own session, unless the user may not run KV.ONCE.
Result<kv::Reply> call(client::ClusterClient& cluster, const client::ParsedCommand& request) {
  if (request.kind == client::CommandKind::kScript) {
    std::random_device random;
    const std::string id = fmt::format("kv_client-{:x}-{:x}-{:x}", random(), random(), random());
    const client::ParsedCommand once =
        client::in_session({.client_id = id, .sequence = 1}, request);
    auto reply = cluster.call(once.args, once.kind);
    const auto* const error = reply ? std::get_if<kv::ErrorReply>(&reply->value) : nullptr;
    const bool is_denied = error != nullptr && kv::error_code(error->text) == "NOPERM" &&
                           error->text.contains("'kv.once'");
    if (!is_denied) return reply;
  }
  return cluster.call(request.args, request.kind);
}

int run(const Settings& settings, const client::ParsedCommand& request, client::Options options) {
  const bool is_only_node = options.nodes.size() == 1;
  client::ClusterClient cluster(std::move(options));
  // Fail fast if the only node is unreachable, because the port is probably mistyped.
  if (const Status connected = is_only_node ? cluster.connect() : Status(); !connected) {
    return report(settings, kNotApplied, request.is_write() ? "not applied" : "read failed",
                  connected.error().context);
  }
  const auto reply = call(cluster, request);
  if (!reply) {
    if (reply.error().code == ErrorCode::kTimeout) {
      return report(settings, kUnknown, "outcome unknown", reply.error().context);
    }
    return report(settings, kNotApplied, request.is_write() ? "not applied" : "read failed",
                  reply.error().context);
  }
  if (const auto* error = std::get_if<kv::ErrorReply>(&reply->value)) {
    return report_error_reply(settings, error->text);
  }
  // If printing fails after a write, the write was applied but its reply is lost.
  if (!print(settings, *reply, request.shape)) {
    fmt::print(stderr, "kv_client: cannot write the output: {}\n", std::strerror(errno));
    return request.is_write() ? kUnknown : kNotApplied;
  }
  return client::is_not_found(request, *reply) ? kNotFound : kSuccess;
}

Result<std::vector<client::Address>> parse_nodes(const Settings& settings) {
  if (!is_host_text(settings.host)) {
    return fail(ErrorCode::kInvalidArgument,
                fmt::format("--host: '{}' must be a host name or an IP address", settings.host));
  }
  std::vector<client::Address> nodes;
  if (settings.port != 0) nodes.push_back({settings.host, settings.port});
  if (!settings.nodes.empty()) {
    auto parsed = client::parse_addresses(settings.nodes, settings.host);
    if (!parsed) return std::unexpected(parsed.error());
    nodes.insert(nodes.end(), parsed->begin(), parsed->end());
  }
  if (nodes.empty()) {
    return fail(ErrorCode::kInvalidArgument,
                "no node specified; use --port PORT (and --host) or --nodes HOST:PORT,...");
  }
  return nodes;
}

}  // namespace

int main(int argc, char** argv) {
  Settings settings;
  client::ParsedCommand request;
  CLI::App app{
      "Sends one command to a kvcluster node. You can use any node, because followers forward "
      "writes to the leader.",
      "kv_client"};
  app.formatter(std::make_shared<HelpFormatter>());
  app.footer(kFooter);
  app.set_version_flag("--version", std::string("kv_client ") + KVCLUSTER_VERSION);
  app.add_option("--host", settings.host, "Host of the node")
      ->type_name("HOST")
      ->capture_default_str();
  app.add_option("--port", settings.port, "Port of any node")
      ->type_name("PORT")
      ->check(CLI::Range(1, 65535).description(""));
  app.add_option("--nodes", settings.nodes, "Node addresses to try, for failover")
      ->type_name("HOST:PORT,...");
  app.add_option("--user", settings.user,
                 "User name for authentication [default: the user named `default`]")
      ->envname("KVCLUSTER_USER")
      ->type_name("NAME");
  app.add_option("--password-file", settings.password_file, "File that contains the password")
      ->envname("KVCLUSTER_PASSWORD_FILE")
      ->type_name("FILE")
      ->check(check_path);
  app.add_flag("--tls", settings.tls, "Connect with TLS and verify the server certificate");
  app.add_option("--cacert", settings.certificates.ca,
                 "CA certificate for verifying the server. Implies --tls")
      ->envname("KVCLUSTER_CACERT")
      ->type_name("FILE")
      ->check(check_path);
  auto* certificate = app.add_option("--cert", settings.certificates.certificate,
                                     "Client certificate for mutual TLS. Implies --tls")
                          ->envname("KVCLUSTER_CERT")
                          ->type_name("FILE")
                          ->check(check_path);
  auto* key = app.add_option("--key", settings.certificates.key, "Private key for --cert")
                  ->envname("KVCLUSTER_KEY")
                  ->type_name("FILE")
                  ->check(check_path);
  certificate->needs(key);
  key->needs(certificate);
  app.add_option("--timeout-ms", settings.timeout_ms,
                 "Total timeout including retries, up to one hour")
      ->type_name("MS")
      ->capture_default_str()
      ->check(CLI::Range(1, 3'600'000).description(""));
  app.add_flag("--json", settings.json, "Print the result as one line of JSON");
  auto* id =
      app.add_option("--client-id", settings.session.client_id, "Client ID for exactly-once writes")
          ->type_name("NAME");
  auto* sequence =
      app.add_option("--seq", settings.session.sequence,
                     "Sequence number for exactly-once writes. Increase it for each new write")
          ->type_name("N");
  // An unset shell variable expands to nothing. That must not turn off TLS or select another user.
  for (const char* flag :
       {"--host", "--nodes", "--user", "--password-file", "--cacert", "--cert", "--key"}) {
    app.get_option(flag)->check([](const std::string& value) -> std::string {
      return value.empty() ? "the value is empty. Give one, or omit the flag" : "";
    });
  }
  for (const char* flag : {"--port", "--timeout-ms", "--seq"})
    app.get_option(flag)->check(check_decimal);
  id->needs(sequence);
  sequence->needs(id);
  app.require_subcommand(1);
  app.fallthrough();
  client::add_commands(app, request);

  try {
    app.parse(argc, argv);
  } catch (const CLI::Success& success) {
    for (int i = 1; i + 1 < argc; ++i) {  // In redis-cli, -h names the host.
      if (std::string_view(argv[i]) != "-h") continue;
      return report(settings, kUsage, "usage", "-h shows the help. To name a host, use --host");
    }
    return app.exit(success);
  } catch (const CLI::ParseError& error) {
    const bool unknown = app.get_subcommands().empty() && !app.remaining().empty();
    const std::string message =
        unknown ? fmt::format("unknown command '{}'", app.remaining().front()) : error.what();
    fmt::print(stderr, "kv_client: {} (see kv_client --help)\n", message);
    return kUsage;
  }
  if (id->count() > 0) {
    if (!request.is_write()) {
      return report(settings, kUsage, "usage", "--client-id and --seq apply only to writes");
    }
    if (settings.session.client_id.empty() || settings.session.sequence == 0) {
      return report(settings, kUsage, "usage",
                    "--client-id must not be empty, and --seq must be at least 1");
    }
    request = client::in_session(settings.session, std::move(request));
  }
  if (app.count("--host") + app.count("--port") + app.count("--nodes") == 0) {
    // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread exists
    if (const char* const addresses = std::getenv("KVCLUSTER_NODES")) settings.nodes = addresses;
  }
  auto nodes = parse_nodes(settings);
  if (!nodes) return report(settings, kUsage, "usage", nodes.error().context);
  auto password = read_password(settings);
  if (!password) return report(settings, kUsage, "usage", password.error().context);
  auto tls = load_tls(settings);
  if (!tls) return report(settings, kUsage, "usage", tls.error().context);
  // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread exists
  const char* const ca = std::getenv("KVCLUSTER_CACERT");
  if (ca != nullptr && *ca == '\0' && *tls == nullptr && !password->empty()) {
    return report(
        settings, kUsage, "usage",
        "KVCLUSTER_CACERT is empty. Set it, or unset it to send the password without TLS");
  }
  client::Options options;
  options.tls = std::move(*tls);
  options.nodes = std::move(*nodes);
  options.timeouts.call = std::chrono::milliseconds(settings.timeout_ms);
  options.timeouts.attempt = std::min(options.timeouts.attempt, options.timeouts.call);
  // Hashing can take seconds. A retry would block the next node too.
  if (request.shape == client::Shape::kHash) options.timeouts.attempt = options.timeouts.call;
  options.username = settings.user;
  options.password = std::move(*password);
  options.resp3 = request.shape != client::Shape::kPlain;
  return run(settings, request, std::move(options));
}
