#include "settings/secret_file.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <ranges>

#include "base/secret_text.hpp"

namespace kvcluster::settings {
namespace {

constexpr std::size_t kMaxFileBytes = 4096;  // two secrets and some empty lines

}  // namespace

Result<std::string> read_secret_file(BytesView flag, const std::string& path) {
  const auto invalid = [&](BytesView reason) {
    return fail(ErrorCode::kInvalidArgument, fmt::format("--{} {}: {}", flag, path, reason));
  };
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (fd < 0) return invalid(std::strerror(errno));
  struct stat info{};
  std::string buffer(kMaxFileBytes + 1, '\0');
  ssize_t size = -1;
  // Use fstat(), because the path may refer to a different file by now.
  const bool stat_ok = ::fstat(fd, &info) == 0;
  const bool regular = stat_ok && S_ISREG(info.st_mode);
  const bool world_writable = stat_ok && (info.st_mode & S_IWOTH) != 0;
  if (regular && !world_writable) size = ::read(fd, buffer.data(), buffer.size());
  const int read_error = errno;
  const int seals = ::fcntl(fd, F_GET_SEALS);
  ::close(fd);
  if (!regular) return invalid("not a regular file");
  if (world_writable)
    return invalid(fmt::format("the file is world-writable; run chmod 600 {}", path));
  if (size < 0) return invalid(std::strerror(read_error));
  buffer.resize(static_cast<std::size_t>(size));
  if (buffer.size() > kMaxFileBytes)
    return invalid(fmt::format("the file is longer than {} bytes", kMaxFileBytes));
  if (size > 0 && seals > 0 && (seals & F_SEAL_WRITE) != 0) return buffer;
  const auto lines = parse_secrets(buffer);
  if (!lines) return invalid(lines.error().context);
  for (const BytesView line : *lines) {
    if (line.size() > kMaxSecretBytes)
      return invalid(fmt::format("a line is longer than {} bytes", kMaxSecretBytes));
  }
  std::string secrets = fmt::format("{}", fmt::join(*lines, "\n"));
  // A member of version 0.8.0 with the same file dials with the byte order mark in its key.
  // Refusing that key would cost the cluster its quorum in a rolling upgrade.
  if (flag == "peer-secret-file" && buffer.starts_with(kByteOrderMark))
    secrets += fmt::format("\n{}{}", kByteOrderMark, lines->front());
  return secrets;
}

std::vector<BytesView> split_secrets(BytesView secrets) {
  std::vector<BytesView> lines;
  for (const auto line : std::views::split(secrets, '\n')) {
    if (!line.empty()) lines.emplace_back(line.begin(), line.end());
  }
  return lines;
}

}  // namespace kvcluster::settings
