// Fuzzes the RDB file reader. The checksum comes last, so it does not hide any code from the
// fuzzer.
#include "base/check.hpp"
#include "fuzz/fuzz_input.hpp"
#include "kv/rdb_transcript.hpp"

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using kvcluster::kv::rdb::transcribe;
  const auto file = kvcluster::fuzz::FuzzInput(data, size).rest();
  const auto whole = transcribe(file, size);
  const auto chunked = transcribe(file, 1 + size % 23);
  KV_CHECK(
      whole.error == chunked.error && whole.file == chunked.file && whole.values == chunked.values,
      "result must not depend on the chunk size");
  return 0;
}
