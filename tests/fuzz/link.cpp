// Fuzzes the messages of the link between a proxy and a node.
#include "base/check.hpp"
#include "fuzz/fuzz_input.hpp"
#include "wire/link_ends.hpp"

namespace kvcluster::wire {
namespace {

// Returns what the channels have received, and what the link answers.
Bytes receive_in_chunks(BytesView messages, std::size_t chunk_size) {
  RecordingLink link;
  link.open().send("request");
  link.request_echo();
  while (!messages.empty() && link.receive(messages.substr(0, chunk_size)))
    messages.remove_prefix(std::min(chunk_size, messages.size()));
  Bytes seen = link.take_all();
  for (const auto& [id, channel] : link.channels)
    seen += channel->received + (channel->has_ended ? '.' : ',');
  return seen;
}

}  // namespace
}  // namespace kvcluster::wire

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using kvcluster::wire::receive_in_chunks;
  kvcluster::fuzz::FuzzInput input(data, size);
  const std::size_t chunk_size = std::size_t{input.byte()} + 1;
  // The chunks do decide when a channel acknowledges its input.
  const kvcluster::BytesView messages = input.raw(kvcluster::wire::Link::kWindowBytes / 8);
  KV_CHECK(receive_in_chunks(messages, messages.size()) == receive_in_chunks(messages, chunk_size),
           "the chunks must not matter");
  return 0;
}
