#include "kv/state/proxy_epochs.hpp"

#include <string>

#include "base/codec.hpp"
#include "kv/codec/request_format.hpp"

namespace kvcluster::kv {
namespace {

constexpr BytesView kProxyCountRecord = "proxy-count";

Bytes epoch_record(BytesView proxy) { return Bytes("proxy:").append(proxy); }

std::uint64_t stored_number(const NamedRecords& records, BytesView name) {
  return Decoder(records.get(Space::kSetting, name).value_or("")).varint();
}

void store_number(NamedRecords& records, BytesView name, std::uint64_t number) {
  Bytes value;
  Encoder(value).varint(number);
  records.put(Space::kSetting, name, value);
}

}  // namespace

std::uint64_t proxy_epoch(const NamedRecords& records, BytesView proxy) {
  return stored_number(records, epoch_record(proxy));
}

void raise_proxy_epoch(NamedRecords& records, BytesView proxy, std::uint64_t epoch) {
  const std::uint64_t stored = proxy_epoch(records, proxy);
  if (epoch <= stored) return;
  store_number(records, epoch_record(proxy), epoch);
  if (stored != 0) return;
  const std::uint64_t count = stored_number(records, kProxyCountRecord);
  const Bytes slot = "proxy-slot:" + std::to_string(count % kMaxProxies);
  if (const auto oldest = records.get(Space::kSetting, slot))
    records.erase(Space::kSetting, epoch_record(*oldest));
  records.put(Space::kSetting, slot, proxy);
  store_number(records, kProxyCountRecord, count + 1);
}

void encode_proxy_fence(BytesView proxy, std::uint64_t epoch, Bytes& out) {
  encode({.operation = Operation::kFenceProxy,
          .numbers = {static_cast<std::int64_t>(epoch)},
          .args = {proxy}},
         out);
}

}  // namespace kvcluster::kv
