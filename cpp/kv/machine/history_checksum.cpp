#include "kv/machine/history_checksum.hpp"

#include <utility>

#include "base/codec.hpp"
#include "base/xxh3.hpp"

namespace kvcluster::kv {

void HistoryChecksum::add(Term term, Index index, EntryType type, BytesView payload, Meter& meter) {
  if (chain_) {
    meter.tick_bytes(payload.size());
    chain_ = xxh3_of_words(
        {*chain_, term.value(), index.value(), std::to_underlying(type), xxh3(payload)});
    return;
  }
  Bytes header;
  Encoder encoder(header);
  encoder.u64(term.value());
  encoder.u64(index.value());
  encoder.u8(std::to_underlying(type));
  encoder.u32(static_cast<std::uint32_t>(payload.size()));
  entries_.update(header);
  constexpr std::size_t kBytesPerProgressReport = 1U << 20U;
  for (std::size_t done = 0; done < payload.size(); done += kBytesPerProgressReport) {
    const BytesView part = payload.substr(done, kBytesPerProgressReport);
    meter.tick_bytes(part.size());
    entries_.update(part);
  }
}

void HistoryChecksum::start_chain() {
  if (!chain_) chain_ = xxh3(entries_.digest().view());
}

Digest HistoryChecksum::digest() const {
  if (!chain_) return entries_.digest();
  Bytes encoded;
  encode(encoded);
  return blake2b_256(encoded);
}

void HistoryChecksum::encode(Bytes& out) const {
  if (!chain_) return entries_.encode(out);
  Encoder(out).u64(*chain_);
}

std::optional<HistoryChecksum> HistoryChecksum::decode(BytesView raw) {
  HistoryChecksum history;
  if (raw.size() == sizeof(std::uint64_t)) {
    history.chain_ = Decoder(raw).u64();
    return history;
  }
  const auto entries = Blake2b256::decode(raw);
  if (!entries) return std::nullopt;
  history.entries_ = *entries;
  return history;
}

}  // namespace kvcluster::kv
