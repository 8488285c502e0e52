// The node's HTTP endpoints for monitoring and health checks.
#pragma once

#include "base/bytes.hpp"
#include "frontend/handler/parts.hpp"
#include "net/http_server.hpp"

namespace kvcluster::server {

// /metrics  Prometheus text format
// /healthz  200 while the node runs
// /readyz   200 if the node is serving and knows the leader, otherwise 503 with the reason
// /status   JSON
//
// `client_check` is net::ServerTls::client_check(), or empty without TLS. Proxies read it from
// a header of /readyz.
[[nodiscard]] net::HttpResponse serve_endpoint(BytesView path, const frontend::Parts& parts,
                                               BytesView client_check = {});

}  // namespace kvcluster::server
