#include "server/http_endpoints.hpp"

#include <nlohmann/json.hpp>
#include <status_page.hpp>

#include "frontend/reports/status_json.hpp"
#include "server/metrics.hpp"

namespace kvcluster::server {

net::HttpResponse serve_endpoint(BytesView path, const frontend::Parts& parts) {
  if (path == "/") return {.content_type = "text/html; charset=utf-8", .body = kStatusPage};
  if (path == "/healthz") return {.body = "ok\n"};
  if (path == "/readyz") {
    if (const auto reason = frontend::not_ready_reason(parts.view)) {
      return {.status = 503, .body = *reason + "\n"};
    }
    return {.body = "ok\n"};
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
