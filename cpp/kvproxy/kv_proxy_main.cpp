// kv_proxy: gives an application one address for the cluster on its own host.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <csignal>
#include <iostream>
#include <memory>
#include <random>
#include <string>
#include <utility>

#include "base/flag_checks.hpp"
#include "base/help_formatter.hpp"
#include "kvproxy/proxy_options.hpp"
#include "kvproxy/proxy_server.hpp"

namespace kvcluster::kvproxy {
namespace {

constexpr int kFailure = 1;
constexpr int kUsageError = 2;

int report(int exit_code, const std::string& message) {
  std::cerr << "error: " << message << '\n';
  return exit_code;
}

void add_flags(CLI::App& app, ProxyFlags& flags) {
  app.formatter(std::make_shared<HelpFormatter>());
  app.set_version_flag("--version", "kv_proxy " KVCLUSTER_VERSION, "Print the version and exit");
  app.option_defaults()->take_last();
  app.add_option("--nodes", flags.nodes, "Addresses of all nodes. The default port is 9001")
      ->envname("KVCLUSTER_NODES")
      ->type_name("HOST:PORT,...");
  app.add_option("--listen", flags.listen, "Address for the application")
      ->type_name("HOST:PORT")
      ->capture_default_str();
  app.add_option_function<std::string>(
         "--http-port", [&flags](const std::string& ports) { flags.http_ports = ports; },
         "Only for nodes of version 0.8.0: the HTTP port of all, or of each [default: a node's "
         "port plus 100]")
      ->type_name("PORT,...");
  app.add_option("--max-connections", flags.max_connections,
                 "Most client connections. Further clients are refused")
      ->type_name("N")
      ->capture_default_str()
      ->check(check_decimal)
      ->check(CLI::Range(1, 1'000'000).description(""));
  app.add_option("--status", flags.status,
                 "Address for the status page, /metrics, /readyz and /livez")
      ->type_name("HOST:PORT");
  app.add_option("--tls-cert-file", flags.tls.certificate,
                 "The proxy's own certificate, with which TLS connections survive their node")
      ->type_name("FILE")
      ->check(check_path);
  app.add_option("--tls-key-file", flags.tls.key, "Private key for --tls-cert-file")
      ->type_name("FILE")
      ->check(check_path);
  app.add_option("--tls-ca-file", flags.tls.ca,
                 "CAs that verify the nodes, and the clients if the nodes do [default: the "
                 "system's CAs, for the nodes only]")
      ->type_name("FILE")
      ->check(check_path);
}

int run(int argc, char** argv) {
  (void)std::signal(SIGHUP, SIG_IGN);
  (void)std::signal(SIGPIPE, SIG_IGN);
  CLI::App app("Gives an application one address for the cluster on its own host.", "kv_proxy");
  ProxyFlags flags;
  add_flags(app, flags);
  try {
    app.parse(argc, argv);
  } catch (const CLI::Success& success) {
    return app.exit(success);
  } catch (const CLI::ParseError& error) {
    return report(kUsageError, proxy::printable_line(error.what()));
  }
  auto options = parse_options(flags);
  if (!options) return report(kUsageError, options.error().context);
  std::ranges::shuffle(options->nodes, std::random_device());
  ProxyTls tls(options->tls, &log_line);
  if (const Status opened = tls.open(); !opened) return report(kUsageError, opened.error().context);
  const Status status = ProxyServer(std::move(*options), tls).run();
  return status ? 0 : report(kFailure, status.error().context);
}

}  // namespace
}  // namespace kvcluster::kvproxy

int main(int argc, char** argv) { return kvcluster::kvproxy::run(argc, argv); }
