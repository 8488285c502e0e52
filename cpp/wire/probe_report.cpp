#include "wire/probe_report.hpp"

#include <algorithm>
#include <cstdint>

#include "base/codec.hpp"

namespace kvcluster::wire {

// u32 read_wait_us | bool loaded | bool stopping | bool writes stalled | bytes problem
//                  | bytes offer | bytes client check
Bytes encode(const ProbeReport& report) {
  constexpr std::size_t kMaxProblemBytes = 1024;
  Bytes encoded;
  Encoder out(encoded);
  out.u32(static_cast<std::uint32_t>(
      std::clamp<Duration::rep>(report.read_wait.count(), 0, UINT32_MAX)));
  for (const bool flag : {report.is_loaded, report.is_stopping, report.are_writes_stalled})
    out.boolean(flag);
  out.bytes(BytesView(report.problem).substr(0, kMaxProblemBytes));
  out.bytes(report.offer ? to_text(*report.offer) : "");
  out.bytes(report.client_check);
  return encoded;
}

std::optional<ProbeReport> decode_probe_report(BytesView encoded) {
  Decoder in(encoded);
  ProbeReport report{Duration(in.u32()), in.boolean(),      in.boolean(),
                     in.boolean(),       Bytes(in.bytes()), parse_stream_offer(in.bytes()),
                     Bytes(in.bytes())};
  if (!in.ok()) return std::nullopt;
  return report;
}

}  // namespace kvcluster::wire
