#include "replica/apply/log_frames.hpp"

#include <fmt/format.h>

#include "base/codec.hpp"
#include "kv/codec/command_entry.hpp"
#include "kv/codec/request.hpp"
#include "kv/machine/state_machine.hpp"
#include "replica/genesis.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::replica {
namespace {

constexpr std::uint8_t kProofKind = 0xFF;

void encode_header(Term term, Index index, std::uint8_t kind, std::size_t size, Encoder& out) {
  out.u64(term.value());
  out.u64(index.value());
  out.u8(kind);
  out.u32(static_cast<std::uint32_t>(size));
}

// Returns false for an entry that would fail a check in the state machine.
bool is_valid_entry(const raft::Entry& entry) {
  const BytesView payload = entry.payload.view();
  switch (entry.kind) {
    case raft::EntryKind::kNoop:
      return true;
    case raft::EntryKind::kCommand:
      return kv::is_valid_command_entry(payload);
    case raft::EntryKind::kConfiguration:
      return raft::decode_configuration(payload).has_value();
    case raft::EntryKind::kGenesis:
      return entry.index == Index(1) && decode_genesis(payload).has_value();
  }
  return false;
}

}  // namespace

void encode_frame(const raft::Entry& entry, Bytes& out) {
  Encoder encoder(out);
  const BytesView payload = entry.payload.view();
  encode_header(entry.term, entry.index, static_cast<std::uint8_t>(entry.kind), payload.size(),
                encoder);
  encoder.raw(payload);
}

void encode_proof(Index index, const Digest& history, Bytes& out) {
  Encoder encoder(out);
  encode_header({}, index, kProofKind, history.bytes.size(), encoder);
  encoder.raw(history.view());
}

Result<std::optional<Frame>> take_frame(BytesView& in) {
  if (in.size() < kFrameHeaderBytes) return std::nullopt;
  Decoder decoder(in);
  Frame frame;
  frame.entry.term = Term(decoder.u64());
  frame.entry.index = Index(decoder.u64());
  const std::uint8_t kind = decoder.u8();
  const std::size_t size = decoder.u32();
  const auto corrupt = [&frame] {
    return fail(ErrorCode::kCorruption,
                fmt::format("entry {} of the archive is corrupt", frame.entry.index.value()));
  };
  if (size > 2 * kMaxRequestBytes) return corrupt();
  if (decoder.remaining() < size) return std::nullopt;
  const BytesView payload = decoder.raw(size);
  in.remove_prefix(kFrameHeaderBytes + size);
  if (kind == kProofKind) {
    if (size != sizeof(Digest::bytes)) return corrupt();
    frame.proof = Digest::from(payload);
    return frame;
  }
  if (kind > static_cast<std::uint8_t>(raft::EntryKind::kGenesis)) return corrupt();
  frame.entry.kind = static_cast<raft::EntryKind>(kind);
  frame.entry.payload = Slice::copy_of(payload);
  if (!is_valid_entry(frame.entry)) return corrupt();
  return frame;
}

}  // namespace kvcluster::replica
