#include "kvstore/ready_report.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <nlohmann/json.hpp>
#include <string_view>

namespace kvcluster::kvstore {
namespace {

auto io_error(const std::string& context) {
  return fail(ErrorCode::kIo, fmt::format("{}: {}", context, std::strerror(errno)));
}

Status write_and_close(int fd, const std::string& path, const std::string& text) {
  std::size_t written = 0;
  while (written < text.size()) {
    const ssize_t count = ::write(fd, text.data() + written, text.size() - written);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) {
      auto error = io_error(path);
      ::close(fd);
      return error;
    }
    written += static_cast<std::size_t>(count);
  }
  if (::close(fd) != 0) return io_error(path);
  return {};
}

}  // namespace

std::string ready_line(const server::Server& node) {
  const settings::NodeOptions& options = node.options();
  return fmt::format("kvstore {} ready: {}, data in {}", options.id.value(), node.listeners(),
                     options.data_dir);
}

std::string ready_json(const server::Server& node) {
  const nlohmann::ordered_json json{
      {"id", node.options().id.value()}, {"pid", ::getpid()},
      {"host", node.options().host},     {"port", node.client_port()},
      {"peer_port", node.peer_port()},   {"http_port", node.http_port()}};
  return json.dump() + "\n";
}

void notify_systemd() {
  const char* const variable = std::getenv("NOTIFY_SOCKET");
  const std::string_view path = variable == nullptr ? "" : variable;
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  if (path.empty() || path.size() >= sizeof(address.sun_path)) return;
  path.copy(address.sun_path, path.size());
  if (path.front() == '@') address.sun_path[0] = '\0';  // An abstract socket.
  const int fd = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return;
  constexpr std::string_view kMessage = "READY=1";
  ::sendto(fd, kMessage.data(), kMessage.size(), 0, reinterpret_cast<const sockaddr*>(&address),
           static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size()));
  ::close(fd);
}

Status write_file_atomically(const std::string& path, const std::string& text) {
  const std::string temp_path = path + ".new";
  const int fd = ::open(temp_path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (fd < 0) return io_error(temp_path);
  KV_TRY(write_and_close(fd, temp_path, text));
  if (std::rename(temp_path.c_str(), path.c_str()) != 0) return io_error(path);
  return {};
}

}  // namespace kvcluster::kvstore
