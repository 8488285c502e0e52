#include "storage/wal/wal_format.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/crc32c.hpp"

namespace kvcluster::storage {
namespace {

constexpr BytesView kSegmentMagic = "KVWL";
constexpr BytesView kMarkMagic = "KVWLMARK";
constexpr unsigned kFlagResetsLog = 1;
constexpr unsigned kFlagRecycled = 2;
constexpr std::size_t kHeaderChecksumEnd = 8;  // the checksum covers the rest of the header

// Offsets of a record's fields.
constexpr std::size_t kLengthOffset = 4;
constexpr std::size_t kTermOffset = 8;
constexpr std::size_t kIndexOffset = 16;
constexpr std::size_t kTypeOffset = 24;
constexpr std::size_t kKindOffset = 25;

template <typename T>
void store(char* ptr, T value) {
  std::memcpy(ptr, &value, sizeof(value));
}

template <typename T>
T load(const char* ptr) {
  T value{};
  std::memcpy(&value, ptr, sizeof(value));
  return value;
}

// Encodes a record of any type. The checksum covers all other fields.
void encode_record(RecordType type, raft::EntryKind kind, Term term, Index index, BytesView payload,
                   std::uint32_t seed, Bytes& out, std::uint32_t& chain) {
  char header[kRecordHeaderBytes] = {};
  store(header + kLengthOffset, static_cast<std::uint32_t>(payload.size()));
  store(header + kTermOffset, term.value());
  store(header + kIndexOffset, index.value());
  header[kTypeOffset] = static_cast<char>(type);
  header[kKindOffset] = static_cast<char>(kind);
  chain = crc32c(payload, crc32c(BytesView(header, sizeof(header)).substr(kLengthOffset), seed));
  store(header, chain);
  out.append(header, sizeof(header));
  out.append(payload);
}

struct Mark {
  std::uint64_t durable = 0;
  std::uint64_t position = 0;
  std::uint32_t previous = 0;  // checksum of the preceding record
  raft::HardState hard_state;
};

std::optional<Mark> decode_mark(BytesView payload) {
  Decoder in(payload);
  if (in.raw(kMarkMagic.size()) != kMarkMagic) return std::nullopt;
  Mark mark;
  mark.durable = in.u64();
  mark.position = in.u64();
  mark.previous = in.u32();
  mark.hard_state.current_term = Term(in.u64());
  mark.hard_state.voted_for = NodeId(in.u64());
  // The durable offset cannot be beyond the mark itself.
  const bool in_range = mark.durable >= kSegmentHeaderBytes && mark.durable <= mark.position;
  if (!in.finished() || !in_range) return std::nullopt;
  return mark;
}

void copy_mark_fields(const Mark& mark, WalRecord& record) {
  record.durable = mark.durable;
  record.hard_state = mark.hard_state;
  record.last = {record.term, record.index};
}

bool is_known_type(std::uint8_t type) {
  return type >= static_cast<std::uint8_t>(RecordType::kMark) &&
         type <= static_cast<std::uint8_t>(RecordType::kSeal);
}

// Parses a record and verifies its length and checksum. `seed` is ignored for marks.
std::optional<WalRecord> parse_checked(BytesView segment, std::size_t offset,
                                       std::uint64_t sequence, std::uint32_t seed) {
  if (offset > segment.size() || segment.size() - offset < kRecordHeaderBytes) return std::nullopt;
  const char* ptr = segment.data() + offset;
  const auto type = static_cast<std::uint8_t>(ptr[kTypeOffset]);
  const auto length = load<std::uint32_t>(ptr + kLengthOffset);
  if (!is_known_type(type) || length > segment.size() - offset - kRecordHeaderBytes) {
    return std::nullopt;
  }
  WalRecord record;
  record.type = static_cast<RecordType>(type);
  record.kind = static_cast<raft::EntryKind>(ptr[kKindOffset]);
  record.term = Term(load<std::uint64_t>(ptr + kTermOffset));
  record.index = Index(load<std::uint64_t>(ptr + kIndexOffset));
  record.size = kRecordHeaderBytes + length;
  record.payload = segment.substr(offset + kRecordHeaderBytes, length);
  record.checksum = load<std::uint32_t>(ptr);
  if (record.type == RecordType::kMark) seed = chain_start(sequence);
  const BytesView covered = segment.substr(offset, record.size).substr(kLengthOffset);
  if (crc32c(covered, seed) != record.checksum) return std::nullopt;
  return record;
}

}  // namespace

Bytes encode_segment_header(const SegmentHeader& header) {
  Bytes bytes;
  Encoder out(bytes);
  out.raw(kSegmentMagic);
  out.u32(0);  // checksum placeholder
  out.u16(kWalVersion);
  out.u16(static_cast<std::uint16_t>((header.resets_log ? kFlagResetsLog : 0U) |
                                     (header.recycled ? kFlagRecycled : 0U)));
  out.u32(0);
  out.u64(header.sequence);
  out.u64(header.identity.node.value());
  out.raw({reinterpret_cast<const char*>(header.identity.incarnation.data()),
           header.identity.incarnation.size()});
  out.u64(header.prev.term.value());
  out.u64(header.prev.index.value());
  out.u64(header.hard_state.current_term.value());
  out.u64(header.hard_state.voted_for.value());
  out.u64(header.hard_state.commit_index.value());
  bytes.resize(kSegmentHeaderBytes, '\0');
  store(bytes.data() + kSegmentMagic.size(), crc32c(BytesView(bytes).substr(kHeaderChecksumEnd)));
  return bytes;
}

Result<SegmentHeader> decode_segment_header(BytesView in, const std::string& name) {
  const auto corruption = [&] {
    return fail(ErrorCode::kCorruption,
                fmt::format("{}: the segment header (offset 0) is corrupt", name));
  };
  if (in.size() < kSegmentHeaderBytes) return corruption();
  in = in.substr(0, kSegmentHeaderBytes);
  Decoder decoder(in);
  if (decoder.raw(kSegmentMagic.size()) != kSegmentMagic) return corruption();
  if (decoder.u32() != crc32c(in.substr(kHeaderChecksumEnd))) return corruption();
  if (const std::uint16_t version = decoder.u16(); version != kWalVersion) {
    return fail(ErrorCode::kVersionMismatch,
                fmt::format("{} has log format {}, but this version of kvcluster reads only format "
                            "{}. Use the version that wrote it",
                            name, version, kWalVersion));
  }
  SegmentHeader header;
  const unsigned flags = decoder.u16();
  header.resets_log = (flags & kFlagResetsLog) != 0;
  header.recycled = (flags & kFlagRecycled) != 0;
  decoder.u32();
  header.sequence = decoder.u64();
  header.identity.node = NodeId(decoder.u64());
  const BytesView incarnation = decoder.raw(header.identity.incarnation.size());
  if (!decoder.ok()) return corruption();
  std::memcpy(header.identity.incarnation.data(), incarnation.data(), incarnation.size());
  header.prev.term = Term(decoder.u64());
  header.prev.index = Index(decoder.u64());
  header.hard_state.current_term = Term(decoder.u64());
  header.hard_state.voted_for = NodeId(decoder.u64());
  header.hard_state.commit_index = Index(decoder.u64());
  return header;
}

std::uint32_t chain_start(std::uint64_t sequence) {
  char raw[sizeof(sequence)];
  store(raw, sequence);
  return crc32c(BytesView(raw, sizeof(raw)));
}

void encode_entry(const raft::Entry& entry, Bytes& out, std::uint32_t& chain) {
  encode_record(RecordType::kEntry, entry.kind, entry.term, entry.index, entry.payload.view(),
                chain, out, chain);
}

void encode_hard_state(const raft::HardState& state, Bytes& out, std::uint32_t& chain) {
  char vote[8];
  store(vote, state.voted_for.value());
  encode_record(RecordType::kHardState, {}, state.current_term, state.commit_index,
                BytesView(vote, sizeof(vote)), chain, out, chain);
}

void encode_truncate(Index from, Term prev_term, Bytes& out, std::uint32_t& chain) {
  encode_record(RecordType::kTruncate, {}, prev_term, from, {}, chain, out, chain);
}

void encode_seal(raft::EntryId last, Bytes& out, std::uint32_t& chain) {
  encode_record(RecordType::kSeal, {}, last.term, last.index, {}, chain, out, chain);
}

void encode_mark(std::uint64_t sequence, const MarkContent& content, std::uint64_t position,
                 Bytes& out, std::uint32_t& chain) {
  Bytes payload;
  payload.reserve(kMarkBytes - kRecordHeaderBytes);
  Encoder encoder(payload);
  encoder.raw(kMarkMagic);
  encoder.u64(content.durable);
  encoder.u64(position);
  encoder.u32(chain);
  encoder.u64(content.hard_state.current_term.value());
  encoder.u64(content.hard_state.voted_for.value());
  encode_record(RecordType::kMark, {}, content.last.term, content.last.index, payload,
                chain_start(sequence), out, chain);
}

std::optional<WalRecord> parse_record(BytesView segment, std::size_t offset, std::uint64_t sequence,
                                      std::uint32_t chain, std::uint64_t base) {
  auto record = parse_checked(segment, offset, sequence, chain);
  if (!record) return std::nullopt;
  switch (record->type) {
    case RecordType::kMark: {
      const auto mark = decode_mark(record->payload);
      if (!mark || mark->position != base + offset || mark->previous != chain) return std::nullopt;
      copy_mark_fields(*mark, *record);
      break;
    }
    case RecordType::kHardState:
      if (record->size != kHardStateBytes) return std::nullopt;
      record->hard_state = {record->term, NodeId(load<std::uint64_t>(record->payload.data())),
                            record->index};
      break;
    case RecordType::kTruncate:
    case RecordType::kSeal:
      if (!record->payload.empty()) return std::nullopt;
      break;
    case RecordType::kEntry:
      if (record->kind > raft::EntryKind::kGenesis) return std::nullopt;
      break;
  }
  return record;
}

std::vector<std::size_t> find_marks(BytesView segment, std::size_t from, std::uint64_t sequence) {
  std::vector<std::size_t> marks;
  for (std::size_t found = segment.find(kMarkMagic, from); found != BytesView::npos;
       found = segment.find(kMarkMagic, found + 1)) {
    if (found < from + kRecordHeaderBytes) continue;
    const std::size_t position = found - kRecordHeaderBytes;
    // User values may contain the magic string many times. Checking the length first bounds the
    // checksum cost of each false match.
    const auto length = load<std::uint32_t>(segment.data() + position + kLengthOffset);
    if (length != kMarkBytes - kRecordHeaderBytes) continue;
    const auto record = parse_checked(segment, position, sequence, 0);
    if (!record || record->type != RecordType::kMark) continue;
    const auto mark = decode_mark(record->payload);
    if (mark && mark->position == position) marks.push_back(position);
  }
  return marks;
}

WalRecord mark_at(BytesView segment, std::size_t offset, std::uint64_t sequence) {
  auto record = parse_checked(segment, offset, sequence, 0);
  KV_CHECK(record && record->type == RecordType::kMark, "expected a valid mark at this offset");
  const auto mark = decode_mark(record->payload);
  KV_CHECK(mark.has_value(), "expected a valid mark at this offset");
  copy_mark_fields(*mark, *record);
  return *record;
}

bool known_durable_at(BytesView segment, std::size_t offset, std::uint64_t sequence) {
  return std::ranges::any_of(find_marks(segment, offset, sequence), [&](std::size_t mark) {
    return mark_at(segment, mark, sequence).durable > offset;
  });
}

}  // namespace kvcluster::storage
