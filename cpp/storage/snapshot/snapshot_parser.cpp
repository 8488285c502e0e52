#include "storage/snapshot/snapshot_parser.hpp"

#include "base/codec.hpp"

namespace kvcluster::storage {

Status SnapshotParser::feed(BytesView data) {
  if (failed_) return malformed_snapshot("an earlier chunk was rejected");
  unparsed_.append(data);
  const Status status = parse_buffered();
  failed_ = !status;
  return status;
}

Status SnapshotParser::finish() const {
  return complete() ? Status() : malformed_snapshot("unexpected end of stream");
}

Status SnapshotParser::parse_buffered() {
  BytesView in = unparsed_;
  if (!header_) {
    KV_TRY(parse_header(in));
    if (!header_) return {};
  }
  while (!in.empty()) {
    if (complete_) return malformed_snapshot("unexpected data after the trailer");
    if (static_cast<std::uint8_t>(in.front()) == kTrailerTag) {
      if (in.size() < kTrailerBytes) break;
      KV_TRY(parse_trailer(in.substr(0, kTrailerBytes)));
      in.remove_prefix(kTrailerBytes);
      continue;
    }
    const BytesView start = in;
    const auto record = consume_snapshot_record(in);
    if (!record) return std::unexpected(record.error());
    if (!*record) break;
    KV_TRY(handle_record(**record));
    if (digest_ == StreamDigest::kVerify) hash_.update(start.substr(0, start.size() - in.size()));
  }
  unparsed_.erase(0, unparsed_.size() - in.size());
  return {};
}

Status SnapshotParser::parse_header(BytesView& in) {
  const BytesView start = in;
  auto header = consume_snapshot_header(in);
  if (!header) return std::unexpected(std::move(header).error());
  if (!*header) return {};
  if (cluster_ != ClusterId{} && (*header)->cluster != cluster_) {
    return fail(ErrorCode::kWrongIdentity, "the snapshot comes from another cluster");
  }
  header_ = std::move(**header);
  hash_.update(start.substr(0, start.size() - in.size()));
  return {};
}

Status SnapshotParser::handle_record(const SnapshotRecord& record) {
  const bool in_order = !last_space_ || record.space > *last_space_ ||
                        (record.space == *last_space_ && record.key > BytesView(last_key_));
  if (!in_order) return malformed_snapshot("keys are out of order");
  last_space_ = record.space;
  last_key_.assign(record.key);
  ++counts_[static_cast<std::size_t>(record.space)];
  return sink_(record);
}

Status SnapshotParser::parse_trailer(BytesView in) {
  hash_.update(in.substr(0, kTrailerBytes - 32));
  if (digest_ == StreamDigest::kVerify && hash_.digest().view() != in.substr(kTrailerBytes - 32)) {
    return fail(ErrorCode::kCorruption, "the snapshot is corrupt: digest mismatch");
  }
  Decoder decoder(in.substr(1));
  for (const std::uint64_t count : counts_) {
    if (decoder.u64() != count) return malformed_snapshot("records are missing");
  }
  complete_ = true;
  return {};
}

}  // namespace kvcluster::storage
