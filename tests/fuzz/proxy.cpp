// Fuzzes what a proxy reads from a node: the frames of a stream, and the answers to probes.
#include <algorithm>

#include "base/check.hpp"
#include "fuzz/fuzz_input.hpp"
#include "proxy/fake_link.hpp"
#include "proxy/frames.hpp"
#include "proxy/stream.hpp"

namespace kvcluster::proxy {
namespace {

// Returns what the client gets, and what the next node gets.
std::pair<Bytes, Bytes> receive_in_chunks(BytesView frames, std::size_t chunk_size) {
  const wire::StreamHello identity{Bytes(16, 'p'), "c", 1, 1};
  Stream stream;
  Stream::Progress progress;
  (void)stream.attach(identity, {});
  stream.add_input(Bytes(200, 'i'), Index(1), {});
  for (BytesView chunk; !chunk.empty() || !frames.empty();) {
    if (chunk.empty()) {
      chunk = frames.substr(0, chunk_size);
      frames.remove_prefix(chunk.size());
    }
    if (!stream.receive(chunk, progress, {})) break;
  }
  return {progress.output, stream.attach(identity, {})};
}

void fuzz_frames(fuzz::FuzzInput& input) {
  const std::size_t chunk_size = std::size_t{input.byte()} + 1;
  const BytesView frames = input.rest();
  const auto whole = receive_in_chunks(frames, frames.size());
  KV_CHECK(whole == receive_in_chunks(frames, chunk_size), "the chunks must not matter");
  KV_CHECK(hello_in(whole.second).sent <= 200, "the next node must get a valid hello");
}

void fuzz_answer(BytesView bytes) {
  FakeLink link;
  link.start(/*is_probed=*/true, [](Instant) {}, {});
  link.on_connected({});
  link.on_input(bytes, {});
  const CheckResult result = link.result().value_or(CheckResult{});
  KV_CHECK(std::ranges::all_of(result.detail, [](char c) { return c >= ' ' && c <= '~'; }),
           "a reason must be printable");
  KV_CHECK(link.next_round({}).sample.delay >= Duration{}, "a delay must not be negative");
}

}  // namespace
}  // namespace kvcluster::proxy

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  kvcluster::fuzz::FuzzInput input(data, size);
  input.flag() ? kvcluster::proxy::fuzz_frames(input) : kvcluster::proxy::fuzz_answer(input.rest());
  return 0;
}
