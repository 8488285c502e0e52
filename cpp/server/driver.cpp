#include "server/driver.hpp"

#include <absl/cleanup/cleanup.h>
#include <fmt/format.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <asio/post.hpp>
#include <asio/steady_timer.hpp>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <optional>
#include <utility>

#include "base/check.hpp"
#include "frontend/node_config.hpp"
#include "frontend/reports/health_checks.hpp"
#include "frontend/reports/setting_checks.hpp"
#include "kv/state/events/notifications.hpp"
#include "net/ip_address.hpp"
#include "server/access_settings.hpp"
#include "server/client_socket.hpp"
#include "server/clock.hpp"
#include "server/earlier_settings.hpp"
#include "server/export/redis_watcher.hpp"
#include "server/http_endpoints.hpp"
#include "server/logging/crash_reporter.hpp"
#include "server/password_file.hpp"
#include "server/process_usage.hpp"
#include "server/watchdog.hpp"
#include "storage/checkpoint/mapped_file.hpp"
#include "storage/directory/temporary_data.hpp"

namespace kvcluster::server {

namespace {

// Limits on the socket handlers of one iteration, so that the node is not starved.
constexpr int kMaxHandlers = 512;
constexpr auto kMaxDrainTime = std::chrono::milliseconds(10);
constexpr auto kHttpPollInterval = std::chrono::milliseconds(20);
// A plain Redis client may stay silent, but a TLS client must start its handshake.
constexpr auto kTlsFirstByteTimeout = std::chrono::seconds(10);

constexpr BytesView kProtectedModeError =
    "DENIED This node runs in protected mode and has no password, so it accepts only clients on "
    "the loopback interface. Set a password, or set protected-mode to no.";
constexpr BytesView kLocalOnlyError =
    "DENIED This node listens only on loopback and has no password, so it accepts no client from "
    "another machine, even through a proxy. Set a password.";

// Requires: check(options) succeeded.
std::shared_ptr<const net::PeerTls> peer_tls(const settings::NodeOptions& options) {
  return options.peer_secret.empty() ? nullptr : net::PeerTls::make(options.peer_secret).value();
}

std::string describe_redis_write(const std::string& path) {
  return fmt::format("another program has written to {}. {}", path, frontend::kRedisFilesAdvice);
}

}  // namespace

Driver::Driver(settings::NodeOptions options, std::shared_ptr<NodeLog> log,
               const Membership::Random& random, const raft::Incarnation& fresh_incarnation)
    : LocalNode(monotonic_now()),
      options_(std::move(options)),
      log_(std::move(log)),
      election_log_(*log_),
      peer_tls_(peer_tls(options_)),
      clients_(*this, *log_, frontend::ClientIds(random.run_id)),
      membership_(io_, flush_queue_, options_, random, peer_tls_, *log_, clients_.presence(),
                  [this] {
                    return frontend::needs_peer_secret(options_,
                                                       clients_.access().allows_anonymous_admin());
                  }),
      workers_(
          io_, options_.snapshot_chunk_bytes,
          {options_.dump_file, options_.data_dir, options_.dump_link,
           read_load_time(options_.data_dir)},
          [this](const node::LogWritten& written) {
            node_.on_log_written(written);
            record_sync_latency();
          },
          [this](node::CheckpointerReport report) {
            node_.on_checkpointer_report(std::move(report));
          }),
      node_(frontend::make_node_config(options_, random.seed, fresh_incarnation,
                                       clients_.parts().listeners.subscriptions.counts()),
            {*this, workers_, clients_, membership_, membership_.peers(), *log_, *this}) {
  membership_.network().set_progress(node_.progress());
  clients_.on_stop_accepting = [this] { client_listener_.reset(); };
  clients_.client_check = [this] {
    return certificates_ ? certificates_->client_check() : BytesView();
  };
  flush_queue_.on_progress = [this] { node_.progress().report_progress(); };
}

Driver::~Driver() = default;

Result<std::unique_ptr<Driver>> Driver::open(settings::NodeOptions options) {
  KV_TRY(check(options));
  options.notify_keyspace_events = *kv::normalize_event_classes(options.notify_keyspace_events);
  if (!options.dump_file.empty()) {
    std::error_code error;
    const auto path = std::filesystem::absolute(options.dump_file, error);
    if (error || !path.has_filename()) {
      return fail(ErrorCode::kInvalidArgument,
                  "--dump-file must name a file, but is " + options.dump_file);
    }
    options.dump_file = path;
  }
  auto log = NodeLog::open(options);
  if (!log) return std::unexpected(std::move(log).error());
  const CrashReporter crash_reporter;
  const auto incarnation = random_id();
  const auto cluster_id = random_id();
  const auto hash_key = random_key();
  const auto seed = random_seed();
  if (!incarnation) return std::unexpected(incarnation.error());
  if (!cluster_id) return std::unexpected(cluster_id.error());
  if (!hash_key) return std::unexpected(hash_key.error());
  if (!seed) return std::unexpected(seed.error());
  const Membership::Random random{*cluster_id, *hash_key, *seed,
                                  options.seed != 0 ? options.seed : *seed};
  std::unique_ptr<Driver> driver(
      new Driver(std::move(options), std::move(*log), random, *incarnation));
  auto certificates = Certificates::open(driver->io_, driver->options_, *driver->log_);
  if (!certificates) return std::unexpected(std::move(certificates).error());
  driver->certificates_ = std::move(*certificates);
  auto users = read_access_settings(driver->options_);
  KV_TRY(users);
  driver->clients_.set_users_file(*std::move(users));
  const std::uint64_t faults = major_page_faults();
  KV_TRY(kv::catch_corruption([&] { return driver->node_.open(); }));
  driver->startup_page_faults_ = major_page_faults() - faults;
  KV_TRY(driver->decide_persistence());
  KV_TRY(check_restored_password(driver->options_, driver->node_.store()->disk()));
  if (const std::string path = find_later_writes(driver->workers_.dump());
      !path.empty() && driver->is_alone()) {
    return fail(ErrorCode::kUnavailable, describe_redis_write(path));
  }
  KV_TRY(driver->listen());
  KV_TRY(open_earlier_settings(driver->options_.data_dir, driver->node_.replica(), driver->clients_,
                               *driver->log_));
  driver->announce();
  driver->password_watcher_ = watch_password_file(driver->io_, *driver, *driver->log_);
  driver->redis_watcher_ =
      watch_redis_files(driver->io_, driver->workers_.dump(),
                        std::bind_front(&Driver::on_redis_file_changed, driver.get()));
  // This comes last, so that Redis can still take over after a start that fails.
  KV_TRY(driver->workers_.dump().remove_link());
  forget_load_time(driver->options_.data_dir);
  return driver;
}

Status Driver::listen() {
  // Without a peer secret, peers are accepted only on loopback.
  std::function<void(net::Incoming)> peer;
  if (peer_tls_ || options_.is_local_only()) {
    peer = [this](net::Incoming incoming) { membership_.network().accept(std::move(incoming)); };
  }
  net::ListenerOptions listen;
  listen.hosts = net::parse_listen_hosts(options_.host);
  listen.port = options_.port;
  if (options_.no_plain_port) listen.port.reset();
  listen.tls_port = options_.tls_port;
  listen.socket_path = options_.unixsocket;
  listen.socket_mode = options_.socket_mode().value_or(0);
  listen.max_clients = options_.client_limits.max_connections;
  listen.tls = peer_tls_;
  listen.plain_peers = options_.plain_peers;
  if (certificates_) {
    listen.client_tls = {certificates_->add_handshakes({}),
                         options_.tls == settings::TlsUse::kRequired && !options_.tls_port};
  }
  listen.tls_first_bytes_timeout = kTlsFirstByteTimeout;
  net::ListenerHandlers handlers;
  handlers.client = [this](net::Incoming incoming) {
    accept_client(std::move(incoming), flush_queue_, options_.client_limits, clients_);
  };
  handlers.is_full = [this] { return clients_.is_full(); };
  handlers.evict_for = [this](const std::string& remote) {
    return clients_.evict_for(net::source_address(remote));
  };
  handlers.denial_for = clients_.denial_for = [this](const std::string& remote) {
    if (!clients_.access().allows_anonymous() || net::is_local_client(remote)) return BytesView();
    if (listens_locally_) return kLocalOnlyError;
    return options_.protected_mode ? kProtectedModeError : BytesView();
  };
  if (!options_.peer_port) handlers.peer = peer;
  auto listener = net::Listener::open(io_, listen, std::move(handlers));
  if (!listener) return std::unexpected(std::move(listener).error());
  client_port_ = peer_port_ = (*listener)->address().port;
  client_listener_ = std::move(*listener);
  listens_locally_ = client_listener_->is_local_only();
  options_.tls_port = client_listener_->tls_port();
  if (options_.peer_port) {
    listen.port = options_.peer_port;
    listen.tls_port.reset();
    listen.socket_path.clear();
    handlers = {};
    handlers.peer = peer;
    auto peer_listener = net::Listener::open(io_, listen, std::move(handlers));
    if (!peer_listener) return std::unexpected(std::move(peer_listener).error());
    peer_listener_ = std::move(*peer_listener);
    peer_port_ = peer_listener_->address().port;
  }
  return listen_for_http();
}

Status Driver::listen_for_http() {
  if (!options_.http_port) return {};
  net::ClientTlsOptions tls;
  if (certificates_) {
    tls = {certificates_->add_handshakes(net::HttpServer::kHandshakeOptions),
           options_.tls == settings::TlsUse::kRequired};
  }
  auto http = net::HttpServer::open(
      http_io_, http_flush_queue_, {options_.host, *options_.http_port},
      [this](BytesView path) {
        return serve_endpoint(path, clients_.parts(), clients_.client_check());
      },
      tls);
  if (!http) return std::unexpected(std::move(http).error());
  http_ = std::move(*http);
  http_port_ = http_->port();
  return {};
}

std::string Driver::describe_listeners() const {
  const bool is_shared = options_.main_port() && !peer_listener_;
  std::string text = is_shared ? "clients and peers on " : "clients on ";
  text += client_listener_->describe();
  if (peer_listener_) text += ", peers on " + peer_listener_->describe();
  if (http_) text += ", HTTP on " + http_->describe();
  return text;
}

void Driver::announce() {
  if (options_.main_port()) {
    const std::string host = options_.advertised_host();
    client_address_ = Endpoint{host, options_.advertised_port(client_port_)}.text();
    peer_address_ = Endpoint{host, options_.advertised_peer_port(peer_port_)}.text();
  } else {
    std::error_code ignored;  // nothing dials this address
    client_address_ = std::filesystem::absolute(options_.unixsocket, ignored).native() + ":0";
    peer_address_ = client_address_;
  }
  membership_.open(peer_address_, client_address_);
  std::string message = "listening on " + client_listener_->describe();
  if (peer_port_ != client_port_) message += fmt::format(", peer port {}", peer_port_);
  if (http_port_ != 0) message += fmt::format(", HTTP port {}", http_port_);
  if (certificates_ && !options_.tls_port)
    message += options_.tls == settings::TlsUse::kRequired ? ", TLS required" : ", TLS optional";
  log_->info(message, {{"event", "listening"},
                       {"advertised", client_address_},
                       {"clients", std::uint64_t{client_port_}},
                       {"peers", std::uint64_t{peer_port_}},
                       {"http", std::uint64_t{http_port_}}});
  if (options_.waives_password() && clients_.access().allows_anonymous()) {
    const bool is_local = options_.protected_mode || options_.is_local_only();
    log_->warn(fmt::format("no password is set, so every client {} can read and write all data",
                           is_local ? "on this machine" : "that reaches this port"),
               {{"event", "no_password"}});
  }
  if (const Status reports = storage::check_residency_reports(); !reports) {
    log_->warn(reports.error().context +
                   ", so a key that is not in memory delays all clients while it is read. Allow "
                   "this system call (systemd: SystemCallFilter=mincore), or give the node enough "
                   "memory for its data",
               {{"event", "cold_reads_block"}});
  }
  // This is not an error, because version 0.4.0 started with such a setting.
  if (const Status classes = kv::check_new_event_classes(options_.notify_keyspace_events); !classes)
    log_->warn("--notify-keyspace-events: " + classes.error().context, {{"event", "no_keymiss"}});
}

bool Driver::is_alone() const {
  const replica::Replica* const replica = node_.replica();
  return replica != nullptr ? replica->core().configuration().members.size() == 1
                            : options_.peers.empty() && options_.join.empty();
}

Status Driver::decide_persistence() {
  const storage::Store& store = *node_.store();
  const bool is_new = node_.replica() == nullptr && !store.checkpoints().meta();
  options_.delete_at_stop =
      options_.delete_at_stop && is_alone() && (is_new || storage::is_temporary(store.disk()));
  return storage::set_temporary(store.disk(), options_.delete_at_stop);
}

void Driver::keep_data() {
  options_.delete_at_stop = false;
  log_->info("this node keeps its data from now on", {{"event", "persistence_on"}});
  if (const Status status = decide_persistence(); !status)
    post([this, error = status.error()] { node_.fail(error); });
}

// The other members of a larger cluster would serve the same data, so stopping one would not help.
void Driver::on_redis_file_changed(const std::string& path, bool is_stale) {
  if (is_stale && is_alone())
    return node_.fail({ErrorCode::kUnavailable, describe_redis_write(path)});
  if (!std::exchange(changed_redis_file_, path).empty()) return;
  log_->warn(describe_redis_write(path), {{"event", "redis_files_changed"}});
}

void Driver::reload() {
  log_->reopen();
  if (certificates_) certificates_->reload();
  if (password_watcher_) password_watcher_->reload();
}

void Driver::change_options(const settings::NodeOptions& options) {
  const bool turns_persistence_on =
      options_.delete_at_stop &&
      (!options.delete_at_stop || options.dump_interval > options_.dump_interval);
  options_ = options;
  if (turns_persistence_on) keep_data();
  KV_CHECK(log_->set_level(options_.log_level).has_value(),
           "CONFIG SET accepted an invalid log level");
  node_.set_limits(options_.limits);
  node_.set_dump_interval(options_.dump_interval);
  node_.set_dump_at_stop(options_.needs_final_dump());
  clients_.options_changed();
  if (client_listener_) client_listener_->set_max_clients(options_.client_limits.max_connections);
}

void Driver::post(std::function<void()> task) { asio::post(io_, std::move(task)); }

void Driver::run_remaining_tasks() {
  io_.restart();
  io_.poll();
}

void Driver::run(std::function<void()> exit_process) {
  const CrashReporter crash_reporter(*log_);
  const Watchdog watchdog(*log_, options_.min_watchdog_time, std::move(exit_process));
  // A new single node forms its cluster in its first iteration, and would reply LOADING before it.
  node_.guard([this] { node_.iterate(); });
  while (node_.phase() != node::Phase::kStopped) node_.guard([this] { iterate(); });
  client_listener_.reset();
  peer_listener_.reset();
  http_.reset();
  membership_.close();
  clients_.close_all();
  flush_queue_.on_progress = nullptr;  // the peer links are closed
  flush_queue_.flush();
  log_->info(node_.failure() ? "stopped after a fatal error" : "stopped", {{"event", "stopped"}});
}

void Driver::iterate() {
  wait_and_drain();
  const Instant begin = monotonic_now();
  for (const auto& [to, message] : clients_.poll(begin)) membership_.network().send(to, message);
  node_.iterate();
  if (options_.delete_at_stop && !is_alone()) keep_data();
  clients_.record_iteration(begin, monotonic_now());
  record_sync_latency();
  if (begin >= next_http_poll_) {
    next_http_poll_ = begin + kHttpPollInterval;
    poll_http(/*probes_only=*/false);
  }
}

void Driver::wait_and_drain() {
  const Instant until = std::min(
      {node_.next_iteration(), clients_.next_poll(), http_ ? next_http_poll_ : Instant::max()});
  const Duration wait = until - monotonic_now();
  // run_one_for() rounds up to a millisecond, which is several reads of an SSD. A timer is exact,
  // but costs system calls.
  std::optional<asio::steady_timer> exact;
  if (wait > Duration::zero() && wait < std::chrono::microseconds(400))
    exact.emplace(io_, wait).async_wait([](std::error_code) {});
  if (wait > Duration::zero() && io_.run_one_for(wait) == 0) return;
  // If the handlers took longer than a heartbeat interval, read the sockets again. Otherwise the
  // election timer could expire while heartbeats are waiting unread.
  if (drain() > options_.heartbeat_interval) drain();
}

Duration Driver::drain() {
  const Instant begin = monotonic_now();
  Duration elapsed{};
  for (int handled = 0; handled < kMaxHandlers && io_.poll_one() > 0; ++handled) {
    elapsed = monotonic_now() - begin;
    if (elapsed > kMaxDrainTime) break;
  }
  return elapsed;
}

void Driver::poll_http(bool probes_only) {
  // Prevent recursion: a slow endpoint such as /status may trigger on_busy(), which calls this
  // function again.
  if (!http_ || std::exchange(polling_http_, true)) return;
  const absl::Cleanup done = [this] { polling_http_ = false; };
  http_->set_probes_only(probes_only);
  http_io_.restart();
  for (int handled = 0; handled < kMaxHandlers; ++handled) {
    if (http_io_.poll_one() == 0) break;
  }
  http_flush_queue_.flush();
}

void Driver::record_sync_latency() {
  if (node_.log() == nullptr) return;
  const node::LogCounters before = std::exchange(last_log_counters_, node_.log()->counters());
  if (last_log_counters_.syncs <= before.syncs) return;  // the count resets when the WAL reopens
  clients_.record_wal_sync(last_log_counters_.sync_time - before.sync_time);
}

Instant Driver::now() const { return monotonic_now(); }
WallMillis Driver::wall() const { return wall_now(); }

Result<std::uint64_t> Driver::free_disk_bytes() const {
  struct statvfs stats{};
  while (::statvfs(options_.data_dir.c_str(), &stats) != 0) {
    if (errno == EINTR) continue;
    return fail(ErrorCode::kIo, "cannot determine the free space of " + options_.data_dir + ": " +
                                    std::strerror(errno));
  }
  return static_cast<std::uint64_t>(stats.f_bavail) * stats.f_frsize;
}

void Driver::on_replica_start(const raft::Restored& /*restored*/) {
  nodes_on_disk_ = storage::count_colocated_nodes(options_.data_dir, node_.store()->identity());
  record_settings(options_, node_.store()->disk(), *log_);
}

void Driver::on_iteration(const replica::Replica& /*replica*/) {
  record_sync_latency();
  clients_.begin_replies();
}

void Driver::on_busy() {
  clients_.announce_busy();
  poll_http(/*probes_only=*/true);
}

void Driver::on_trace(const std::vector<raft::Trace>& trace, const raft::Core& core) {
  election_log_.write(trace, core.configuration(), uptime());
}

}  // namespace kvcluster::server
