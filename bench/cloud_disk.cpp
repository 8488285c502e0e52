// A model of an ordinary cloud disk. It serves one file from memory over FUSE, as the backing file
// of a loop device with direct I/O (volumes.py). It exits when the file is unmounted and closed.
//
// Requests pass one queue in order, which limits both their rate and their bytes. A flush is free,
// because such a disk has no volatile cache.
//
// Usage: cloud_disk FILE BYTES LATENCY_US REQUESTS_PER_SECOND BYTES_PER_SECOND
#define FUSE_USE_VERSION 35
#include <fuse3/fuse_lowlevel.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/prctl.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <deque>
#include <functional>
#include <span>
#include <string>

namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;
using Duration = Clock::duration;

constexpr long kRequestBytes = 256 << 10;  // a larger request counts several times, as on AWS
constexpr Duration kMaxBurst = 100ms;      // unused capacity is saved for this long

class CloudDisk {
 public:
  CloudDisk(std::span<char> data, Duration latency, long requests_per_second, long bytes_per_second)
      : data(data),
        latency_(latency),
        requests_per_second_(requests_per_second),
        bytes_per_second_(bytes_per_second) {}

  static CloudDisk& of(fuse_req_t request) {
    return *static_cast<CloudDisk*>(fuse_req_userdata(request));
  }

  void enqueue(long bytes, std::function<void()> reply) {
    const long requests = (bytes + kRequestBytes - 1) / kRequestBytes;
    const Duration cost = std::max(Duration(1s) * requests / requests_per_second_,
                                   Duration(1s) * bytes / bytes_per_second_);
    const auto now = Clock::now();
    free_at_ = std::max(free_at_, now - kMaxBurst) + cost;
    queue_.push_back({std::max(free_at_, now) + latency_, std::move(reply)});
  }

  // Returns how long the caller may wait, which is less than a second.
  Duration send_due_replies() {
    for (; !queue_.empty(); queue_.pop_front()) {
      const Duration wait = queue_.front().due - Clock::now();
      if (wait > 0s) return std::min<Duration>(wait, 900ms);
      queue_.front().reply();
    }
    return 900ms;
  }

  const std::span<char> data;

 private:
  struct Request {
    Clock::time_point due;
    std::function<void()> reply;
  };

  Duration latency_;
  long requests_per_second_;
  long bytes_per_second_;
  Clock::time_point free_at_;
  std::deque<Request> queue_;
};

fuse_lowlevel_ops operations() {
  fuse_lowlevel_ops handlers{};
  // The kernel must not queue or split requests itself.
  handlers.init = [](void*, fuse_conn_info* connection) {
    connection->max_write = 1 << 20;
    connection->max_background = connection->congestion_threshold = 1024;
    connection->want &= ~FUSE_CAP_SPLICE_READ;
  };
  handlers.getattr = [](fuse_req_t request, fuse_ino_t inode, fuse_file_info*) {
    struct stat info{};
    info.st_ino = inode;
    info.st_mode = S_IFREG | 0600;
    info.st_nlink = 1;
    info.st_size = std::ssize(CloudDisk::of(request).data);
    fuse_reply_attr(request, &info, /*attr_timeout=*/1e6);
  };
  handlers.read = [](fuse_req_t request, fuse_ino_t, size_t size, off_t offset, fuse_file_info*) {
    CloudDisk& disk = CloudDisk::of(request);
    const auto bytes = disk.data.subspan(offset, std::min(size, disk.data.size() - offset));
    disk.enqueue(size, [=] { fuse_reply_buf(request, bytes.data(), bytes.size()); });
  };
  handlers.write = [](fuse_req_t request, fuse_ino_t, const char* bytes, size_t size, off_t offset,
                      fuse_file_info*) {
    CloudDisk& disk = CloudDisk::of(request);
    std::memcpy(&disk.data[offset], bytes, size);
    disk.enqueue(size, [=] { fuse_reply_write(request, size); });
  };
  return handlers;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 6) return 2;
  const std::size_t size = std::stoul(argv[2]);
  void* const memory = mmap(nullptr, size, PROT_READ | PROT_WRITE,
                            MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (memory == MAP_FAILED) return 1;
  madvise(memory, size, MADV_HUGEPAGE);
  CloudDisk disk({static_cast<char*>(memory), size}, std::chrono::microseconds(std::stol(argv[3])),
                 std::stol(argv[4]), std::stol(argv[5]));
  prctl(PR_SET_TIMERSLACK, 1);
  prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0);  // an allocation must not wait for this same disk

  const fuse_lowlevel_ops handlers = operations();
  fuse_args args = FUSE_ARGS_INIT(1, argv);
  fuse_session* const session = fuse_session_new(&args, &handlers, sizeof(handlers), &disk);
  if (session == nullptr || fuse_session_mount(session, argv[1]) != 0) return 1;
  fuse_daemonize(/*foreground=*/0);
  for (fuse_buf buffer{};;) {
    const timespec timeout{0, disk.send_due_replies() / 1ns};
    pollfd input{fuse_session_fd(session), POLLIN, 0};
    if (ppoll(&input, 1, &timeout, nullptr) <= 0) continue;
    const int received = fuse_session_receive_buf(session, &buffer);
    if (received > 0) fuse_session_process_buf(session, &buffer);
    if (received <= 0 && received != -EINTR) return 0;
  }
}
