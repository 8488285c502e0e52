#include "server/certificates.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace kvcluster::server {
namespace {

constexpr const char* kRenewalAdvice =
    "Renew it, such as with `kvcluster init --renew`, and replace the file. No restart is needed";

using std::chrono::days;
using std::chrono::sys_seconds;

constexpr auto kValidityCheckInterval = days(1);
constexpr auto kFailureLogInterval = std::chrono::minutes(1);

sys_seconds now_seconds() {
  return std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
}

std::string format_date(sys_seconds time) {
  const std::chrono::year_month_day day(std::chrono::floor<days>(time));
  return fmt::format("{:04}-{:02}-{:02}", static_cast<int>(day.year()),
                     static_cast<unsigned>(day.month()), static_cast<unsigned>(day.day()));
}

std::uint64_t days_until(sys_seconds end) {
  return static_cast<std::uint64_t>(
      std::max<std::int64_t>(std::chrono::floor<days>(end - now_seconds()).count(), 0));
}

}  // namespace

Certificates::Certificates(asio::io_context& io, const settings::NodeOptions& options,
                           node::EventLog& log)
    : io_(io),
      files_{options.tls_cert_file, options.tls_key_file, options.client_ca_file()},
      client_cert_optional_(options.tls_auth_clients == settings::TlsAuthClients::kOptional),
      log_(log),
      timer_(io),
      watcher_(io, {files_.certificate, files_.key, files_.ca},
               [this] { return [this, loaded = load()] { install(loaded); }; }) {}

Certificates::~Certificates() {
  timer_.cancel();
  for (const auto& handshakes : handshakes_) handshakes->close();
  worker_.stop();
  worker_.join();
}

Result<std::unique_ptr<Certificates>> Certificates::open(asio::io_context& io,
                                                         const settings::NodeOptions& options,
                                                         node::EventLog& log) {
  if (options.tls_cert_file.empty()) return nullptr;
  std::unique_ptr<Certificates> certificates(new Certificates(io, options, log));
  LoadResult loaded = certificates->load();
  if (!loaded) return std::unexpected(std::move(loaded).error());
  certificates->current_ = std::move(*loaded);
  certificates->check_validity();
  certificates->arm_timer();
  return certificates;
}

std::shared_ptr<net::TlsHandshakes> Certificates::add_handshakes(
    const net::TlsHandshakes::Options& options) {
  handshakes_.push_back(std::make_shared<net::TlsHandshakes>(
      io_, worker_, options, [this](const std::string& remote, const std::string& reason) {
        log_handshake_failure(remote, reason);
      }));
  handshakes_.back()->set_context(current_);
  return handshakes_.back();
}

std::uint64_t Certificates::handshake_failures() const {
  std::uint64_t failures = 0;
  for (const auto& handshakes : handshakes_) failures += handshakes->failures();
  return failures;
}

Certificates::LoadResult Certificates::load() const {
  return net::ServerTls::load(files_, client_cert_optional_);
}

void Certificates::arm_timer() {
  timer_.expires_after(kValidityCheckInterval);
  timer_.async_wait([this, weak_alive = std::weak_ptr(alive_)](const std::error_code& error) {
    if (error || weak_alive.expired()) return;
    check_validity();
    arm_timer();
  });
}

void Certificates::install(const LoadResult& loaded) {
  std::string error;
  if (!loaded) {
    error = loaded.error().context;
  } else if ((*loaded)->not_after() <= now_seconds() && current_->not_after() > now_seconds()) {
    error = fmt::format("{}: the certificate has expired", files_.certificate);
  }
  if (!error.empty()) {
    log_.error("failed to reload the TLS certificate, keeping the current one: " + error,
               {{"event", "certificate_refused"}, {"days_left", days_left()}});
    return;
  }
  current_ = *loaded;
  for (const auto& handshakes : handshakes_) handshakes->set_context(current_);
  log_.info(fmt::format("reloaded the TLS certificate: valid until {} ({} days left)",
                        format_date(current_->not_after()), days_left()),
            {{"event", "certificate_renewed"}, {"days_left", days_left()}});
  check_validity();
}

// Short-lived certificates are typically renewed in the last third of their lifetime, so their
// expiry warning starts only in the last quarter.
void Certificates::check_validity() {
  const sys_seconds now = now_seconds();
  if (now < current_->not_before()) {
    log_.error(fmt::format("the certificate in {} is not valid before {}. Clients will reject it "
                           "until then, unless this machine's clock is wrong",
                           files_.certificate, format_date(current_->not_before())),
               {{"event", "certificate_too_early"}});
  } else if (current_->not_after() <= now) {
    log_.error(fmt::format("the certificate in {} has expired, and clients will reject it. {}",
                           files_.certificate, kRenewalAdvice),
               {{"event", "certificate_expired"}});
  } else if (expires_soon()) {
    log_.warn(fmt::format("the certificate in {} expires in {} days. {}", files_.certificate,
                          days_left(), kRenewalAdvice),
              {{"event", "certificate_expires"}, {"days_left", days_left()}});
  }
}

bool Certificates::expires_soon() const { return current_->expires_soon(now_seconds()); }

std::uint64_t Certificates::days_left() const { return days_until(current_->not_after()); }

// Logs at most one failure per minute across all clients.
void Certificates::log_handshake_failure(const std::string& remote, const std::string& reason) {
  const auto now = std::chrono::steady_clock::now();
  if (now < next_failure_log_) {
    ++suppressed_failures_;
    return;
  }
  next_failure_log_ = now + kFailureLogInterval;
  std::string message = fmt::format("TLS handshake with client {} failed: {}", remote, reason);
  const std::uint64_t suppressed = std::exchange(suppressed_failures_, 0);
  if (suppressed > 0) message += fmt::format("; {} earlier failures were not logged", suppressed);
  log_.warn(message, {{"event", "tls_failed"}, {"client", remote}, {"others", suppressed}});
}

}  // namespace kvcluster::server
