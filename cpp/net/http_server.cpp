#include "net/http_server.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <utility>

#include "net/client_connection.hpp"
#include "net/listener.hpp"

namespace kvcluster::net {
namespace {

constexpr std::size_t kMaxHeadBytes = 8U << 10U;
// Smaller than the client listener's reserve, so that HTTP still works when clients have used up
// their descriptors.
constexpr std::size_t kReservedDescriptors = 128;
constexpr Duration kHttpIdleTimeout = std::chrono::seconds(10);

const char* reason_phrase(int status) {
  switch (status) {
    case 200:
      return "OK";
    case 400:
      return "Bad Request";
    case 404:
      return "Not Found";
    case 405:
      return "Method Not Allowed";
    case 431:
      return "Request Header Fields Too Large";
    case 503:
      return "Service Unavailable";
    case 505:
      return "HTTP Version Not Supported";
    default:
      return "Unknown";
  }
}

Bytes render(const HttpResponse& response, bool with_body) {
  return fmt::format(
      "HTTP/1.1 {} {}\r\nContent-Type: {}\r\nContent-Length: {}\r\n{}{}Cache-Control: no-store\r\n"
      "Connection: close\r\n\r\n{}",
      response.status, reason_phrase(response.status), response.content_type, response.body.size(),
      response.headers, response.status == 405 ? "Allow: GET, HEAD\r\n" : "",
      with_body ? response.body : "");
}

Bytes error_response(int status, std::string message) {
  return render({.status = status, .body = std::move(message) + "\n"}, /*with_body=*/true);
}

// Returns the size of the request line and headers, or nullopt if they are incomplete.
std::optional<std::size_t> head_size(BytesView bytes) {
  const std::size_t crlf = bytes.find("\r\n\r\n");
  const std::size_t lf = bytes.find("\n\n");
  if (crlf == BytesView::npos && lf == BytesView::npos) return std::nullopt;
  return crlf < lf ? crlf + 4 : lf + 2;
}

bool is_probe(BytesView path) { return path == "/healthz" || path == "/readyz"; }

BytesView request_path(BytesView head) {
  const BytesView target = head.substr(head.find(' ') + 1);
  return target.substr(0, target.find_first_of(" ?"));
}

// Serves a plaintext request on a node that requires TLS. Health checkers such as the kubelet
// cannot present a certificate, so probes are answered, but without their reason.
HttpResponse serve_probe_only(BytesView path, const HttpServer::Handler& handler) {
  if (!is_probe(path)) return {.status = 400, .body = "this node requires TLS; use https://\n"};
  HttpResponse response = handler(path);
  response.body = response.status == 200 ? "ok\n" : "not ready\n";
  return response;
}

bool has_no_space_or_control(BytesView text) {
  return std::ranges::none_of(
      text, [](char c) { return static_cast<unsigned char>(c) <= ' ' || c == '\x7F'; });
}

}  // namespace

Bytes handle_http_request(BytesView head, const HttpServer::Handler& handler) {
  BytesView line = head.substr(0, head.find('\n'));
  if (line.ends_with('\r')) line.remove_suffix(1);
  const std::size_t method_end = line.find(' ');
  const std::size_t target_end = line.rfind(' ');
  if (method_end == BytesView::npos || method_end == 0 || target_end <= method_end + 1) {
    return error_response(400, "malformed request line; expected GET /path HTTP/1.1");
  }
  const BytesView method = line.substr(0, method_end);
  const BytesView target = line.substr(method_end + 1, target_end - method_end - 1);
  const BytesView version = line.substr(target_end + 1);
  if (!version.starts_with("HTTP/") || !target.starts_with('/') ||
      !has_no_space_or_control(target)) {
    return error_response(400, "malformed request line; expected GET /path HTTP/1.1");
  }
  if (version != "HTTP/1.1" && version != "HTTP/1.0") {
    return error_response(505, "only HTTP/1.0 and HTTP/1.1 are supported");
  }
  if (method != "GET" && method != "HEAD")
    return error_response(405, "only GET and HEAD are supported");
  return render(handler(target.substr(0, target.find('?'))), method == "GET");
}

struct HttpServer::Impl final : ClientHandler {
  Impl(Handler request_handler, FlushQueue& loop_flush_queue)
      : handler(std::move(request_handler)), flush_queue(loop_flush_queue) {}
  virtual ~Impl() {
    listener.reset();
    for (const auto& connection : connections) connection->close();
  }

  // Evicts the oldest connection at the limit, so that stalled requests cannot block health checks.
  void accept(Incoming incoming) {
    if (connections.size() == kMaxConnections) {
      deferred.erase(connections.front().get());
      connections.front()->close();
      connections.pop_front();
    }
    const ClientOptions options{.max_input_bytes = 2 * kMaxHeadBytes,
                                .idle_timeout = kHttpIdleTimeout};
    connections.push_back(
        ClientConnection::start(std::move(incoming), flush_queue, *this, options));
  }

  std::size_t on_bytes(ClientConnection& connection, BytesView bytes) override {
    const auto size = head_size(bytes);
    if (!size && bytes.size() < kMaxHeadBytes) return 0;
    if (size && probes_only && !is_probe(request_path(bytes))) {
      deferred.try_emplace(&connection, bytes);
      return bytes.size();
    }
    const auto serve = [&](BytesView path) {
      return tls_required && !connection.in_tls() ? serve_probe_only(path, handler) : handler(path);
    };
    connection.output() += size ? handle_http_request(bytes.substr(0, *size), serve)
                                : error_response(431, "the request is too long");
    connection.close_after_flush();
    return bytes.size();
  }

  void on_closed(ClientConnection& connection, const std::string& /*reason*/) override {
    deferred.erase(&connection);
    std::erase(connections, connection.shared_from_this());
  }

  Handler handler;
  FlushQueue& flush_queue;
  std::unique_ptr<Listener> listener;
  std::deque<std::shared_ptr<ClientConnection>> connections;  // oldest first
  bool tls_required = false;
  bool probes_only = false;
  std::map<ClientConnection*, Bytes> deferred;  // requests held while probes_only is set
};

HttpServer::HttpServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
HttpServer::~HttpServer() = default;

Result<std::unique_ptr<HttpServer>> HttpServer::open(asio::io_context& io, FlushQueue& flush_queue,
                                                     const Endpoint& address, Handler handler,
                                                     const ClientTlsOptions& tls) {
  auto impl = std::make_unique<Impl>(std::move(handler), flush_queue);
  impl->tls_required = tls.required;
  const ListenerOptions options{.hosts = parse_listen_hosts(address.host),
                                .port = address.port,
                                .max_clients = kMaxConnections + 1,
                                .max_peers = 0,
                                .max_pending = kMaxConnections,
                                .reserved_descriptors = kReservedDescriptors,
                                .first_bytes_timeout = kHttpIdleTimeout,
                                .client_tls = {.handshakes = tls.handshakes}};
  auto listener = Listener::open(
      io, options,
      {.client = [raw = impl.get()](Incoming incoming) { raw->accept(std::move(incoming)); },
       .peer = nullptr});
  if (!listener) return std::unexpected(listener.error());
  impl->listener = std::move(*listener);
  return std::unique_ptr<HttpServer>(new HttpServer(std::move(impl)));
}

void HttpServer::set_probes_only(bool probes_only) {
  impl_->probes_only = probes_only;
  if (probes_only) return;
  for (const auto& [connection, request] : std::exchange(impl_->deferred, {})) {
    impl_->on_bytes(*connection, request);
  }
}

std::uint16_t HttpServer::port() const { return impl_->listener->address().port; }
std::string HttpServer::describe() const { return impl_->listener->describe(); }

}  // namespace kvcluster::net
