#include "kv/record.hpp"

#include "base/check.hpp"
#include "base/codec.hpp"

namespace kvcluster::kv {

BytesView type_name(RecordType type) {
  constexpr BytesView kNames[] = {"string", "stream", "hash", "list", "set", "zset", "string"};
  return kNames[static_cast<std::size_t>(type)];
}

void encode(const Record& record, Bytes& out) {
  append_at_most(out, 1 + 2 * kMostVarintBytes + record.value.size(), [&](auto encoder) {
    encoder.u8(static_cast<std::uint8_t>(record.type));
    encoder.varint(record.revision);
    encoder.varint(record.expire_at_ms);
    encoder.raw(record.value);
  });
}

[[gnu::flatten]] Record decode_record(BytesView stored) {
  Decoder decoder(stored);
  Record record;
  record.type = static_cast<RecordType>(decoder.u8());
  record.revision = decoder.varint();
  record.expire_at_ms = decoder.varint();
  record.value = decoder.raw(decoder.remaining());
  KV_CHECK(decoder.ok() && record.type <= kLastRecordType, "a stored record is damaged");
  return record;
}

void encode(const Session& session, Bytes& out) {
  Encoder encoder(out);
  encoder.varint(session.sequence);
  encoder.varint(session.revision);
  encoder.varint(session.expire_at_ms);
  encoder.raw(session.reply);
}

Session decode_session(BytesView stored) {
  Decoder decoder(stored);
  Session session;
  session.sequence = decoder.varint();
  session.revision = decoder.varint();
  session.expire_at_ms = decoder.varint();
  session.reply = decoder.raw(decoder.remaining());
  KV_CHECK(decoder.ok(), "a stored session is damaged");
  return session;
}

}  // namespace kvcluster::kv
