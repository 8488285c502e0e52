#include "kv/rdb/foreign.hpp"

#include <cstdint>

namespace kvcluster::kv::rdb {
namespace {

// Each field starts with a tag, so it can be skipped without the module.
void skip_module_fields(Reader& in) {
  enum Tag : std::uint8_t { kEndTag, kSignedTag, kUnsignedTag, kFloatTag, kDoubleTag, kStringTag };
  for (auto tag = in.length(); tag != kEndTag; tag = in.length()) {
    in.meter().tick();
    if (tag == kSignedTag || tag == kUnsignedTag) {
      in.length();
    } else if (tag == kFloatTag || tag == kDoubleTag) {
      in.raw(tag == kFloatTag ? sizeof(float) : sizeof(double));
    } else if (in.require(tag == kStringTag, "invalid module data")) {
      in.skip_string();
    }
  }
}

}  // namespace

Bytes skip_module_data(Reader& in) {
  constexpr BytesView kNameCharacters =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  const std::uint64_t id = in.length();  // nine 6-bit characters, then a 10-bit version
  Bytes name;
  for (unsigned i = 1; i <= 9; ++i) name += kNameCharacters[(id >> (64 - 6 * i)) & 0x3FU];
  skip_module_fields(in);
  return name;
}

void skip_key_metadata(Reader& in) {
  in.repeat([&] {
    in.raw(4);  // the name and version of the metadata class
    skip_module_fields(in);
  });
}

void skip_array(Reader& in) {
  enum Tag : std::uint8_t { kStringTag, kIntegerTag, kDoubleTag, kShortStringTag };
  const std::uint64_t count = in.length();
  if (in.length() != 0) in.length();  // the optional insert position
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    in.meter().tick();
    in.length();  // the index
    const std::uint64_t tag = in.length();
    if (tag == kIntegerTag || tag == kDoubleTag) {
      in.u64();
    } else if (in.require(tag == kStringTag || tag == kShortStringTag, "invalid array element")) {
      in.skip_string();
    }
  }
}

}  // namespace kvcluster::kv::rdb
