#include "kv/stream/legacy_record.hpp"

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/big_endian.hpp"

namespace kvcluster::kv {

void encode(const StreamHead& head, Bytes& out) {
  Encoder encoder(out);
  encoder.varint(head.first);
  encoder.varint(head.last);
}

StreamHead decode_stream_head(BytesView stored) {
  Decoder decoder(stored);
  StreamHead head;
  head.first = decoder.varint();
  head.last = decoder.varint();
  KV_CHECK(decoder.finished() && head.first >= 1 && head.first <= head.last + 1,
           "a stored stream is damaged");
  return head;
}

Bytes stream_element_key(BytesView key, std::uint64_t sequence) {
  KV_CHECK(key.size() <= kMaxStreamKeyBytes, "the key of a stream leaves room for the sequence");
  Bytes bytes;
  bytes.reserve(key.size() + 10);
  append_big_endian(key.size(), 2, bytes);
  bytes.append(key);
  append_big_endian(sequence, 8, bytes);
  return bytes;
}

std::uint64_t stream_sequence(BytesView element_key) {
  KV_CHECK(element_key.size() > 10, "an element of a stream is damaged");
  return big_endian(element_key.substr(element_key.size() - 8));
}

}  // namespace kvcluster::kv
