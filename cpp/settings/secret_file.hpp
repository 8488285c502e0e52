// Reads passwords and secrets from a file. The file may be world-readable, because Docker and
// Kubernetes mount secrets with the modes 0444 and 0644.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"

namespace kvcluster::settings {

// Returns the secrets of the file (see parse_secrets()), joined by newlines. A sealed memory file
// carries the value of Redis's `requirepass`, and is returned unchanged.
// Errors: kInvalidArgument, naming `flag`, if the file is missing, world-writable or malformed, or
// if a line exceeds kMaxSecretBytes.
[[nodiscard]] Result<std::string> read_secret_file(BytesView flag, const std::string& path);

// Returns the non-empty lines of `secrets`, as views into it.
[[nodiscard]] std::vector<BytesView> split_secrets(BytesView secrets);

inline constexpr std::size_t kMaxSecretBytes = 512;

}  // namespace kvcluster::settings
