#include "kv/stream/stream_record.hpp"

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/stream/legacy_record.hpp"

namespace kvcluster::kv {

void encode(const StreamRecord& stream, Bytes& out) {
  Encoder encoder(out);
  encoder.u8(stream.numbered ? 1 : 0);
  for (const StreamId id : {stream.last_id, stream.max_deleted_id}) {
    encoder.varint(id.ms);
    encoder.varint(id.sequence);
  }
  encoder.varint(stream.added);
  encoder.varint(stream.groups_created);
  encoder.bytes(stream.messages);
  encoder.bytes(stream.groups);
}

StreamRecord decode_stream(const Record& record) {
  if (record.type == RecordType::kStream) {
    const StreamHead head = decode_stream_head(record.value);
    return {.numbered = true,
            .last_id = {.ms = head.last},
            .max_deleted_id = {.ms = head.first - 1},
            .added = head.last};
  }
  Decoder in(record.value);
  StreamRecord stream{.numbered = in.u8() != 0,
                      .last_id = {.ms = in.varint(), .sequence = in.varint()},
                      .max_deleted_id = {.ms = in.varint(), .sequence = in.varint()},
                      .added = in.varint(),
                      .groups_created = in.varint(),
                      .messages = Bytes(in.bytes()),
                      .groups = Bytes(in.bytes())};
  KV_CHECK(in.finished(), "a stored stream is damaged");
  return stream;
}

}  // namespace kvcluster::kv
