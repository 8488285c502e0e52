#include "kvproxy/proxy_tls.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

namespace kvcluster::kvproxy {
namespace {

// A node uses the same interval.
constexpr Duration kFailureLogInterval = std::chrono::minutes(1);

std::chrono::sys_seconds now_seconds() {
  return std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
}

}  // namespace

bool ProxyTls::Contexts::is_valid_now() const {
  const auto now = now_seconds();
  return servers.front()->not_before() <= now && now < servers.front()->not_after();
}

const net::ServerTls* ProxyTls::Contexts::server(const std::string& client_check) const {
  for (const auto& each : servers) {
    if (each->client_check() == client_check) return each.get();
  }
  return nullptr;
}

// --- the files ---

Status ProxyTls::open() {
  if (files_.certificate.empty()) return {};
  auto loaded = load();
  if (!loaded) return std::unexpected(std::move(loaded).error());
  contexts_ = std::move(*loaded);
  return {};
}

Result<ProxyTls::Contexts> ProxyTls::load() const {
  Contexts contexts;
  for (const auto& server : {net::ServerTls::load({files_.certificate, files_.key, ""}, false),
                             net::ServerTls::load(files_, /*client_cert_optional=*/false),
                             net::ServerTls::load(files_, /*client_cert_optional=*/true)}) {
    if (!server) return std::unexpected(server.error());
    contexts.servers.push_back(*server);
  }
  const auto anonymous = net::ClientTls::load({"", "", files_.ca});
  const auto certified = net::ClientTls::load(files_);
  if (!anonymous || !certified) return std::unexpected((anonymous ? certified : anonymous).error());
  contexts.anonymous = *anonymous;
  contexts.certified = *certified;
  return contexts;
}

std::unique_ptr<net::FileWatcher> ProxyTls::watch(asio::io_context& io,
                                                  std::function<void()> on_renewed) {
  if (files_.certificate.empty()) return nullptr;
  return std::make_unique<net::FileWatcher>(
      io, std::vector{files_.certificate, files_.key, files_.ca},
      [this, notify = std::move(on_renewed)]() -> net::FileWatcher::Install {
        return [this, notify, loaded = load()] {
          if (install(loaded)) notify();
        };
      });
}

bool ProxyTls::install(Result<Contexts> loaded) {
  if (loaded && loaded->servers.front()->not_after() <= now_seconds() && contexts_.is_valid_now())
    loaded =
        fail(ErrorCode::kInvalidArgument, files_.certificate + ": the certificate has expired");
  if (!loaded) {
    log_("warning: failed to reload the TLS certificate, keeping the current one: " +
         loaded.error().context);
    return false;
  }
  contexts_ = std::move(*loaded);
  logged_reasons_.clear();
  log_("reloaded the TLS certificate");
  return true;
}

// --- connections ---

std::string ProxyTls::obstacle(const std::string& client_check) const {
  if (client_check.empty()) return "the node has no certificate";
  if (files_.certificate.empty())
    return "the proxy has no certificate. Set --tls-cert-file, --tls-key-file and --tls-ca-file";
  if (!contexts_.is_valid_now())
    return fmt::format(
        "the certificate in {} has expired or is not valid yet. Renew it, such as with `kvcluster "
        "init --renew`",
        files_.certificate);
  if (contexts_.server(client_check) != nullptr) return "";
  return "the proxy cannot verify clients as the node does. Give both the same CAs in "
         "--tls-ca-file";
}

std::unique_ptr<net::TlsChannel> ProxyTls::accept(const std::string& client_check) const {
  return contexts_.server(client_check)->accept();
}

std::unique_ptr<net::TlsChannel> ProxyTls::dial(const std::string& client_check,
                                                std::string host) const {
  // A certificate lists an absolute name without its final dot.
  if (host.size() > 1 && host.ends_with('.')) host.pop_back();
  const bool is_required = client_check.starts_with(net::ServerTls::kRequiredCheck);
  return (is_required ? contexts_.certified : contexts_.anonymous)->dial(host);
}

proxy::TlsStatus ProxyTls::status() const {
  return {last_reason_,
          !contexts_.servers.empty() && contexts_.servers.front()->expires_soon(now_seconds())};
}

void ProxyTls::log_passing_through(const std::string& reason) {
  last_reason_ = reason;
  if (logged_reasons_.insert(reason).second) log_("cannot terminate TLS for " + reason);
}

void ProxyTls::log_client_failure(std::string reason, Instant now) {
  if (now < next_failure_log_) return;
  next_failure_log_ = now + kFailureLogInterval;
  constexpr std::string_view kOwner = "this node's";
  if (const std::size_t found = reason.find(kOwner); found != std::string::npos)
    reason.replace(found, kOwner.size(), "the proxy's");
  log_("warning: the TLS handshake with a client failed: " + reason);
}

}  // namespace kvcluster::kvproxy
