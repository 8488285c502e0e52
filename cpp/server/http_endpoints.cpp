#include "server/http_endpoints.hpp"

#include <nlohmann/json.hpp>
#include <status_page.hpp>

#include "frontend/proxied/proxied_stream.hpp"
#include "frontend/reports/health_checks.hpp"
#include "frontend/reports/status_json.hpp"
#include "server/metrics.hpp"

namespace kvcluster::server {

net::HttpResponse serve_endpoint(BytesView path, const frontend::Parts& parts,
                                 BytesView client_check) {
  if (path == "/") return {.content_type = "text/html; charset=utf-8", .body = kStatusPage};
  if (path == "/healthz") return {.body = "ok\n"};
  if (path == "/readyz") {
    const auto reason = frontend::not_ready_reason(parts.view);
    net::HttpResponse response{.status = reason ? 503 : 200, .body = reason.value_or("ok") + "\n"};
    if (const auto offer = frontend::stream_offer(parts.view))
      response.headers = Bytes(wire::kStreamOfferHeader) + ": " + to_text(*offer) + "\r\n";
    if (!client_check.empty())
      response.headers += "Kvcluster-Client-Certificates: " + Bytes(client_check) + "\r\n";
    if (!reason && frontend::are_writes_stalled(parts))
      response.headers += "Kvcluster-Writes: stalled\r\n";
    return response;
  }
  if (path == "/metrics") {
    return {.content_type = "text/plain; version=0.0.4; charset=utf-8",
            .body = metrics_text(parts)};
  }
  if (path == "/status") {
    const auto status = frontend::status_json(parts);
    // Replace invalid UTF-8, which can occur in an address.
    return {.content_type = "application/json",
            .body = status.dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace) +
                    "\n"};
  }
  return {.status = 404,
          .body = "not found; available endpoints: /, /metrics, /healthz, /readyz and /status\n"};
}

}  // namespace kvcluster::server
