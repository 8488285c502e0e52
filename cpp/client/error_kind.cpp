#include "client/error_kind.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "kv/error_line.hpp"

namespace kvcluster::client {

ErrorKind classify_error(BytesView error) {
  // All other codes map to kRefused.
  static constexpr std::array<std::pair<BytesView, ErrorKind>, 12> kKinds = {{
      {"MOVED", ErrorKind::kRedirect},
      {"READONLY", ErrorKind::kRedirect},
      {"CLUSTERDOWN", ErrorKind::kRetryable},
      {"LOADING", ErrorKind::kRetryable},
      {"TRYAGAIN", ErrorKind::kRetryable},
      {"OOM", ErrorKind::kNotAdmitted},
      {"NOAUTH", ErrorKind::kNotAdmitted},
      {"NOPERM", ErrorKind::kNotAdmitted},
      {"WRONGPASS", ErrorKind::kNotAdmitted},
      {"EXECABORT", ErrorKind::kNotAdmitted},
      {"UNCERTAIN", ErrorKind::kUnknown},
      {"APPLIED", ErrorKind::kApplied},
  }};
  const BytesView code = kv::error_code(error);
  if (code == "SCRIPTFAILED" && kv::error_field(error, "applied") == "1")
    return ErrorKind::kApplied;
  // These have no code of their own, but depend on the node or on the time of the attempt.
  if (error.starts_with("ERR KV.ONCE sequence") || error.starts_with(kv::kTooManyClients) ||
      (code == "ERR" &&
       (error.contains("max-request-") || error.contains("Nothing was changed")))) {
    return ErrorKind::kNotAdmitted;
  }
  const auto* const found =
      std::ranges::find(kKinds, code, &std::pair<BytesView, ErrorKind>::first);
  return found == kKinds.end() ? ErrorKind::kRefused : found->second;
}

// The users are the same on all nodes, but each has its own TLS settings and its own connections.
bool is_final_in_handshake(BytesView error) {
  const ErrorKind kind = classify_error(error);
  return (kind == ErrorKind::kRefused || kind == ErrorKind::kNotAdmitted) &&
         error != kv::kTooManyClients && !error.contains("TLS");
}

std::optional<Address> redirect_address(BytesView error) {
  if (classify_error(error) != ErrorKind::kRedirect) return std::nullopt;
  auto address = parse_address(kv::error_field(error, "address"), "");
  if (!address) return std::nullopt;
  return *std::move(address);
}

}  // namespace kvcluster::client
