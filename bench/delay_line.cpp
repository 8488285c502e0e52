// A model of the network between two zones. It forwards the connections to one loopback port to
// another, and delays the bytes in each direction. It limits no bandwidth, and loses nothing.
//
// Usage: delay_line PORT TARGET_PORT DELAY_US
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <deque>
#include <string>
#include <thread>

namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;
using Duration = Clock::duration;

constexpr std::size_t kChunkBytes = 64 << 10;
constexpr std::size_t kMaxChunks = 1024;  // a full queue makes the sender wait
constexpr Duration kMaxWait = 900ms;      // fits the nanoseconds of a timespec

struct Chunk {
  Clock::time_point due;
  std::string bytes;
};

void enable(int socket, int level, int option) {
  const int on = 1;
  setsockopt(socket, level, option, &on, sizeof(on));
}

// Calls bind() or connect() with a loopback port.
bool attach(decltype(&connect) call, int socket, std::uint16_t port) {
  const sockaddr_in address{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
  return call(socket, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) == 0;
}

// Forwards one direction, until its stream ends or the receiver is gone.
void forward(int from, int to, Duration delay) {
  enable(to, IPPROTO_TCP, TCP_NODELAY);
  std::deque<Chunk> queue;
  std::array<char, kChunkBytes> buffer;
  for (bool is_open = true; is_open || !queue.empty();) {
    const Duration wait = queue.empty() ? kMaxWait : queue.front().due - Clock::now();
    if (wait <= 0s) {
      const std::string& bytes = queue.front().bytes;
      if (send(to, bytes.data(), bytes.size(), MSG_NOSIGNAL) != std::ssize(bytes)) break;
      queue.pop_front();
      continue;
    }
    const timespec timeout{0, std::min(wait, kMaxWait) / 1ns};
    pollfd input{is_open && queue.size() < kMaxChunks ? from : -1, POLLIN, 0};
    if (ppoll(&input, 1, &timeout, nullptr) <= 0) continue;
    const ssize_t size = read(from, buffer.data(), buffer.size());
    is_open = size > 0;
    if (is_open) queue.push_back({Clock::now() + delay, {buffer.data(), buffer.data() + size}});
  }
  shutdown(to, SHUT_WR);
}

void serve(int client, std::uint16_t target_port, Duration delay) {
  const int server = socket(AF_INET, SOCK_STREAM, 0);
  if (attach(connect, server, target_port)) {
    const std::jthread replies(forward, server, client, delay);
    forward(client, server, delay);
  }
  close(server);
  close(client);
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 4) return 2;
  const std::chrono::microseconds delay(std::stol(argv[3]));
  prctl(PR_SET_TIMERSLACK, 1);
  const int listener = socket(AF_INET, SOCK_STREAM, 0);
  enable(listener, SOL_SOCKET, SO_REUSEADDR);
  if (!attach(bind, listener, std::stoi(argv[1])) || listen(listener, SOMAXCONN) != 0) return 1;
  for (int client = 0; (client = accept(listener, nullptr, nullptr)) >= 0;) {
    std::thread(serve, client, std::stoi(argv[2]), delay).detach();
  }
  return 1;
}
