// Fuzzes the HTTP request parser. Every request must get one complete response, and the handler
// must receive only valid paths.
#include "base/check.hpp"
#include "fuzz/fuzz_input.hpp"
#include "net/http_server.hpp"

namespace kvcluster::server {
namespace {

void run(fuzz::FuzzInput input) {
  const BytesView request = input.rest();
  const Bytes response = net::handle_http_request(request, [](BytesView path) {
    KV_CHECK(path.starts_with('/'), "path must start with '/'");
    KV_CHECK(path.find_first_of("? \t\r\n") == BytesView::npos,
             "path must not contain a query or whitespace");
    return net::HttpResponse{.body = Bytes(path)};
  });
  KV_CHECK(response.starts_with("HTTP/1.1 "), "response must start with a status line");
  KV_CHECK(response.find("\r\n\r\n") != Bytes::npos, "response headers must be terminated");
}

}  // namespace
}  // namespace kvcluster::server

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  kvcluster::server::run({data, size});
  return 0;
}
