#include "kv/rdb/payload.hpp"

#include "base/codec.hpp"
#include "kv/big_endian.hpp"
#include "kv/rdb/crc64.hpp"

namespace kvcluster::kv::rdb {
namespace {

constexpr std::size_t kFooterBytes = sizeof(std::uint16_t) + sizeof(std::uint64_t);

std::uint64_t metered_crc64(BytesView bytes, Meter& meter) {
  constexpr std::size_t kBlockBytes = 4096;
  std::uint64_t crc = 0;
  for (std::size_t done = 0; done < bytes.size(); done += kBlockBytes) {
    const BytesView block = bytes.substr(done, kBlockBytes);
    meter.tick_bytes(block.size());
    crc = crc64(crc, block);
  }
  return crc;
}

}  // namespace

void append_length(std::uint64_t length, Bytes& body) {
  constexpr std::uint64_t kEnd14 = std::uint64_t{kLength14} << 8U;
  if (length < kLength14) return append_big_endian(length, 1, body);
  if (length < kEnd14) return append_big_endian(kEnd14 | length, 2, body);
  const bool is_long = length > UINT32_MAX;
  Encoder(body).u8(is_long ? kLength64 : kLength32);
  append_big_endian(length, is_long ? 8 : 4, body);
}

void append_string(BytesView text, Bytes& body) {
  append_length(text.size(), body);
  body += text;
}

void append_footer(Bytes& body, Meter& meter, std::uint16_t version) {
  Encoder out(body);
  out.u16(version);
  out.u64(metered_crc64(body, meter));
}

Result<Payload> verify_payload(BytesView payload, Meter& meter) {
  if (payload.size() >= kFooterBytes) {
    const std::size_t size = payload.size() - kFooterBytes;
    Decoder footer(payload.substr(size));
    const BytesView checked = payload.substr(0, size + sizeof(std::uint16_t));
    const std::uint16_t version = footer.u16();
    if (is_supported(version) && footer.u64() == metered_crc64(checked, meter)) {
      return Payload{.body = payload.substr(0, size), .version = version};
    }
  }
  return fail(ErrorCode::kInvalidArgument, "ERR DUMP payload version or checksum are wrong");
}

}  // namespace kvcluster::kv::rdb
