// A minimal HTTP/1.1 server for metrics and health checks. It serves one GET or HEAD request per
// connection and does not support request bodies. Request size, connection count and idle time are
// limited.
//
// Thread-safety: use only on the event loop.
#pragma once

#include <asio/io_context.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/bytes.hpp"
#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "net/flush_queue.hpp"
#include "net/tls_handshakes.hpp"

namespace kvcluster::net {

struct HttpResponse {
  int status = 200;
  std::string content_type = "text/plain; charset=utf-8";
  std::string body;
  std::string headers{};  // further lines, each with its CRLF
};

class HttpServer {
 public:
  // Returns the response for `path`, which excludes the query string. Runs on the event loop.
  using Handler = std::function<HttpResponse(BytesView path)>;

  static constexpr std::size_t kMaxConnections = 64;
  // At the limit, a new TLS handshake evicts the oldest one, as a new connection does.
  static constexpr TlsHandshakes::Options kHandshakeOptions{.max_open = kMaxConnections,
                                                            .grace_period = {}};

  // Starts listening. The host may be a list (see parse_listen_hosts()), and port 0 picks a
  // free port. Responses are sent by flush_queue.flush().
  // /healthz and /readyz also accept plaintext requests if TLS is required.
  // Requires: `io` and `flush_queue` outlive the server.
  // Errors: kBusy (the port is in use), kInvalidArgument (unknown host), kIo.
  [[nodiscard]] static Result<std::unique_ptr<HttpServer>> open(asio::io_context& io,
                                                                FlushQueue& flush_queue,
                                                                const Endpoint& address,
                                                                Handler handler,
                                                                const ClientTlsOptions& tls = {});
  // Closes the listener and every connection.
  ~HttpServer();
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  // While set, only /healthz and /readyz are served. Other requests wait until it is cleared.
  void set_probes_only(bool probes_only);

  // Returns the bound port.
  [[nodiscard]] std::uint16_t port() const;
  // Returns the bound addresses.
  [[nodiscard]] std::string describe() const;

 private:
  struct Impl;
  explicit HttpServer(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

// Returns the encoded response. `head` is the request up to and including the empty line.
[[nodiscard]] Bytes handle_http_request(BytesView head, const HttpServer::Handler& handler);

}  // namespace kvcluster::net
