// The payloads of DUMP and FUNCTION DUMP, in Redis's RDB format:
//   body | u16 RDB version | u64 CRC-64 of the preceding bytes
// Both integers are little-endian. This file implements the framing, and writes the length and
// string encodings. Payloads come from clients and are not trusted.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/bytes.hpp"
#include "base/codec.hpp"
#include "base/result.hpp"
#include "kv/meter.hpp"
#include "kv/rdb/format.hpp"

namespace kvcluster::kv::rdb {

void append_length(std::uint64_t length, Bytes& body);
void append_string(BytesView text, Bytes& body);
// Appends the version and checksum, which turns a body into a payload.
void append_footer(Bytes& body, Meter& meter, std::uint16_t version = kDefaultVersion);

struct Payload {
  BytesView body;
  std::uint16_t version = 0;
};

// Verifies and removes the footer.
// Errors: kInvalidArgument, with the error reply as its message.
[[nodiscard]] Result<Payload> verify_payload(BytesView payload, Meter& meter);

}  // namespace kvcluster::kv::rdb
