// Fuzzes the node's end of a stream. A real proxy::Stream sends any input, loses frames and moves,
// and must accept every frame. Between its moves, other connections send any hello and state.
#include "fuzz/fuzz_connection.hpp"
#include "fuzz/fuzz_input.hpp"
#include "proxy/stream.hpp"

namespace kvcluster::frontend {
namespace {

Bytes genesis_payload() {
  replica::Genesis genesis;
  genesis.configuration.members = {{NodeId(1), raft::MemberRole::kVoter, {7}, "127.0.0.1:9001"}};
  Bytes payload;
  encode(genesis, payload);
  return payload;
}

class MovingStream {
 public:
  explicit MovingStream(bool require_auth) : node_(require_auth, genesis_payload()) { move(); }

  void send(BytesView bytes) {
    stream_.add_input(bytes, node_.view().state()->applied(), {});
    frames_ += node_.send(bytes, kExecutes);
  }
  void receive() {
    proxy::Stream::Progress progress;
    for (BytesView rest = frames_; !rest.empty();)
      KV_CHECK(stream_.receive(rest, progress, {}), "the proxy must accept every frame");
    check_replies(progress.output);
    frames_.clear();
  }
  void move() {
    node_.reconnect();
    ++hello_.epoch;
    hello_.moves_listeners = true;
    frames_ = node_.send(stream_.attach(hello_, {}), kExecutes);
  }
  void forge(BytesView bytes) {
    node_.reconnect();
    check_output(node_.send(bytes, kExecutes));
    move();
  }

 private:
  static constexpr std::uint8_t kExecutes = UINT8_MAX;

  FuzzConnection node_;
  wire::StreamHello hello_{Bytes(kv::kProxyIdBytes, 'p'),
                           stream_offer(node_.view()).value().cluster, 0, 1};
  proxy::Stream stream_;
  Bytes frames_;  // on their way to the proxy
};

void run(fuzz::FuzzInput input) {
  MovingStream stream(input.flag());
  // Each move runs the unanswered input again.
  for (int steps = 0; steps < 64 && !input.at_end(); ++steps) {
    const unsigned choice = input.byte() % 4U;
    const BytesView bytes = input.string();
    if (choice == 0) stream.send(bytes);
    if (choice == 1) stream.receive();
    if (choice == 2) stream.move();
    if (choice == 3) stream.forge(bytes);
  }
  stream.receive();
}

}  // namespace
}  // namespace kvcluster::frontend

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  kvcluster::frontend::run({data, size});
  return 0;
}
