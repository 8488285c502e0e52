// Helpers for tests that play the node's end of a stream.
#pragma once

#include "wire/resp_parser.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster::proxy {

inline wire::StreamPlace answered_to(std::uint64_t position) {
  return {position, position, Index(1)};
}

inline Bytes frame_bytes(wire::StreamFrame header, BytesView output = {}) {
  header.output_bytes = output.size();
  Bytes bytes;
  wire::encode(header, bytes);
  return bytes.append(output);
}

// Requires: `bytes` starts with a valid hello.
inline wire::StreamHello hello_in(BytesView bytes) {
  wire::RespParser parser(wire::RespLimits{});
  const bool has_hello = parser.parse(bytes) == wire::RespParser::Outcome::kCommand;
  return wire::decode_stream_hello(has_hello ? parser.args().back() : BytesView()).value();
}

}  // namespace kvcluster::proxy
