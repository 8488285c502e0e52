// The payloads of DUMP and FUNCTION DUMP, in Redis's RDB format:
//   body | u16 RDB version | u64 CRC-64 of all before it, both little-endian
// This file has that frame, and the lengths and strings that a body consists of. Payloads come from
// clients, so nothing in them is trusted.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/bytes.hpp"
#include "base/codec.hpp"
#include "base/result.hpp"
#include "kv/meter.hpp"

namespace kvcluster::kv::rdb {

inline constexpr BytesView kBadFormat = "ERR Bad data format";

void append_length(std::uint64_t length, Bytes& body);
void append_string(BytesView text, Bytes& body);
// Turns a body into a payload.
void seal(Bytes& body, Meter& meter);

// Errors: kInvalidArgument, with the text of the reply.
[[nodiscard]] Result<BytesView> body_of(BytesView payload, Meter& meter);

// Two's complement, little-endian. Requires: 1 to 8 bytes.
[[nodiscard]] std::int64_t read_signed(Decoder& in, std::size_t bytes);

// Reads a body. As with any Decoder, a failure lasts and ok() reports it.
class Reader : public Decoder {
 public:
  // `meter` is charged for decompression.
  Reader(BytesView body, Meter& meter) : Decoder(body), meter_(meter) {}

  [[nodiscard]] Meter& meter() const { return meter_; }

  std::uint64_t length() { return length_from(u8()); }
  // Valid until the next call.
  BytesView string();

 private:
  std::uint64_t length_from(std::uint8_t first);
  BytesView decompress();

  Meter& meter_;
  std::size_t charged_ = 0;  // for buffer_
  Bytes buffer_;
};

}  // namespace kvcluster::kv::rdb
