#include "proxy/check_result.hpp"

#include <algorithm>

namespace kvcluster::proxy {

std::optional<CheckResult> parse_readiness(BytesView response, bool is_final) {
  constexpr BytesView kEndOfHead = "\r\n\r\n";
  const std::size_t head_size = response.find(kEndOfHead);
  const BytesView body =
      head_size == BytesView::npos ? BytesView() : response.substr(head_size + kEndOfHead.size());
  if (!is_final && !body.contains('\n')) return std::nullopt;
  if (!response.starts_with("HTTP/1.") || head_size == BytesView::npos)
    return CheckResult{.outcome = Outcome::kUnanswered, .detail = "no HTTP response"};
  const BytesView status = response.substr(BytesView("HTTP/1.1").size());
  CheckResult result;
  const auto header = [&](BytesView name) {
    const Bytes start = "\r\n" + Bytes(name) + ": ";
    const std::size_t found = response.find(start);
    return found < head_size ? printable_line(response.substr(found + start.size())) : "";
  };
  result.offer = wire::parse_stream_offer(header(wire::kStreamOfferHeader));
  result.client_check = header("Kvcluster-Client-Certificates");
  result.are_writes_stalled = header("Kvcluster-Writes") == "stalled";
  if (status.starts_with(" 200")) return result;
  const bool has_reason = status.starts_with(" 503") && !body.empty();
  result.outcome = Outcome::kNotReady;
  result.detail = has_reason ? printable_line(body) : "/readyz returned" + printable_line(status);
  return result;
}

std::string printable_line(BytesView text) {
  constexpr std::size_t kMaxBytes = 400;
  std::string line(text.substr(0, std::min(text.find_first_of("\r\n"), kMaxBytes)));
  std::ranges::replace_if(line, [](char c) { return c < ' ' || c > '~'; }, '?');
  return line;
}

}  // namespace kvcluster::proxy
